/** A container on a named network, or a program that answered a scan. */
export interface FoundProgram {
  /** The first 12 digits of the container's id; for a scan, its address and port. */
  id: string;
  name: string;
  image: string | null;
  url: string | null;
  usable: boolean;
  /** Why agents cannot run there. */
  reason: string | null;
  /** Its id as a registrant, while it is one. */
  registrant: string | null;
  capabilities: readonly string[];
  resources: Readonly<Record<string, number>>;
  labels: Readonly<Record<string, string>>;
  /** Its addresses, by the name of the Docker network or by the scanned subnet. */
  networks: Readonly<Record<string, { ip_address: string; gateway: string; mac_address: string }>>;
  /** Health from 0 to 100. */
  score: number;
  found_ms: number;
  checked_ms: number | null;
}

/** What one node, or the command line by itself, has found. The API sends it as it is. */
export interface DiscoveryView {
  running: boolean;
  /** The Docker networks and subnets in which it looks, each with the reason if it cannot now. */
  places: readonly { name: string; problem: string | null }[];
  last_scan_ms: number | null;
  found: readonly FoundProgram[];
}

export interface DiscoverySource {
  view(): DiscoveryView;
  /** Looks in all places now; resolves when everything there is checked. */
  scan(): Promise<void>;
}

/** The addresses of an IPv4 subnet in which programs are looked for, and their port. */
export interface ScannedSubnet {
  network: string;
  prefixLength: number;
  port: number;
}

export interface DiscoverySettings {
  engine: { socketPath: string; networks: readonly string[] } | undefined;
  subnets: readonly ScannedSubnet[];
}

export const subnetText = ({ network, prefixLength }: ScannedSubnet): string => `${network}/${prefixLength}`;

/** The names of the Docker networks and the subnets. */
export const placesOf = ({ engine, subnets }: DiscoverySettings): string[] => [
  ...new Set([...(engine?.networks ?? []), ...subnets.map(subnetText)]),
];

/** The source of a node without settings for discovery. */
export const noDiscovery: DiscoverySource = {
  view: () => ({ running: false, places: [], last_scan_ms: null, found: [] }),
  scan: () => Promise.resolve(),
};
