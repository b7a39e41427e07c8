import type { RowKey } from '../../../lib/rows/rows.ts';
import { type KeyPart, tuple } from '../../../lib/rows/tuple.ts';

/** The first byte of the key of each row that a flow agent has, and the tuple behind it. This is a stored format. */
export const spaces = {
  /** Id → `Head`. */
  head: 'r',
  /** Serial number of the run, number of the row → the records that one step has added, a line of JSON for each. */
  records: 'j',
  /** Id, and more → the large values of a run. */
  values: 'v',
  /** Kind, name → a number of `Counters`. */
  counter: 'c',
  /** Flow → `CursorRecord`. */
  cursor: 'u',
  /** Timed id of a run that was removed less than an hour after that time. */
  spent: 'x',
  /** Belongs to `node/migrations/`. */
  migration: 'm',

  // Indexes. Their keys follow from the heads: see `indexKeysOf`.

  /** Flow, 1 for a called run or 0, status, start, id. */
  byStatus: 's',
  /** Name, value, start, id. */
  byLabel: 'l',
  /** Time, id: the next time at which something happens to the run by itself. */
  due: 'd',
  /** Queue, ticket, id: the runs whose function has something to do. */
  queued: 'q',
  /** Receiving agent, id: the runs with a note that may be sent. */
  unsent: 'n',
  /** Agent, its creation, id: the runs that need that agent to exist. */
  byPeer: 'p',
  /** Id: the runs with a message or a model call in flight, which a new instance has to know. */
  inFlight: 'w',
  /** Code, id. */
  byApproval: 'a',
  /** Flow, time of the question, serial number, place in the run, timeout → what a list shows of an open approval. */
  openApproval: 'o',
} as const;

export const keyIn = (space: keyof typeof spaces, ...parts: KeyPart[]): RowKey => spaces[space] + tuple(...parts);

/** Begins the keys of a run's large values, which are deleted with the run. */
export const valuesOf = (run: string): RowKey => keyIn('values', run);
