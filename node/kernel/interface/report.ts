/** A line of the event stream that users follow. `index` orders the events on which all nodes agree. */
export interface Report {
  /** Log index when the report comes from the log (the same on every node); 0 when only this node saw the event. */
  index: number;
  /**
   * Time of the event, ms since 1970. For a decision in the log, the leader's wall clock; 0 when a log of an earlier
   * version has no time.
   */
  atMs: number;
  kind: string;
  text: string;
  details: Record<string, unknown>;
  /** The event happened before this start of the node: it was reported then, or the node was away. */
  isHistory?: boolean;
  /** Number of a report that only this node saw, counted from 1 at each start of the node. */
  number?: number;
  /** Numbers of this node's own reports that this report replaces: the log now brings the event to all nodes. */
  replaces?: readonly number[];
}
