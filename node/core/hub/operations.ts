import type { NodeId } from '../wire/message.ts';

export const callLimits = { requestBytesMax: 1024 * 1024, answerBytesMax: 2 * 1024 * 1024 } as const;

/** An HTTP request that travels over the connections between nodes. */
export interface CallRequest {
  method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** Path and query. */
  url: string;
  headers: Record<string, string>;
  body: Uint8Array;
  /** IP address of the client. */
  address: string;
}

export interface CallAnswer {
  status: number;
  headers: Record<string, string>;
  body: Uint8Array;
}

export type HubOperation =
  /** Lists the inboxes, and the agents and inboxes that subscribe to `topic`. */
  | { type: 'inboxes'; topic?: string; consistency?: 'leader' }
  /** Answered once the agent's latest step is no longer the one with this sequence number. */
  | { type: 'nextStep'; agent: string; sequence: number; ttlMs: number }
  /** Has a node answer a request to its own HTTP API. The request is sent once, since it may change something. */
  | { type: 'nodeCall'; node: NodeId; call: CallRequest; ttlMs: number };

export interface HubResults {
  inboxes: { inboxes: { agent: string; isHere: boolean; topics: readonly string[] }[]; subscribers: string[] };
  nextStep: { agent: string };
  nodeCall: CallAnswer;
}
