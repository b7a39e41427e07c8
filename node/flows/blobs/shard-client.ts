import { ConclaveError, errors } from '../../core/model/errors.ts';
import { blobsType, shardName, shardOf, shardsMax } from '../../core/model/flows/blob-shards.ts';
import { fromBytes } from '../../core/primitives/text.ts';
import { type Ask, resultOf } from './ask.ts';
import { headerBytes, headerOf, partBytes, partCount, recordBytes, recordOf } from './parts.ts';
import {
  type BlobPlace,
  blobLimits,
  type Holding,
  type PutResult,
  putPrefix,
  type ShardQuery,
  type WantedBlob,
} from './protocol.ts';

const ttlMs = 30_000;
/** A writer does not wait long for a shard that is being recovered while others have room. */
const lookTtlMs = 2_000;
/** For this long after a shard was silent, writers count it as silent without asking. */
const silentForMs = 60_000;
const requestsInFlight = 3;

export interface ShardClientPorts {
  ask: Ask;
  /** Returns an alphanumeric id that is unique in the cluster. */
  unique(): string;
  /** A clock that never jumps. */
  monotonicMs(): number;
}

const isSilence = (error: unknown): error is ConclaveError =>
  error instanceof ConclaveError && (error.code === 'deadlineExceeded' || error.code === 'agentNotReady');

/** Calls `work` for a few numbers at a time, and for no further one after a failure. */
async function forEachOf(from: number, end: number, work: (number: number) => Promise<void>): Promise<void> {
  let next = from;
  const lane = async (): Promise<void> => {
    try {
      while (next < end) await work(next++);
    } finally {
      next = end;
    }
  };
  await Promise.all(Array.from({ length: requestsInFlight }, lane));
}

/** Writes and reads blobs in parts. The caller computes and checks hashes. Every method rejects with a `ConclaveError`. */
export class ShardClient {
  readonly #ports: ShardClientPorts;
  /** By shard. */
  readonly #silentUntilMs = new Map<number, number>();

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
        // If a new shard is silent too, the fault is not that of one shard, and further ones would only take up room.
        if (!isSilence(error) || !holdings.has(shard)) throw error;
        this.#noteSilent(shard);
        silence = error;
      }
    }
    throw silence ?? errors.blobsFull({ bytesMax: shardsMax * blobLimits.shardBytesMax });
  }

  /** Asks the shards, so that equal bytes get the same reference. A single shard tells that with the first part. */
  async #holdings(hash: string, size: number): Promise<Map<number, Holding | 'silent'>> {
    const shards = await this.#shards();
    const holdingOf = async (shard: number): Promise<Holding | 'silent'> => {
      if (shards.length === 1) return 'room';
      if (this.#ports.monotonicMs() < (this.#silentUntilMs.get(shard) ?? -Infinity)) return 'silent';
      return this.#hold({ shard, hash }, size, lookTtlMs).catch(() => {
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

  /** False if the shard has no room. */
  async #writeTo({ shard, hash }: BlobPlace, bytes: Uint8Array): Promise<boolean> {
    const results = new Set<PutResult>();
    const send = async (index: number): Promise<void> => {
      if (results.has('whole') || results.has('full')) return;
      const task = `${putPrefix}${this.#ports.unique()}`;
      const payload = recordOf(hash, bytes, index);
      const { value } = await resultOf(this.#ports.ask, {
        type: 'task',
        agent: shardName(shard),
        task,
        payload,
        ttlMs,
      });
      results.add(JSON.parse(fromBytes(value)) as PutResult);
    };
    await send(0);
    await forEachOf(1, partCount(bytes.byteLength), send);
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

  /** Undefined if the shard does not have the blob. Bytes that it has lost meanwhile are zeros. */
  async read({ hash, shard: named }: WantedBlob): Promise<Uint8Array | undefined> {
    const shard = named ?? (await this.hold({ hash }));
    if (shard === undefined) return undefined;
    const { partsOfAnswerMax, blobBytesMax } = blobLimits;
    const page = (number: number) =>
      this.#query(shard, { kind: 'read', hash, index: number * partsOfAnswerMax }, ttlMs);
    const first = await page(0);
    const size = headerOf(first)?.size;
    if (size === undefined || size > blobBytesMax) return undefined;
    const blob = new Uint8Array(size);
    copyParts(first, blob);
    const pages = Math.ceil(partCount(size) / partsOfAnswerMax);
    await forEachOf(1, pages, async (number) => copyParts(await page(number), blob));
    return blob;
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

function copyParts(records: Uint8Array, blob: Uint8Array): void {
  let rest = records;
  for (let header = headerOf(rest); header?.size === blob.byteLength; header = headerOf(rest)) {
    blob.set(rest.subarray(headerBytes, recordBytes(header)), header.index * partBytes);
    rest = rest.subarray(recordBytes(header));
  }
}
