import type { Client } from '../client/client.ts';
import { type Greeting, greet, reachMembers } from '../client/greeting.ts';
import { ClusterUnreachable } from '../output/command-error.ts';
import { isUp, type NodeJson } from './snapshot.ts';

/** Number of nodes whose addresses are kept, and whose metrics are read. */
const membersReachedMax = 16;
const reachAgainMs = 10_000;
const pageItems = 500;
/** Time limit for an answer of the leader. After it, the source answers with what it has. */
const leaderWithinMs = 1_500;
const pageWithinMs = 10_000;

export interface List<T> {
  items: T[];
  isComplete: boolean;
  /** The log index up to which the list holds. */
  index: number;
}

/** Chooses the node to ask, among the given addresses and those of the members that it has learned. */
export class Source {
  readonly #client: Client;
  readonly #signal: AbortSignal;
  #current: Greeting | undefined;
  #reached = new Map<string, Greeting>();
  #reachedFor = { ids: '', atMs: 0 };

  constructor(client: Client, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
  }

  get current(): Greeting | undefined {
    return this.#current;
  }

  /** Keeps the node while it is ready, else takes one that is, else any that answers. Throws `ClusterUnreachable`. */
  async choose(): Promise<Greeting> {
    const same = this.#current && (await this.#greet(this.#current.address).catch(() => undefined));
    if (same?.isReady) this.#current = same;
    else {
      const known = new Set([...this.#client.addresses, ...[...this.#reached.values()].map(({ address }) => address)]);
      const others = [...known].filter((address) => address !== this.#current?.address);
      const greetings = others.map((address) => this.#greet(address));
      const ready = greetings.map(async (greeting) => ((await greeting).isReady ? greeting : Promise.reject()));
      this.#current = await Promise.any(ready).catch(() => same ?? Promise.any(greetings).catch(() => undefined));
    }
    if (this.#current === undefined) throw new ClusterUnreachable('no node answers');
    return this.#current;
  }

  /** A learned address counts only while its member answers there. */
  async #greet(address: string): Promise<Greeting> {
    const greeting = await greet(address, this.#signal);
    if (this.#client.addresses.includes(address) || this.#reached.has(greeting.node)) return greeting;
    throw new Error(`${address} now belongs to another node`);
  }

  /** Returns the addresses of some members that are up, and remembers them for the time when the source fails. */
  async reach(nodes: readonly NodeJson[]): Promise<string[]> {
    const isSource = ({ id }: NodeJson): number => Number(id === this.#current?.node);
    const up = nodes.filter(isUp).sort((a, b) => isSource(b) - isSource(a));
    const members = up.slice(0, membersReachedMax);
    const ids = members.map(({ id }) => id).join();
    const nowMs = performance.now();
    if (ids !== this.#reachedFor.ids || nowMs - this.#reachedFor.atMs > reachAgainMs) {
      const found = await reachMembers(this.#client.addresses, members, this.#signal);
      // A source that is cut off sees the others as down, and just then their addresses are needed.
      const listed = new Set(nodes.map(({ id }) => id));
      const earlier = [...this.#reached].filter(([id]) => listed.has(id) && !found.has(id));
      this.#reached = new Map([...found, ...earlier].slice(0, membersReachedMax));
      this.#reachedFor = { ids, atMs: nowMs };
    }
    return members.flatMap(({ id }) => this.#reached.get(id)?.address ?? []);
  }

  /** Reads a list page by page, from the leader if it answers soon: only the leader knows health and stuck agents. */
  async list<T>(kind: 'nodes' | 'agents', itemsMax: number): Promise<List<T>> {
    const { address, isReady } = this.#current ?? (await this.choose());
    const list: List<T> = { items: [], isComplete: false, index: 0 };
    let asksLeader = isReady;
    let after = '';
    while (!list.isComplete && list.items.length < itemsMax) {
      const path = `/api/v1/cluster/${kind}?limit=${Math.min(pageItems, itemsMax)}${after}`;
      const ofLeader = asksLeader
        ? await this.get(address, `${path}&consistency=leader`, leaderWithinMs).catch(() => undefined)
        : undefined;
      asksLeader &&= ofLeader !== undefined;
      const { bytes, header } = ofLeader ?? (await this.get(address, path, pageWithinMs));
      const page = JSON.parse(bytes.toString('utf8')) as Record<typeof kind, T[]> & { next?: string | null };
      list.items = list.items.concat(page[kind]);
      list.index = Number(header('conclave-log-index') ?? 0);
      list.isComplete = !page.next || page[kind].length === 0;
      after = `&after=${encodeURIComponent(page.next ?? '')}`;
    }
    return list;
  }

  /** Sends one GET, which ends when `top` does. */
  get(address: string, path: string, withinMs: number): ReturnType<Client['getOnce']> {
    return this.#client.getOnce(address, path, withinMs, this.#signal);
  }
}
