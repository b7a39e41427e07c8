import type { AppendReply, Relay, RelayReport, SnapshotReply } from './message.ts';
import { Replication } from './replication.ts';
import type { State } from './state.ts';

/** Number of maximum election timeouts after which a relay stops, unless the leader names it again. */
const forgottenAfter = 2;
/** The age of the last answer of a learner that has given none, ms. */
const neverMs = 2 ** 32 - 1;

/**
 * The part of a follower that relays the committed log to learners for its leader. It has no timer of its own:
 * heartbeats are passed on when they arrive, so the learners stop hearing of the leader when the relay does.
 */
export class Relaying {
  readonly #state: State;
  readonly #replication: Replication;
  readonly #term: number;
  readonly #leader: string;
  #namedMs: number;
  #passedOnMs = Number.NEGATIVE_INFINITY;
  /** `Replication.acks` at the last report. */
  #reportedAcks = 0;
  /** Serial of the assignment. */
  #serial = 0;

  constructor(state: State) {
    this.#state = state;
    this.#term = state.term;
    this.#leader = state.leader;
    this.#namedMs = state.nowMs;
    this.#replication = new Replication(state, () => state.asOfMs, state.leader);
  }

  /** Whether the relay is still valid: same leader and term, and named recently. */
  get stands(): boolean {
    const { term, leader, role, nowMs, options, sharedTimeoutScale } = this.#state;
    const isNamed = nowMs - this.#namedMs < forgottenAfter * options.electionTimeoutMsMax * sharedTimeoutScale;
    // A relay that became a voter may campaign itself: then it no longer speaks for the leader.
    return role === 'follower' && term === this.#term && leader === this.#leader && isNamed;
  }

  serve({ children, serial }: Relay): void {
    const { id, nowMs } = this.#state;
    this.#namedMs = nowMs;
    // A renewal repeats the serial without a list, and an old assignment may arrive after a newer one.
    if (serial <= this.#serial) return;
    this.#serial = serial;
    this.#replication.match(new Set(children.filter((child) => child !== id)), () => Number.NEGATIVE_INFINITY);
  }

  /** Relays a heartbeat of the leader and reports to it which learners have answered since. */
  heard(): void {
    const { nowMs, options } = this.#state;
    // A busy leader sends far more messages than the learners need as heartbeats.
    if (!this.stands || nowMs - this.#passedOnMs < options.heartbeatIntervalMs / 2) return;
    this.#passedOnMs = nowMs;
    this.#replication.heartbeat();
    const { acks } = this.#replication;
    if (acks === this.#reportedAcks) return;
    this.#reportedAcks = acks;
    const body = this.#report();
    if (body !== undefined) this.#state.sendEarly(this.#leader, { type: 'relayReport', body });
  }

  /** Healthy learners answer the same heartbeat and have the same entries, so the freshest one stands for them all. */
  #report(): RelayReport | undefined {
    const { term, nowMs } = this.#state;
    const all = [...this.#replication.progress].map(([id, { matchIndex, lastAckMs }]) => ({
      id,
      matchIndex,
      ageMs: Math.min(neverMs, Math.ceil(nowMs - lastAckMs)),
    }));
    const answered = all.filter(({ ageMs }) => ageMs < neverMs);
    if (answered.length === 0) return undefined;
    const { matchIndex, ageMs } = answered.reduce((best, child) => (child.ageMs < best.ageMs ? child : best));
    const children = all.filter((child) => child.matchIndex !== matchIndex || child.ageMs !== ageMs);
    return { term, children, rest: { serial: this.#serial, matchIndex, ageMs } };
  }

  flush(): void {
    if (this.stands) this.#replication.flush();
  }

  /** Returns false when the reply is invalid. */
  answered(from: string, reply: AppendReply): boolean {
    return reply.term !== this.#term || this.#replication.answered(from, reply);
  }

  chunkAnswered(from: string, reply: SnapshotReply): boolean {
    return reply.term !== this.#term || this.#replication.chunkAnswered(from, reply);
  }

  connected(peer: string): void {
    this.#replication.connected(peer);
  }

  lost(peer: string): void {
    this.#replication.lost(peer);
  }
}
