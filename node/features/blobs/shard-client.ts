import { errorFromBody } from '../../agents/model/errors.ts';
import type { Operation, OperationOf, OperationType, Outcome, Results } from '../../kernel/interface/operation.ts';
import { ConclaveError, defineError, defineErrors, errors } from '../../kernel/model/errors.ts';
import { fromBytes, noBytes } from '../../lib/text.ts';
import { type PartRequest, PartWindow, type PartWindowInit, ttlMs } from './part-window.ts';
import {
  type BlobPlace,
  blobLimits,
  blobsType,
  type Holding,
  headerBytes,
  headerOf,
  type PutResult,
  partBytes,
  partCount,
  putPrefix,
  recordBytes,
  recordOf,
  type ShardQuery,
  shardName,
  shardOf,
  shardsMax,
  type WantedBlob,
} from './protocol.ts';

export const blobErrors = defineErrors({
  blobUnknown: defineError<{ blob: string }>(
    404,
    'the cluster has no such blob',
    (d) => `The cluster has no blob "${d.blob}": one that nothing refers to is removed after an hour. Upload it again.`,
  ),
  blobsFull: defineError<{ bytesMax: number }>(
    409,
    'the blob store is full',
    (d) =>
      `The store of blobs is full: it keeps at most ${d.bytesMax} bytes of large code, inputs and results. The blob was ` +
      'not stored. Unused blobs go within 80 minutes, but a run of a flow keeps its own for up to 7 days after its end. ' +
      'To free these sooner, delete flows whose runs are not needed.',
  ),
});

export type Ask = (operation: Operation) => Promise<Outcome>;

/** Rejects with a `ConclaveError` if the operation is refused. */
export async function resultOf<T extends OperationType>(
  ask: Ask,
  operation: OperationOf<T> & { type: T },
): Promise<Results[T]> {
  const outcome = (await ask(operation)) as Outcome<T>;
  if (outcome.ok) return outcome.result;
  throw errorFromBody(outcome.error);
}

/** A writer does not wait long for a shard that is being recovered while others have capacity. */
const probeTtlMs = 2_000;
/** For this long after a shard was silent, writers count it as silent without asking. */
const silentForMs = 60_000;
const recordBytesMax = headerBytes + partBytes;
const windows = {
  // Many nodes may read from one host at once, and its heartbeats wait behind the answers.
  read: { bytesMin: recordBytesMax, queueMs: 200, requestsOfBlobMax: 16 },
  // A part is answered when it is replicated, and many parts are replicated faster together than one after the other. Three
  // fit into the changes that a host keeps for its replicas.
  write: { bytesMin: 3 * recordBytesMax, queueMs: 4_000, requestsOfBlobMax: 3 },
} satisfies Record<string, PartWindowInit>;

export interface ShardClientPorts {
  ask: Ask;
  /** Returns an alphanumeric id that is unique in the cluster. */
  unique(): string;
  /** A monotonic clock. */
  monotonicMs(): number;
}

const isSilence = (error: unknown): error is ConclaveError =>
  error instanceof ConclaveError && (error.code === 'deadlineExceeded' || error.code === 'agentNotReady');

/** The indexes of the parts of a blob, from one on. */
const indexesOf = (size: number, from: number): number[] =>
  Array.from({ length: partCount(size) - from }, (_, at) => from + at);

/** Writes and reads blobs in parts. The caller computes and checks hashes. Every method rejects with a `ConclaveError`. */
export class ShardClient {
  readonly #ports: ShardClientPorts;
  /** By shard. */
  readonly #silentUntilMs = new Map<number, number>();
  /** By direction and shard. Shards are at different distances, and a silent one must not take the capacity of the others. */
  readonly #windows = new Map<string, PartWindow>();

  constructor(ports: ShardClientPorts) {
    this.#ports = ports;
  }

