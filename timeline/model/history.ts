/** Kind of an event. Each kind has a symbol; the page that shows the timeline says what it means there. */
export type EventKind =
  'violation' | 'error' | 'fault' | 'mend' | 'move' | 'report' | 'request' | 'acknowledged' | 'phase';

export interface TimelineEvent {
  atMs: number;
  kind: EventKind;
  /** The node in whose lane the event is drawn; absent if the event concerns all nodes. */
  node?: string;
  /** The agent that the event concerns. */
  agent?: string;
  /** A stable name of the event, such as `memberDead`, which the filter finds. */
  code?: string;
  /** One line of readable text. */
  text: string;
}

export type SpanKind =
  /** The node does not run; `text` says why. */
  | 'off'
  | 'paused'
  /** The node leads; `text` is the term. */
  | 'leading'
  /** The node is cut off from others; `text` lists them. */
  | 'cut'
  | 'draining'
  /** The node is slow; `text` says why. */
  | 'degraded'
  /** An instance of `agent` exists on `node`; `text` is its epoch, or empty. */
  | 'agent'
  /** `agent` answers no tasks; `text` says for how long, and why. */
  | 'away'
  /** Stands for the agents that have no row of their own in a full lane; `text` is their number. */
  | 'crowd';

/** A state with a duration: of a node, of the network, or an agent's stay on a node. */
export interface Span {
  fromMs: number;
  /** `Infinity` while the state lasts. */
  toMs: number;
  kind: SpanKind;
  node: string;
  agent?: string;
  /** Number of the agent's colour; any integer. */
  colour?: number;
  text: string;
  /** Whether the state began at an unknown time before `fromMs`. */
  beganEarlier?: boolean;
}

/** An agent's change of nodes, as its stays before and after. */
export interface Move {
  from: Span;
  to: Span;
}

/** Messages of one type from one node to another within a time slice. */
export interface TrafficSlice {
  /** Start of the slice, whose length is `trafficSliceMs`. */
  atMs: number;
  from: string;
  to: string;
  type: string;
  sent: number;
  /** Number of these messages that were lost. */
  lost: number;
}

/** The times between which something is known, in ms of any clock. */
export interface Extent {
  startMs: number;
  endMs: number;
}

/** All that the timeline draws. A simulated run and a live cluster are both translated into this form. */
export interface History extends Extent {
  /** In the order of the lanes. A node that only a span or an event names gets a lane after these. */
  nodes: readonly { id: string; joinedMs: number }[];
  /** In order of time. */
  events: readonly TimelineEvent[];
  spans: readonly Span[];
  moves: readonly Move[];
}

/** The messages between the nodes, where they are known. */
export interface MessageCounts {
  traffic: readonly TrafficSlice[];
  trafficSliceMs: number;
}

/** The one moment that matters most, such as a violation in a simulated run. It is marked across all lanes. */
export interface Landmark {
  atMs: number;
  /** The text above the time axis. */
  label: string;
  /** The button that shows the range from `fromMs` to `toMs`, with which the timeline also opens. */
  button: string;
  fromMs: number;
  toMs: number;
}
