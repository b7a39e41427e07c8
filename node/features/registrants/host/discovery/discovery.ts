import { setTimeout as delay } from 'node:timers/promises';
import { DockerEngine } from '../../../../host/containers/docker-engine.ts';
import type { Operation, Outcome } from '../../../../kernel/interface/operation.ts';
import {
  type DiscoverySettings,
  type DiscoverySource,
  type DiscoveryView,
  placesOf,
  subnetText,
} from '../../discovery.ts';
import type { GuardedClient } from '../guarded-client.ts';
import type { Candidate } from './candidate.ts';
import { CandidateWatch, type CandidateWatchInit } from './candidate-watch.ts';
import { ContainerUsage } from './container-usage.ts';
import { checkHealth } from './health-check.ts';
import { Lease } from './lease.ts';
import { NetworkWatch } from './network-watch.ts';
import { scanSubnets } from './subnet-scan.ts';

export interface DiscoveryInit {
  settings: DiscoverySettings;
  client: GuardedClient;
  /** Performs an operation of the cluster. Without it, programs are only described. */
  ask?: (operation: Operation) => Promise<Outcome>;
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
    const { client, ask } = this.#init;
    const watch = new CandidateWatch({
      ...found,
      check: (url) => checkHealth(client, url),
      lease: ask && new Lease(ask),
    });
    watches.set(found.candidate.id, watch);
    void watch.run();
  }

  #watches(): CandidateWatch[] {
    return [...this.#containers.values(), ...this.#scanned.values()];
  }
}
