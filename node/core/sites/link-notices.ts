import type { Outcome } from '../interface/operation.ts';
import { errors, refusal } from '../model/errors.ts';

/** Makes the entry node of a call send it again, to the node that holds the link by then. */
export const tryAgain = refusal(errors.notLeader({ leader: '' }));

/**
 * What the node that holds a link tells the entry node of a call that it has not sent. `queued`: that attempt will never
 * leave, and an invitation follows unless the queue is full. `unlinked`: the same, but this node has no link, or
 * does not know the agent at that site. `invited`: there is room for another attempt now.
 */
export type LinkNotice = { is: 'queued' | 'unlinked'; attempt: number } | { is: 'invited' };

/** An older entry node sees only the refusal. A site cannot forge the notice, since it is no part of the error. */
export const withNotice = (notice: LinkNotice): typeof tryAgain & { notice: LinkNotice } => ({ ...tryAgain, notice });

/** Undefined for every other outcome. */
export const noticeIn = (outcome: Outcome & { notice?: LinkNotice }): LinkNotice | undefined => outcome.notice;
