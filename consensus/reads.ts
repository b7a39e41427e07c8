import { majorityOf } from './quorum.ts';
import type { Replication } from './replication.ts';
import type { State } from './state.ts';

/** A confirmed read: any node that has applied the log up to `index` may answer it. */
export interface ReadyRead {
  /** The id that `Raft.read` returned. */
  id: number;
  index: number;
}

/**
 * Reasons for refusing a read; nothing was changed. `notReady`: no entry of this term is committed yet, so more may be
 * committed than this leader knows.
 */
export type ReadRefusal = 'notLeader' | 'notReady' | 'tooMany';

interface Round {
  /** Only replies to requests with a higher number confirm this round. */
  afterRound: number;
  index: number;
  ids: number[];
}

/**
 * Linearizable reads without a log entry (ReadIndex: thesis, 6.4). A leader that a majority confirms after the read
 * began knows all entries committed before. One round runs at a time; reads that arrive meanwhile share the next one.
 */
export class Reads {
  readonly #state: State;
  readonly #replication: Replication;
  #waitingIds: number[] = [];
  #round: Round | undefined;
  #ready: ReadyRead[] = [];

  constructor(state: State, replication: Replication) {
    this.#state = state;
    this.#replication = replication;
  }

  get count(): number {
    return this.#waitingIds.length + (this.#round?.ids.length ?? 0);
  }

  /** Ids of the reads that are not confirmed yet. */
  get ids(): number[] {
    return [...(this.#round?.ids ?? []), ...this.#waitingIds];
  }

  add(id: number, isLeased: boolean): void {
    if (isLeased) this.#ready.push({ id, index: this.#state.commitIndex });
    else this.#waitingIds.push(id);
  }

  /** Ends a round that a majority has confirmed, and starts the next one. */
  flush(): void {
    this.#end();
    if (this.#round !== undefined || this.#waitingIds.length === 0) return;
    this.#round = {
      afterRound: this.#replication.round,
      index: this.#state.commitIndex,
      ids: this.#waitingIds,
    };
    this.#waitingIds = [];
    this.#replication.askForRead();
    // A single voter needs no replies.
    this.#end();
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  takeReady(): ReadyRead[] {
    const ready = this.#ready;
    this.#ready = [];
    return ready;
  }

  #end(): void {
    const round = this.#round;
    if (round === undefined) return;
    const { voters, id } = this.#state;
    const { progress } = this.#replication;
    let following = 0;
    for (const voter of voters)
      if (voter === id || (progress.get(voter)?.ackedRound ?? 0) > round.afterRound) following += 1;
    if (following < majorityOf(voters.length)) return;
    for (const read of round.ids) this.#ready.push({ id: read, index: round.index });
    this.#round = undefined;
  }
}
