import { errorFromBody } from '../../agents/model/errors.ts';
import type { Operation, OperationOf, OperationType, Outcome, Results } from '../../kernel/interface/operation.ts';
import { ConclaveError, defineError, defineErrors } from '../../kernel/model/errors.ts';
import {
  type BlobPlace,
  blobsType,
  hashBytes,
  putPrefix,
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

const ttlMs = 30_000;
/** A write has the time to cross a connection of this speed, on its way to the shard and to the replicas. */
const bytesPerMsMin = 50;
/** A writer does not wait long for a shard that is being recovered while others answer. */
const probeTtlMs = 2_000;
/** For this long after a shard was silent, writers count it as silent without asking. */
const silentForMs = 60_000;

export interface ShardClientPorts {
  ask: Ask;
  /** Returns an alphanumeric id that is unique in the cluster. */
  unique(): string;
  /** A monotonic clock. */
  monotonicMs(): number;
}

const isSilence = (error: unknown): error is ConclaveError =>
  error instanceof ConclaveError && (error.code === 'deadlineExceeded' || error.code === 'agentNotReady');

/** Writes and reads blobs. The caller computes and checks hashes. Every method rejects with a `ConclaveError`. */
export class ShardClient {
  readonly #ports: ShardClientPorts;
  /** By shard. */
  readonly #silentUntilMs = new Map<number, number>();

  constructor(ports: ShardClientPorts) {
    this.#ports = ports;
  }

  /**
   * Resolves with the shard that has the blob, when the blob is durable. One shard takes all blobs; another is added only
   * when none answers, so that a stuck shard holds up no deployment.
   */
  async write(hash: string, bytes: Uint8Array): Promise<number> {
    const shards = await this.#shards();
    const holdings = await Promise.all(shards.map((shard) => this.#probe({ shard, hash })));
    const those = (holding: boolean | 'silent'): number[] => shards.filter((_, at) => holdings[at] === holding);
    const [holder] = those(true);
    if (holder !== undefined) return holder;
    const unused = Array.from({ length: shardsMax }, (_, shard) => shard).filter((shard) => !shards.includes(shard));
    let silence: ConclaveError | undefined;
    // A writer that is cut off would wait for each shard in turn, and further new ones would only take up space.
    for (const shard of [...those(false), ...those('silent').slice(0, 1), ...unused.slice(0, 1)]) {
      try {
        await this.#writeTo({ shard, hash }, bytes);
        this.#silentUntilMs.delete(shard);
        return shard;
      } catch (error) {
        if (!isSilence(error)) throw error;
        this.#noteSilent(shard);
        silence = error;
      }
    }
    throw silence as ConclaveError;
  }

  async #probe(place: BlobPlace): Promise<boolean | 'silent'> {
    if (this.#ports.monotonicMs() < (this.#silentUntilMs.get(place.shard) ?? -Infinity)) return 'silent';
    return this.#hold(place, probeTtlMs).catch(() => {
      this.#noteSilent(place.shard);
      return 'silent' as const;
    });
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

  async #writeTo({ shard, hash }: BlobPlace, bytes: Uint8Array): Promise<void> {
    await resultOf(this.#ports.ask, {
      type: 'task',
      agent: shardName(shard),
      task: `${putPrefix}${this.#ports.unique()}`,
      payload: recordOf(hash, bytes),
      ttlMs: ttlMs + Math.floor(bytes.length / bytesPerMsMin),
    });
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
        if (await this.#hold({ shard, hash }, ttlMs)) resolve(shard);
      });
      void Promise.allSettled(asked).then((answers) => {
        const failed = answers.find((answer) => answer.status === 'rejected');
        return failed === undefined ? resolve(undefined) : reject(failed.reason);
      });
    });
  }

  async #hold({ shard, hash }: BlobPlace, withinMs: number): Promise<boolean> {
    return (await this.#query(shard, { kind: 'hold', hash }, withinMs)).length > 0;
  }

  /** Undefined if the shard does not have the blob. */
  async read({ hash, shard: named }: WantedBlob): Promise<Uint8Array | undefined> {
    const shard = named ?? (await this.hold({ hash }));
    if (shard === undefined) return undefined;
    const record = await this.#query(shard, { kind: 'read', hash }, ttlMs);
    return record.length === 0 ? undefined : record.subarray(hashBytes);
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
