import type { Done } from '../../../kernel/interface/operation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { rangeOfPiece, rowsOfPiece } from '../../../lib/rows/piece.ts';
import { allKeys } from '../../../lib/rows/rows.ts';
import { changesIn } from '../../observability/audit-archive.ts';
import { archive } from '../../observability/audit-archiver.ts';

function read(piece: Uint8Array) {
  try {
    if (piece.length > limits.payloadBytesMax) return 'a piece is too large';
    return { changes: changesIn(rowsOfPiece(piece)), next: rangeOfPiece(piece).to };
  } catch (error) {
    return (error as Error).message;
  }
}

/**
 * Adds a piece of a backup's audit archive to the cluster's own. That agent is not restored like the others, because a
 * cluster has one archive, and its own changes have to outlast a restore, also an abandoned one. A piece may be repeated.
 */
export function mergeAudit(kernel: Kernel<unknown>, piece: Uint8Array, done: Done<'restoreState'>): void {
  const found = read(piece);
  if (typeof found === 'string')
    return done(refusal(errors.restoreRefused({ reason: `the audit archive cannot be read: ${found}` })));
  const { changes, next } = found;
  const merged = { ok: true, result: { next, copiedBytes: 0, isStored: next === allKeys.to } } as const;
  if (changes.length === 0) done(merged);
  else archive(kernel, changes, (result) => done(result.ok ? merged : result));
}
