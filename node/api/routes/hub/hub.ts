import type { InboxState } from '../../../core/hub/inbox-state.ts';
import type { CallAnswer, CallRequest } from '../../../core/hub/operations.ts';
import type { NodeId } from '../../../core/wire/message.ts';
import { SharedReads } from '../shared-reads.ts';
import { Breakers, breakerLimits } from './breakers.ts';

/** Calls a container through the guarded client. Rejects with an error whose `kind` is `tooLarge` if the answer is. */
export type CallContainer = (
  url: string,
  call: Pick<CallRequest, 'method' | 'headers'> & {
    body?: Uint8Array;
    timeoutMs: number;
    bytesMax: number;
    followsRedirects: false;
  },
) => Promise<Omit<CallAnswer, 'headers'> & { headers: Record<string, unknown> }>;

/** What the hub's routes need of their node. */
export interface Hub {
  self: NodeId;
  breakers: Breakers;
  callContainer: CallContainer;
  inboxReads: SharedReads<{ state: InboxState; sequence: number }>;
  /** Number of requests that wait for an inbox, and of those that wait for the target of the proxy. */
  open: { waits: number; proxied: number };
}

export const createHub = (self: NodeId, callContainer: CallContainer): Hub => ({
  self,
  breakers: new Breakers(breakerLimits),
  callContainer,
  inboxReads: new SharedReads(),
  open: { waits: 0, proxied: 0 },
});
