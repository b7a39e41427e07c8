import type { MessageOf, NodeId } from '../../node/kernel/wire/message.ts';

/** The requests with entries that a leader has streamed to one follower, and that are not answered. */
interface Window {
  term: number;
  /** Index of the last entry that was sent. */
  lastIndex: number;
  rounds: number[];
}

/** Follows the in-flight windows of replication by the messages alone. */
export class Windows {
  /** By leader and follower. */
  readonly #windows = new Map<string, Window>();

  /** Records a request with entries. Returns the number of requests that are in flight with it. */
  sent(leader: NodeId, follower: NodeId, { term, previousIndex, entries, round }: MessageOf<'appendRequest'>): number {
    const known = this.#windows.get(`${leader} ${follower}`);
    // A leader that goes back has given up its earlier requests.
    const rounds = known?.term === term && known.lastIndex === previousIndex ? known.rounds : [];
    this.#windows.set(`${leader} ${follower}`, { term, lastIndex: previousIndex + entries.length, rounds });
    return rounds.push(round);
  }

  /** Replies come in order, so a reply ends the wait for earlier requests, too. */
  answered(leader: NodeId, follower: NodeId, { term, round }: MessageOf<'appendReply'>): void {
    const window = this.#windows.get(`${leader} ${follower}`);
    if (window?.term === term && window.rounds.length > 0) window.rounds = window.rounds.filter((sent) => sent > round);
  }
}
