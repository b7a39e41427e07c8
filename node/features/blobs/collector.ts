import { hashIn } from '../../agents/model/blob-references.ts';
import type { Operation, Outcome } from '../../kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';
import { type BlobRef, type ReferencesPage, type ReferencesQuery, removePrefix, type ShardLimits } from './protocol.ts';
import { type Ask, resultOf } from './shard-client.ts';

const ttlMs = 10_000;
/** More pages than an agent's versions of code, and the large values that earlier releases stored, can fill. */
const pagesMax = 100;

/**
 * The blobs that types and agents refer to. Rejects if the leader or an agent is silent. Types come first, since
 * a run takes the reference to its code from its type.
 */
export async function allReferences(ask: Ask): Promise<BlobRef[]> {
  const { blobs, agents } = await resultOf(ask, { type: 'blobRoots', consistency: 'linearizable' });
  const found = [blobs];
  for (const agent of agents) found.push(await referencesOf(ask, agent));
  return found.flat();
}

async function referencesOf(ask: Ask, agent: string): Promise<BlobRef[]> {
  const pages: BlobRef[][] = [];
  while (pages.length < pagesMax) {
    const question = JSON.stringify({ kind: 'blobs', after: pages.at(-1)?.at(-1) ?? '' } satisfies ReferencesQuery);
    const answer = await resultOf(ask, { type: 'query', agent, question, ttlMs });
    const { blobs, isLast } = JSON.parse(fromBytes(answer)) as ReferencesPage;
    pages.push(blobs);
    if (isLast) return pages.flat();
  }
  throw new RangeError(`${agent} lists references without end`);
}

export interface CollectorPorts {
  /** A monotonic clock. */
  monotonicMs(): number;
  /** Returns the function that cancels the call. */
  later(afterMs: number, run: () => void): () => void;
  /** Returns an alphanumeric id that is unique in the cluster. */
  unique(): string;
  ask(operation: Operation): Promise<Outcome>;
  /** Every reference in the cluster. Rejects if a place that may have some does not answer. */
  references(): Promise<BlobRef[]>;
}

interface Use {
  touchedMs: number;
  /** The number of sweeps in a row that have found no reference since. */
  misses: number;
}

/** A sweep asks one journal after the other, and misses a reference that moves between two of them meanwhile. */
const missesOfGarbage = 2;

/**
 * Finds the garbage of one shard. What it knows is in memory only, so every blob has another hour after a move or a
 * restart. The step that removes a blob asks the collector again, so a writer that has come meanwhile keeps its blob.
 */
export class Collector {
  readonly #agent: string;
  readonly #ports: CollectorPorts;
  readonly #limits: ShardLimits;
  /** By hash. A touch replaces the object, which a running sweep notices. */
  readonly #uses = new Map<string, Use>();
  /** The hashes that the present sweep is removing. */
  readonly #garbage = new Set<string>();
  #cancel: (() => void) | undefined;
  #isStopped = false;

  constructor(agent: string, ports: CollectorPorts, limits: ShardLimits) {
    this.#agent = agent;
    this.#ports = ports;
    this.#limits = limits;
  }

  touch(hash: string): void {
    this.#uses.set(hash, { touchedMs: this.#ports.monotonicMs(), misses: 0 });
    this.#garbage.delete(hash);
  }

  /** Forgets a blob that the caller removes in this step. */
  takeGarbage(): string | undefined {
    const [hash] = this.#garbage;
    if (hash === undefined) return undefined;
    this.#garbage.delete(hash);
    this.#uses.delete(hash);
    return hash;
  }

  start(): void {
    if (this.#isStopped) return;
    this.#cancel = this.#ports.later(this.#limits.sweepEveryMs, () => void this.#sweep().then(() => this.start()));
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  async #sweep(): Promise<void> {
    const nowMs = this.#ports.monotonicMs();
    const old = [...this.#uses].filter(([, { touchedMs }]) => nowMs - touchedMs >= this.#limits.keptMs);
    if (old.length === 0) return;
    const references = await this.#ports.references().catch(() => undefined);
    const used = new Set(references?.map(hashIn));
    for (const [hash, use] of old) {
      use.misses = references === undefined || used.has(hash) ? 0 : use.misses + 1;
      if (use.misses >= missesOfGarbage && this.#uses.get(hash) === use) this.#garbage.add(hash);
    }
    await this.#remove();
    this.#garbage.clear();
  }

  async #remove(): Promise<void> {
    for (let left = this.#garbage.size; left > 0 && !this.#isStopped; left--) {
      const task = `${removePrefix}${this.#ports.unique()}`;
      const removal = { type: 'task', agent: this.#agent, task, payload: toBytes('null'), ttlMs: 30_000 } as const;
      if (!(await this.#ports.ask(removal)).ok) return;
    }
  }
}
