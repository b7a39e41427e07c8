import type { CodeRows } from '../../../../node/agents/model/code-rows.ts';
import type { CollectorPorts } from '../../../../node/features/blobs/collector.ts';
import { allReferences } from '../../../../node/features/blobs/collector.ts';
import type { ShardLimits } from '../../../../node/features/blobs/protocol.ts';
import { Shard } from '../../../../node/features/blobs/shard.ts';
import type { Ask } from '../../../../node/features/blobs/shard-client.ts';
import { ShardClient } from '../../../../node/features/blobs/shard-client.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { ConclaveError } from '../../../../node/kernel/model/errors.ts';

/** What a node gives to the code in the realm. A promise of the world would not go on before virtual time does. */
export interface NodeBorder extends Pick<CollectorPorts, 'monotonicMs' | 'unique'> {
  ask(operation: Operation, done: (outcome: Outcome) => void): void;
}

/** The end of a call to a `ShardClient`. */
export type Settled<T> = { ok: true; value: T } | { ok: false; message: string };

const askAt =
  (border: NodeBorder): Ask =>
  (operation) =>
    new Promise((resolve) => border.ask(operation, resolve));

/** The production store of blobs, as part of the bundle of `../code.ts`. */
export const blobCode = {
  createShard(
    agent: string,
    rows: CodeRows,
    border: NodeBorder & Pick<CollectorPorts, 'later'>,
    limits: Partial<ShardLimits>,
  ): Shard {
    const ask = askAt(border);
    return new Shard(agent, rows, { ...border, ask, references: () => allReferences(ask) }, limits);
  },

  createClient: (border: NodeBorder): ShardClient => new ShardClient({ ...border, ask: askAt(border) }),

  /** Any other error than a `ConclaveError` stays unhandled, and so fails the run. */
  settle<T>(call: Promise<T>, onSettled: (settled: Settled<T>) => void): void {
    void call.then(
      (value) => onSettled({ ok: true, value }),
      (error) => {
        if (!(error instanceof ConclaveError)) throw error;
        onSettled({ ok: false, message: error.message });
      },
    );
  },
};
