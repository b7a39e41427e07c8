import type { RemoteTarget } from '../../../agents/model/placement-target.ts';
import type { LineChannel, LineChannelEvents } from '../../../host/json-rpc/line-channel.ts';
import type { StartedInstance } from '../../../host/runner/ports.ts';

export type RemoteOrder = StartedInstance & { target: RemoteTarget };

/** How a node calls the registrants of one protocol. */
export interface Dialect {
  /**
   * Opens the channel of one instance. The runner sends it the JSON-RPC lines of a `process` agent, one request at a
   * time. `events` are called in a later turn, never from within `open` or `send`.
   */
  open(order: RemoteOrder, events: LineChannelEvents): LineChannel;
}

/** By protocol. */
export type Dialects = Record<string, Dialect>;
