import { setTimeout as delay } from 'node:timers/promises';
import { DockerEngine } from '../../../../host/containers/docker-engine.ts';
import {
  type DiscoverySettings,
  type DiscoverySource,
  type DiscoveryView,
  placesOf,
  type ScannedSubnet,
  subnetText,
} from '../../discovery.ts';
import { AddressGuard } from '../address-guard.ts';
import { GuardedClient } from '../guarded-client.ts';
import { type Candidate, ContainerUsage } from './candidate.ts';
import { CandidateWatch, type CandidateWatchInit, checkHealth } from './candidate-watch.ts';
import type { Lease } from './lease.ts';
import { NetworkWatch } from './network-watch.ts';

const scanAddressesPerSecond = 50;

/** The addresses of hosts in a subnet: all but the first and the last, unless it has only two (RFC 3021). */
export function hostsOf({ network, prefixLength }: ScannedSubnet): string[] {
  const first = network.split('.').reduce((number, part) => number * 256 + Number(part), 0);
  const all = Array.from({ length: 2 ** (32 - prefixLength) }, (_, offset) =>
    [24, 16, 8, 0].map((shift) => ((first + offset) >>> shift) & 255).join('.'),
  );
  return all.length > 2 ? all.slice(1, -1) : all;
}

interface ScanInit {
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

interface DiscoveryInit {
  settings: DiscoverySettings;
  client: GuardedClient;
  /** Without it, programs are only described. The command line's bundle then has no schemas. */
  createLease?(): Lease;
}

const scanEveryMs = 60_000;

/** Finds programs in the places that the operator named, and keeps the healthy ones registered. */
export class Discovery implements DiscoverySource {
  readonly #init: DiscoveryInit;
  readonly #networks: NetworkWatch | undefined;
  readonly #containers = new Map<string, CandidateWatch>();
  readonly #scanned = new Map<string, CandidateWatch>();
  readonly #stop = new AbortController();
  #scan: Promise<void> | undefined;
  #lastScanMs: number | undefined;

  constructor(init: DiscoveryInit) {
    this.#init = init;
    if (init.settings.engine === undefined) return;
    const { socketPath, networks } = init.settings.engine;
    const engine = new DockerEngine({ socketPath });
    this.#networks = new NetworkWatch({
      engine,
      networks,
      onSubnet: (subnet) => init.client.guard.allow(subnet),
      onCandidates: (candidates) => this.#takeContainers(candidates, engine),
    });
  }

  start(): void {
    void this.#networks?.follow(this.#stop.signal);
    if (this.#init.settings.subnets.length > 0) void this.#scanRepeatedly();
  }

  /** Leaves the leases: other nodes may renew them, and this node does after its next start. */
  stop(): void {
    this.#stop.abort();
    for (const watch of this.#watches()) watch.stop();
  }

  view(): DiscoveryView {
    const problemOf = (name: string): string | null =>
      (this.#init.settings.engine?.networks.includes(name) && this.#networks?.problemOf(name)) || null;
    return {
      running: true,
      places: placesOf(this.#init.settings).map((name) => ({ name, problem: problemOf(name) })),
      last_scan_ms: this.#lastScanMs ?? null,
      found: this.#watches()
        .map((watch) => watch.view())
        .sort((a, b) => Number(b.usable) - Number(a.usable) || a.name.localeCompare(b.name, 'en', { numeric: true })),
    };
  }

  /** Calls during a scan share it, so that they do not raise its rate. */
  scan(): Promise<void> {
    this.#scan ??= this.#scanOnce().finally(() => {
      this.#scan = undefined;
    });
    return this.#scan;
  }

  async #scanRepeatedly(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      await this.scan();
      await delay(scanEveryMs, undefined, { ref: false });
    }
  }

  async #scanOnce(): Promise<void> {
    const { settings, client } = this.#init;
    await this.#networks?.list();
    for (const [id, watch] of this.#scanned) {
      if (watch.silentMs <= scanEveryMs) continue;
      // The lease is left to expire: another node may still reach the program, and renew it.
      watch.stop();
      this.#scanned.delete(id);
    }
    for (const subnet of settings.subnets) client.guard.allow(subnetText(subnet));
    await scanSubnets({
      subnets: settings.subnets,
      answers: async (url) => {
        if (this.#watches().some(({ candidate }) => candidate.url === url)) return false;
        const health = await checkHealth(client, url);
        return !('isSilent' in health && health.isSilent);
      },
      onCandidate: (candidate) => this.#watch(this.#scanned, { candidate, source: 'scanned' }),
      pause: delay,
      signal: this.#stop.signal,
    });
    await Promise.all(this.#watches().map((watch) => watch.check()));
    this.#lastScanMs = Date.now();
  }

  #takeContainers(candidates: readonly Candidate[], engine: DockerEngine): void {
    const listed = new Map(candidates.map((candidate) => [candidate.id, candidate]));
    for (const [id, watch] of this.#containers) {
      const candidate = listed.get(id);
      // Name and address identify a registrant. The rest may change, as the image does when its tag is moved.
      if (candidate?.name === watch.candidate.name && candidate.url === watch.candidate.url) {
        watch.candidate = candidate;
        continue;
      }
      void watch.withdraw();
      this.#containers.delete(id);
    }
    for (const candidate of candidates.filter(({ id }) => !this.#containers.has(id))) {
      const usage = new ContainerUsage(engine, candidate.id);
      const read = () => usage.read(candidate.resources['cpu_count']);
      this.#watch(this.#containers, { candidate, source: 'discovered', usage: read });
    }
    this.#lastScanMs = Date.now();
  }

  #watch(watches: Map<string, CandidateWatch>, found: Omit<CandidateWatchInit, 'check' | 'lease'>): void {
    if (this.#stop.signal.aborted) return;
    const { client, createLease } = this.#init;
    const watch = new CandidateWatch({
      ...found,
      check: (url) => checkHealth(client, url),
      lease: createLease?.(),
    });
    watches.set(found.candidate.id, watch);
    void watch.run();
  }

  #watches(): CandidateWatch[] {
    return [...this.#containers.values(), ...this.#scanned.values()];
  }
}

/** Describes the containers on a network once, without a cluster. The command line loads this as a bundle. */
export async function survey(socketPath: string, network: string): Promise<DiscoveryView> {
  const client = new GuardedClient(new AddressGuard({ networks: [], nodeEndpoints: () => [] }));
  const discovery = new Discovery({ settings: { engine: { socketPath, networks: [network] }, subnets: [] }, client });
  await discovery.scan();
  discovery.stop();
  return discovery.view();
}
