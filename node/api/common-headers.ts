import type { LeaderView } from '../core/interface/operation.ts';
import type { NodeId } from '../core/wire/message.ts';

export const jsonType = 'application/json; charset=utf-8';

/** The headers of every response. They name this node, and the leader that it knows of. */
export const commonHeaders = (self: NodeId, leader: LeaderView | undefined): Record<string, string> => ({
  'x-conclave-node': self,
  ...(leader === undefined ? {} : { 'x-conclave-leader': leader.id }),
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
});
