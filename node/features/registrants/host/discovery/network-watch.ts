import { finished } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { EngineError } from '../../../../../docker/engine-api.ts';
import { readLines } from '../../../../../sdk/flow/line-splitter.ts';
import type { DockerEngine } from '../../../../host/containers/docker-engine.ts';
import { delayAfter } from '../../../../lib/backoff.ts';
import type { Fields } from '../../../../lib/json.ts';
import { type Candidate, candidateOf, fieldsOf, isOffered, labelsOf } from './candidate.ts';

interface NetworkWatchInit {
  engine: DockerEngine;
  networks: readonly string[];
  /** Receives a subnet of a named network before any candidate in it. */
  onSubnet(subnet: string): void;
  /** Receives all containers that run on the networks now. */
  onCandidates(candidates: readonly Candidate[]): void;
}

const candidatesMax = 1_024;
const reconnectPauses = { msMin: 250, msMax: 5_000 };
/** A proxy in front of the engine may keep a stream open that brings no more events. */
const listEveryMs = 30_000;
/** The engine reports some changes before its list shows them. */
const listAgainMs = 500;
const changes = {
  type: ['container', 'network'],
  event: ['start', 'die', 'pause', 'unpause', 'rename', 'health_status', 'connect', 'disconnect', 'create', 'destroy'],
};

/**
 * Keeps the list of the containers on some Docker networks. Each event of the engine causes a new listing, so events
 * that were missed while the engine was away do no harm.
 */
export class NetworkWatch {
  readonly #init: NetworkWatchInit;
  /** Details of the offered containers, by id. */
  #inspected = new Map<string, Fields>();
  /** Containers whose end was reported. The engine lists them as running until it has cleaned up after them. */
  readonly #ended = new Set<string>();
  readonly #missing = new Set<string>();
  #engineProblem: string | undefined;
  #listing: Promise<void> = Promise.resolve();
  #isListingQueued = false;

  constructor(init: NetworkWatchInit) {
    this.#init = init;
  }

  /** Why the containers of a network are not known now. */
  problemOf(network: string): string | undefined {
    return this.#engineProblem ?? (this.#missing.has(network) ? 'the engine has no network of this name' : undefined);
  }

  /** Follows the engine until the signal ends that. Never rejects. */
  async follow(signal: AbortSignal): Promise<void> {
    const timer = setInterval(() => void this.list(), listEveryMs).unref();
    const again = setTimeout(() => void this.list(), listAgainMs).unref();
    for (let failures = 1; !signal.aborted; failures += 1) {
      try {
        const events = await this.#init.engine.events(changes, signal);
        failures = 1;
        this.#ended.clear();
        void this.list();
        readLines(events, (line) => {
          try {
            this.#onEvent(fieldsOf(JSON.parse(line)));
            again.refresh();
          } catch (error) {
            events.destroy(error as Error);
          }
        });
        await finished(events);
      } catch (error) {
        this.#engineProblem = (error as Error).message;
      }
      await delay(delayAfter(failures, reconnectPauses), undefined, { ref: false });
    }
    clearInterval(timer);
    clearTimeout(again);
  }

  #onEvent({ Action: action, Actor: actor }: Fields): void {
    const id = String(fieldsOf(actor)['ID']);
    if (action === 'die') this.#ended.add(id);
    else if (action === 'start') this.#ended.delete(id);
    void this.list();
  }

  /** Lists the containers after the listing that is under way; calls that wait share one. Never rejects. */
  list(): Promise<void> {
    if (this.#isListingQueued) return this.#listing;
    this.#isListingQueued = true;
    this.#listing = this.#listing.then(async () => {
      this.#isListingQueued = false;
      try {
        this.#init.onCandidates(await this.#candidates());
        this.#engineProblem = undefined;
      } catch (error) {
        // The candidates stay: containers outlive a restart of the engine, and their health checks show which did not.
        this.#engineProblem = (error as Error).message;
      }
    });
    return this.#listing;
  }

  async #candidates(): Promise<Candidate[]> {
    const { engine, networks } = this.#init;
    const all = await engine.running(networks);
    const ids = new Set(all.map((listed) => listed['Id']));
    for (const id of this.#ended) if (!ids.has(id)) this.#ended.delete(id);
    const running = all.filter((listed) => !this.#ended.has(String(listed['Id'])));
    await Promise.all(networks.map((network) => this.#readSubnets(network)));
    const offered = running.filter((listed) => isOffered(labelsOf(listed)));
    const others = running.filter((listed) => !isOffered(labelsOf(listed)));
    const inspected = new Map<string, Fields>();
    const candidates: Candidate[] = [];
    for (const listed of [...offered, ...others].slice(0, candidatesMax)) {
      const id = String(listed['Id']);
      const needsDetails = isOffered(labelsOf(listed));
      const details = needsDetails
        ? (this.#inspected.get(id) ?? (await this.#readIfThere(`/containers/${id}/json`)))
        : {};
      if (details === undefined) continue;
      if (needsDetails) inspected.set(id, details);
      candidates.push(candidateOf(listed, details, networks));
    }
    this.#inspected = inspected;
    // The engine's filter also takes the beginning of a network's id for a name.
    return candidates.filter((candidate) => Object.keys(candidate.networks).length > 0);
  }

  async #readSubnets(network: string): Promise<void> {
    const found = await this.#readIfThere(`/networks/${encodeURIComponent(network)}`);
    if (found?.['Name'] !== network) return void this.#missing.add(network);
    this.#missing.delete(network);
    const ranges = fieldsOf(found['IPAM'])['Config'];
    for (const range of Array.isArray(ranges) ? ranges : []) {
      const { Subnet: subnet } = fieldsOf(range);
      if (typeof subnet === 'string') this.#init.onSubnet(subnet);
    }
  }

  async #readIfThere(path: `/${string}`): Promise<Fields | undefined> {
    try {
      return fieldsOf(await this.#init.engine.read(path));
    } catch (error) {
      if (error instanceof EngineError && error.status === 404) return undefined;
      throw error;
    }
  }
}