  /** Resolves with the shard that has the blob, when the blob is durable. */
  async write(hash: string, bytes: Uint8Array): Promise<number> {
    const holdings = await this.#holdings(hash, bytes.byteLength);
    const all = Array.from({ length: shardsMax }, (_, shard) => shard);
    const those = (holding: Holding | 'silent' | undefined) => all.filter((shard) => holdings.get(shard) === holding);
    const [whole] = those('whole');
    if (whole !== undefined) return whole;
    let silence: ConclaveError | undefined;
    // Shards are added only when the others are full or do not answer, so a new one comes last.
    for (const shard of [...those('room'), ...those('silent'), ...those(undefined)]) {
      // A writer that is cut off would wait for each shard in turn.
      if (silence !== undefined && holdings.get(shard) === 'silent') continue;
      try {
        const isStored = await this.#writeTo({ shard, hash }, bytes);
        this.#silentUntilMs.delete(shard);
        if (isStored) return shard;
      } catch (error) {
        // If a new shard is silent too, the fault is not that of one shard, and further ones would only take up space.
        if (!isSilence(error) || !holdings.has(shard)) throw error;
        this.#noteSilent(shard);
        silence = error;
      }
    }
    throw silence ?? blobErrors.blobsFull({ bytesMax: shardsMax * blobLimits.shardBytesMax });
  }

