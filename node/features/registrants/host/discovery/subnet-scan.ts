import { type ScannedSubnet, subnetText } from '../../discovery.ts';
import type { Candidate } from './candidate.ts';

const scanAddressesPerSecond = 50;

/** The addresses of hosts in a subnet: all but the first and the last, unless it has only two (RFC 3021). */
export function hostsOf({ network, prefixLength }: ScannedSubnet): string[] {
  const first = network.split('.').reduce((number, part) => number * 256 + Number(part), 0);
  const all = Array.from({ length: 2 ** (32 - prefixLength) }, (_, offset) =>
    [24, 16, 8, 0].map((shift) => ((first + offset) >>> shift) & 255).join('.'),
  );
  return all.length > 2 ? all.slice(1, -1) : all;
}

export interface ScanInit {
  subnets: readonly ScannedSubnet[];
  /** Whether an HTTP server is at this URL. Never rejects, and has a time limit. */
  answers(url: string): Promise<boolean>;
  onCandidate(candidate: Candidate): void;
  pause(ms: number): Promise<unknown>;
  signal: AbortSignal;
}

/** Tries each address once, at a fixed rate. The rate and the time limit of a try bound the connections at a time. */
export async function scanSubnets({ subnets, answers, onCandidate, pause, signal }: ScanInit): Promise<void> {
  const tries: Promise<void>[] = [];
  for (const subnet of subnets) {
    for (const address of hostsOf(subnet)) {
      if (signal.aborted) return;
      const candidate = candidateAt(address, subnet);
      tries.push(answers(candidate.url).then((isThere) => (isThere ? onCandidate(candidate) : undefined)));
      await pause(1_000 / scanAddressesPerSecond);
    }
  }
  await Promise.all(tries);
}

function candidateAt(address: string, subnet: ScannedSubnet): Candidate & { url: string } {
  const id = `${address}:${subnet.port}`;
  return {
    id,
    name: `${address}-${subnet.port}`,
    image: undefined,
    url: `http://${id}`,
    obstacle: undefined,
    capabilities: [],
    resources: {},
    labels: {},
    networks: { [subnetText(subnet)]: { ip_address: address, gateway: '', mac_address: '' } },
  };
}
