import type { Bytes } from '../../../node/features/backup/host/file/frames.ts';
import type { BackupRecord } from '../../../node/features/backup/host/file/records.ts';
import { piecesOf } from '../../../node/lib/rows/piece.ts';
import { rowsWith } from '../../../sim/workloads/backup/saved-agent.ts';

/** The records of a backup whose agents have these states. The other bytes mean nothing. */
export function sampleRecords(states: readonly Uint8Array[]): BackupRecord[] {
  const types = [{ name: 'counter', version: 2, agents: states.length }];
  const contents = { types, agents: states.length, groups: 1, values: 3, tokens: 0, accounts: 0, branched: [] };
  return [
    { kind: 'header', header: { cluster: 'c1', index: 90, logVersion: 1, takenMs: 0, release: '0.1.0', contents } },
    { kind: 'keys', keys: { tokenPublicKeysPem: 'a public key' } },
    { kind: 'cluster', bytes: Buffer.from('the replicated state') },
    ...states.flatMap((state, at): BackupRecord[] => [
      {
        kind: 'agent',
        agent: { name: `a${at}`, created: at, epoch: 7, sequence: at, stateBytes: state.length, checksum: 0 },
      },
      ...piecesOf(rowsWith(state), 1_000_000).map((piece) => ({ kind: 'rows' as const, piece: Buffer.from(piece) })),
    ]),
    { kind: 'trailer', missing: [] },
  ];
}

export async function listOf<T>(items: AsyncIterable<T> | Iterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

export const bufferOf = async (bytes: Bytes): Promise<Buffer> => Buffer.concat(await listOf(bytes));
