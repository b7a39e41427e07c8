import { wireVersion } from '../kernel/interface/codec.ts';
import type { LeaderView } from '../kernel/interface/operation.ts';
import type { NodeId } from '../kernel/wire/message.ts';

export const jsonType = 'application/json; charset=utf-8';

/** What every response says about the node that sends it. */
export interface Responder {
  self: NodeId;
  /** The leader that this node knows of. */
  leader(): LeaderView | undefined;
  /** The version of the log, as far as this node has applied it. Undefined until the node has started. */
  logVersion(): number | undefined;
}

/** The headers of every response. */
export function commonHeaders(responder: Responder): Record<string, string> {
  const leader = responder.leader();
  const logVersion = responder.logVersion();
  return {
    'x-conclave-node': responder.self,
    'x-conclave-protocol': String(wireVersion),
    ...(leader !== undefined && { 'x-conclave-leader': leader.id }),
    ...(logVersion !== undefined && { 'x-conclave-log-version': String(logVersion) }),
    'x-content-type-options': 'nosniff',
    'cache-control': 'no-store',
  };
}