  /** Asks the shards, so that equal bytes get the same reference. A single shard tells that with the first part. */
  async #holdings(hash: string, size: number): Promise<Map<number, Holding | 'silent'>> {
    const shards = await this.#shards();
    const holdingOf = async (shard: number): Promise<Holding | 'silent'> => {
      if (shards.length === 1) return 'room';
      if (this.#ports.monotonicMs() < (this.#silentUntilMs.get(shard) ?? -Infinity)) return 'silent';
      return this.#hold({ shard, hash }, size, probeTtlMs).catch(() => {
        this.#noteSilent(shard);
        return 'silent' as const;
      });
    };
    return new Map(await Promise.all(shards.map(async (shard) => [shard, await holdingOf(shard)] as const)));
  }

  #noteSilent(shard: number): void {
    this.#silentUntilMs.set(shard, this.#ports.monotonicMs() + silentForMs);
  }

  async #shards(consistency?: 'leader'): Promise<number[]> {
    const types = await resultOf(this.#ports.ask, {
      type: 'nodeCodeTypes',
      code: 'blobs',
      ...(consistency && { consistency }),
    });
    return (types.find(({ type }) => type === blobsType)?.agents ?? []).flatMap(({ id }) => shardOf(id) ?? []);
  }

  #windowOf(direction: keyof typeof windows, shard: number): PartWindow {
    const key = `${direction}:${shard}`;
    // No blob has this hash, so the answer is empty.
    const ping = () => this.#query(shard, { kind: 'read', hash: '', index: 0, parts: 0 }, probeTtlMs);
    const window =
      this.#windows.get(key) ??
      new PartWindow(windows[direction], { monotonicMs: () => this.#ports.monotonicMs(), ping });
    this.#windows.set(key, window);
    return window;
  }

  /** False if the shard has no capacity. */
  async #writeTo({ shard, hash }: BlobPlace, bytes: Uint8Array): Promise<boolean> {
    const results = new Set<PutResult>();
    const send = async (index: number, withinMs: number): Promise<number> => {
      if (results.has('whole') || results.has('full')) return 0;
      const task = `${putPrefix}${this.#ports.unique()}`;
      const payload = recordOf(hash, bytes, index);
      const { value } = await resultOf(this.#ports.ask, {
        type: 'task',
        agent: shardName(shard),
        task,
        payload,
        ttlMs: withinMs,
      });
      results.add(JSON.parse(fromBytes(value)) as PutResult);
      return payload.byteLength;
    };
    const size = bytes.byteLength;
    const requestOf = (index: number): PartRequest => ({
      bytes: recordBytes({ hash, size, index }),
      send: (withinMs) => send(index, withinMs),
    });
    const window = this.#windowOf('write', shard);
    await (size <= blobLimits.smallBytesMax ? send(0, ttlMs) : window.send([requestOf(0)]));
    if (results.has('partial')) await window.send(indexesOf(size, 1).map(requestOf));
    if (results.has('whole') || results.has('full')) return results.has('whole');
    // The shard has lost parts, as after a recovery from an older copy.
    throw errors.outcomeUnknown({ what: 'upload of the blob' });
  }

  /** The shard that has the blob, and keeps it for another hour; undefined if none has it. */
  async hold({ shard, hash }: WantedBlob): Promise<number | undefined> {
    if (shard !== undefined) return this.#firstHolding([shard], hash);
    // This node may not have heard of the newest shard yet.
    return (
      (await this.#firstHolding(await this.#shards(), hash)) ?? this.#firstHolding(await this.#shards('leader'), hash)
    );
  }

  /** A silent shard delays only the search for a blob that no other shard has. */
  #firstHolding(shards: readonly number[], hash: string): Promise<number | undefined> {
    return new Promise((resolve, reject) => {
      const asked = shards.map(async (shard) => {
        if ((await this.#hold({ shard, hash }, 0, ttlMs)) === 'whole') resolve(shard);
      });
      void Promise.allSettled(asked).then((answers) => {
        const failed = answers.find((answer) => answer.status === 'rejected');
        return failed === undefined ? resolve(undefined) : reject(failed.reason);
      });
    });
  }

  async #hold({ shard, hash }: BlobPlace, size: number, withinMs: number): Promise<Holding> {
    return (fromBytes(await this.#query(shard, { kind: 'hold', hash, size }, withinMs)) || 'room') as Holding;
  }

  /** Undefined if the shard does not have the blob, or removes it during the read. */
  async read({ hash, shard: named }: WantedBlob): Promise<Uint8Array | undefined> {
    const shard = named ?? (await this.hold({ hash }));
    if (shard === undefined) return undefined;
    const first = await this.#readFirst({ shard, hash });
    const size = headerOf(first)?.size;
    if (size === undefined || size > blobLimits.blobBytesMax) return undefined;
    const blob = new Uint8Array(size);
    const had = copyParts(first, blob);
    let isWhole = true;
    const requestOf = (index: number): PartRequest => ({
      bytes: Math.min(recordBytesMax, headerBytes + size - index * partBytes),
      send: async (withinMs) => {
        const records = await this.#query(shard, { kind: 'read', hash, index, parts: 1 }, withinMs);
        if (copyParts(records, blob) < 1) isWhole = false;
        return records.byteLength;
      },
    });
    await this.#windowOf('read', shard).send(indexesOf(size, had).map(requestOf));
    return isWhole ? blob : undefined;
  }

  /** The size is not known yet, and a small blob must not wait. Without capacity, the request is for no part of a large blob. */
  async #readFirst({ shard, hash }: BlobPlace): Promise<Uint8Array> {
    const window = this.#windowOf('read', shard);
    let records: Uint8Array = noBytes;
    const ask = async (parts: 0 | 1, withinMs: number): Promise<number> => {
      records = await this.#query(shard, { kind: 'read', hash, index: 0, parts }, withinMs);
      return records.byteLength;
    };
    if (!window.hasCapacity(recordBytesMax)) await ask(0, ttlMs);
    else await window.send([{ bytes: recordBytesMax, send: (withinMs) => ask(1, withinMs) }]);
    return records;
  }

  /** The answer of a shard that does not exist is empty. */
  async #query(shard: number, query: ShardQuery, withinMs: number): Promise<Uint8Array> {
    const question = JSON.stringify(query);
    try {
      return await resultOf(this.#ports.ask, { type: 'query', agent: shardName(shard), question, ttlMs: withinMs });
    } catch (error) {
      if (error instanceof ConclaveError && error.code === 'agentUnknown') return new Uint8Array(0);
      throw error;
    }
  }
}

/** Returns the number of parts. A header without its part is none. */
function copyParts(records: Uint8Array, blob: Uint8Array): number {
  let rest = records;
  let count = 0;
  for (let header = headerOf(rest); header?.size === blob.byteLength; header = headerOf(rest)) {
    if (rest.byteLength < recordBytes(header)) break;
    blob.set(rest.subarray(headerBytes, recordBytes(header)), header.index * partBytes);
    rest = rest.subarray(recordBytes(header));
    count += 1;
  }
  return count;
}
