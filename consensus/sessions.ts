/** Identifies a client's command, so that it is applied only once. */
export interface Serial {
  /** The session: the log index at which it was opened, or another name that is unique in the log. */
  session: string;
  /** Number of the command within the session, from 1. A retry keeps its number. */
  serial: number;
  /** The client has the results of all commands below this number, so they need not be kept. At most `serial`. */
  lowest: number;
}

/** Whether a command was applied before. `done`: yes, with this result. `expired`: this is no longer known. */
export type Standing<R> = { kind: 'new' } | { kind: 'done'; result: R } | { kind: 'expired' };

export interface SessionLimits {
  /** Maximum number of sessions; the least recently used one is removed first. */
  sessionsMax: number;
  /** Maximum number of results kept per session: the commands that a client may have in flight at once. */
  resultsMax: number;
  /** Number of log entries after which an unused session expires. */
  idleEntriesMax: number;
}

interface Session<R> {
  usedIndex: number;
  /** Results below this number are no longer kept: the client has them, or they were dropped for their age. */
  lowest: number;
  results: Map<number, R>;
}

/**
 * Client sessions, so that a retried command is applied only once (thesis, 6.3). They are part of the replicated state:
 * only log entries change them, and they expire by log index and not by time, so they are the same on all nodes.
 */
export class Sessions<R> {
  readonly #limits: SessionLimits;
  /** Sessions in the order of their last use, the latest one last. */
  readonly #sessions = new Map<string, Session<R>>();

  /** Throws `RangeError` for limits that are not whole numbers of at least 1. */
  constructor(limits: SessionLimits) {
    for (const [name, limit] of Object.entries(limits)) {
      if (!isPositive(limit)) throw new RangeError(`${name} is ${limit}: give a whole number of at least 1`);
    }
    this.#limits = { ...limits };
  }

  get size(): number {
    return this.#sessions.size;
  }

  has(session: string): boolean {
    return this.#sessions.has(session);
  }

  /** Whether a command was applied, and its result is still kept. Changes nothing. */
  isDone({ session, serial }: Serial): boolean {
    return this.#sessions.get(session)?.results.has(serial) === true;
  }

  /** Opens a session at a log index; an open session keeps its results. */
  open(session: string, index: number): void {
    this.#expire(index);
    const known = this.#sessions.get(session) ?? { usedIndex: index, lowest: 1, results: new Map() };
    this.#use(session, known, index);
    for (const oldest of this.#sessions.keys()) {
      if (this.#sessions.size <= this.#limits.sessionsMax) break;
      this.#sessions.delete(oldest);
    }
  }

  close(session: string): void {
    this.#sessions.delete(session);
  }

  /**
   * Decides what to do with a command at its log index. Apply only a `new` command, and then call `end`. A command
   * whose numbers are not positive integers is never applied, since its retry could not be recognized.
   */
  begin({ session: name, serial, lowest }: Serial, index: number): Standing<R> {
    this.#expire(index);
    const session = this.#sessions.get(name);
    if (session === undefined || !isPositive(serial) || !isPositive(lowest)) return { kind: 'expired' };
    this.#use(name, session, index);
    if (lowest > session.lowest) this.#forgetBelow(session, Math.min(lowest, serial));
    if (session.results.has(serial)) return { kind: 'done', result: session.results.get(serial) as R };
    return serial < session.lowest ? { kind: 'expired' } : { kind: 'new' };
  }

  end({ session: name, serial }: Serial, result: R): void {
    const session = this.#sessions.get(name);
    if (session === undefined || !isPositive(serial)) return;
    session.results.set(serial, result);
    if (session.results.size > this.#limits.resultsMax) {
      const oldest = Math.min(...session.results.keys());
      this.#forgetBelow(session, oldest + 1);
    }
  }

  /** Returns the sessions as plain values for a snapshot, in the order of their last use. */
  encode(): [string, { usedIndex: number; lowest: number; results: [number, R][] }][] {
    return [...this.#sessions].map(([name, { usedIndex, lowest, results }]) => [
      name,
      { usedIndex, lowest, results: [...results] },
    ]);
  }

  load(encoded: ReturnType<Sessions<R>['encode']>): void {
    this.#sessions.clear();
    for (const [name, { usedIndex, lowest, results }] of encoded) {
      this.#sessions.set(name, { usedIndex, lowest, results: new Map(results) });
    }
  }

  #use(name: string, session: Session<R>, index: number): void {
    session.usedIndex = index;
    this.#sessions.delete(name);
    this.#sessions.set(name, session);
  }

  #forgetBelow(session: Session<R>, lowest: number): void {
    session.lowest = Math.max(session.lowest, lowest);
    for (const serial of session.results.keys()) if (serial < session.lowest) session.results.delete(serial);
  }

  #expire(index: number): void {
    for (const [name, { usedIndex }] of this.#sessions) {
      if (index - usedIndex <= this.#limits.idleEntriesMax) break;
      this.#sessions.delete(name);
    }
  }
}

function isPositive(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 1;
}
