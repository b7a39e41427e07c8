import type { Operation, Outcome, Results } from '../../../kernel/interface/operation.ts';
import type { ErrorBody } from '../../../kernel/model/errors.ts';
import { rangeOfPiece } from '../../../lib/rows/piece.ts';
import { allKeys, type RowKey } from '../../../lib/rows/rows.ts';
import type { Cut, CutOptions } from '../cut/cut.ts';
import { ByteSource } from './file/frames.ts';
import type { BackupKeys, BackupRecord } from './file/records.ts';

export type Ask = (operation: Operation) => Promise<Outcome>;

export interface CutSource {
  ask: Ask;
  keys(): BackupKeys;
  /** The version of this release. */
  release: string;
}

/** Time for a cut: enough for a node to be declared dead and for its agents to recover. */
export const cutWithinMs = 30_000;
/** Agents whose first piece is asked for ahead of the reader. This limits the memory of a backup. */
const aheadMax = 4;
const clusterPartBytes = 256 * 1024;

/** Rejects with an error that has the node's refusal as `body`. */
async function perform<O extends Operation>(ask: Ask, operation: O): Promise<Results[O['type']]> {
  const outcome = (await ask(operation)) as Outcome<O['type']>;
  if (outcome.ok) return outcome.result;
  throw Object.assign(new Error(outcome.error.message), { body: outcome.error });
}

/** The cause in a refusal `backupFailed`, without its advice. */
export const reasonIn = ({ body }: { body?: ErrorBody }): string | undefined =>
  body?.code === 'backupFailed' ? String(body.details['reason']) : undefined;

/** Maps items in their order, with a few of the next ones under way. */
async function* ahead<T, R>(items: Iterable<T>, fetch: (item: T) => Promise<R>): AsyncGenerator<R> {
  const pending: Promise<R>[] = [];
  for (const item of items) {
    const result = fetch(item);
    // A failure counts when it is its turn; the reader may be gone by then.
    result.catch(() => undefined);
    if (pending.push(result) > aheadMax) yield await (pending.shift() as Promise<R>);
  }
  for (const result of pending) yield await result;
}

async function* agentRecords(ask: Ask, { backup, agents }: Cut): AsyncGenerator<BackupRecord> {
  const read = ({ node, name: agent }: Cut['agents'][number], from: RowKey): Promise<Uint8Array> =>
    perform(ask, { type: 'backupPiece', node, backup, agent, from }).catch((error) => {
      throw new Error(`the state of "${agent}" cannot be read: ${reasonIn(error) ?? 'its node does not answer'}`);
    });
  for await (const [step, first] of ahead(agents, async (step) => [step, await read(step, allKeys.from)] as const)) {
    const { node: _, ...agent } = step;
    yield { kind: 'agent', agent };
    for (let piece: Uint8Array | undefined = first; piece !== undefined;) {
      const { to } = rangeOfPiece(piece);
      const next: Promise<Uint8Array> | undefined = to === allKeys.to ? undefined : read(step, to);
      next?.catch(() => undefined);
      yield { kind: 'rows', piece };
      piece = await next;
    }
  }
}

export const beginCut = ({ ask }: CutSource, options: CutOptions): Promise<Cut> =>
  perform(ask, { type: 'backupBegin', ...options, ttlMs: cutWithinMs });

/** Lets all nodes release the pins of a cut. */
export const endCut = ({ ask }: CutSource, { backup }: Cut): Promise<unknown> => ask({ type: 'backupEnd', backup });

/** The records of a backup. Rows are fetched from their nodes as the records are read. */
export async function* cutRecords({ ask, keys, release }: CutSource, cut: Cut): AsyncGenerator<BackupRecord> {
  const { cluster, index, logVersion, takenMs, contents, missing } = cut;
  yield { kind: 'header', header: { cluster, index, logVersion, takenMs, release, contents } };
  yield { kind: 'keys', keys: keys() };
  const state = new ByteSource(cut.state);
  for (let bytes = await state.read(clusterPartBytes); bytes.length > 0; bytes = await state.read(clusterPartBytes))
    yield { kind: 'cluster', bytes };
  yield* agentRecords(ask, cut);
  yield { kind: 'trailer', missing };
}
