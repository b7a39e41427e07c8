import type { RelayReport } from './message.ts';
import type { Progress } from './progress.ts';
import type { Replication } from './replication.ts';
import type { State } from './state.ts';

/**
 * Number of learners that a leader serves itself, and the maximum that each relay serves: two hops reach all learners.
 */
export function directLearners(learners: number, least: number): number {
  return Math.max(least, relayedLearners(learners));
}

/** Number of learners up to which a relay gets more of them before another learner becomes a relay. */
function relayedLearners(learners: number): number {
  return Math.ceil(Math.sqrt(learners));
}

/** Number of heartbeats after which a relay is told again which learners it serves. */
const repeatEvery = 10;

/**
 * Assigns learners to relays. With many learners, the leader sends the log to a few of them, and each of these relays
 * it to others. A relay sends committed entries only, so no later leader has to revert them. The leader serves a
 * learner itself again as soon as its relay is unhealthy or the learner does not answer.
 */
export class Relays {
  readonly #state: State;
  readonly #replication: Replication;
  /** The learners that each relay was last told to serve. */
  #lastAssignments = new Map<string, readonly string[]>();
  #heartbeats = 0;

  constructor(state: State, replication: Replication) {
    this.#state = state;
    this.#replication = replication;
  }

  /** Updates the assignments; to be called at every heartbeat. */
  assign(): void {
    this.#heartbeats += 1;
    const { configuration, configurations, options } = this.#state;
    const max = directLearners(configuration.learners.length, options.directLearnersMin);
    this.#takeBack();
    const served = this.#served();
    const isRelay = (id: string): boolean => (served.get(id)?.length ?? 0) > 0;
    // An unhealthy learner only gets heartbeats: it counts neither as served nor as a possible relay.
    const direct = configuration.learners.filter((id) => this.#isDirect(this.#progressOf(id)));
    const candidates = direct.slice(0, max);
    let excess = direct.length - max;
    // Learners are moved from the end of the list, so that the first ones stay with the leader and act as relays.
    for (const id of direct.toReversed()) {
      if (excess <= 0) break;
      const progress = this.#progressOf(id);
      // A learner accepts messages from members only, so its log must hold the configuration that names the relay.
      if (progress === undefined || isRelay(id) || progress.matchIndex < configurations.index) continue;
      const relay = this.#freeRelay(candidates, served, max, id, progress.failedRelay);
      if (relay === undefined) continue;
      progress.relay = relay;
      served.set(relay, [...(served.get(relay) ?? []), id]);
      excess -= 1;
    }
    this.#sendAssignments(served);
  }

  /** Handles a relay's report about the learners that it serves. */
  reported(from: string, { children }: RelayReport): void {
    const { nowMs, log } = this.#state;
    for (const { id, matchIndex, ageMs } of children) {
      const progress = this.#progressOf(id);
      if (progress?.relay !== from || matchIndex > log.lastIndex) continue;
      progress.matched(matchIndex);
      progress.lastAckMs = Math.max(progress.lastAckMs, nowMs - ageMs);
    }
  }

  /** Takes back the learners of a relay whose connection closed. */
  lost(relay: string): void {
    for (const progress of this.#replication.progress.values()) if (progress.relay === relay) progress.serveDirectly();
  }

  #progressOf(id: string): Progress | undefined {
    return this.#replication.progress.get(id);
  }

  #isDirect(progress: Progress | undefined): boolean {
    return progress !== undefined && progress.relay === undefined && this.#isWell(progress);
  }

  #isWell(progress: Progress): boolean {
    const { nowMs, options, sharedPatience, timeoutScale } = this.#state;
    // A leader that runs late reads all answers late. Serving every learner itself would make it later still.
    const withinMs = 2 * options.heartbeatIntervalMs * sharedPatience * timeoutScale;
    return progress.state === 'replicate' && progress.answeredWithin(withinMs, nowMs);
  }

  #takeBack(): void {
    const { nowMs, options, configuration, sharedPatience } = this.#state;
    // A relay reports, at each heartbeat, the replies to the heartbeat before.
    const servedWithinMs = (options.electionTimeoutMsMin + options.heartbeatIntervalMs) * sharedPatience;
    for (const [id, progress] of this.#replication.progress) {
      if (progress.relay === undefined) continue;
      const relay = this.#progressOf(progress.relay);
      const isServed = nowMs - progress.lastAckMs < servedWithinMs;
      const stands = relay !== undefined && relay.relay === undefined && this.#isWell(relay);
      // A healthy relay that did not reach this learner would probably fail again.
      if (stands && !isServed) progress.failedRelay = progress.relay;
      if (!stands || !isServed || configuration.voters.includes(id)) progress.serveDirectly();
    }
  }

  #served(): Map<string, string[]> {
    const served = new Map<string, string[]>();
    for (const [id, { relay }] of this.#replication.progress) {
      if (relay !== undefined) served.set(relay, [...(served.get(relay) ?? []), id]);
    }
    return served;
  }

  /**
   * The relay for one more learner, which has not failed this one. Few relays serve many learners each, because every
   * relay reports to the leader at each heartbeat.
   */
  #freeRelay(
    candidates: readonly string[],
    served: ReadonlyMap<string, readonly string[]>,
    max: number,
    learner: string,
    failed: string | undefined,
  ): string | undefined {
    const load = (id: string): number => served.get(id)?.length ?? 0;
    const enough = relayedLearners(this.#state.configuration.learners.length);
    const preference = (id: string): number => (load(id) < enough ? load(id) : -load(id));
    let best: string | undefined;
    for (const id of candidates) {
      const progress = this.#progressOf(id);
      if (id === learner || id === failed || progress === undefined || load(id) >= max) continue;
      if (best === undefined || preference(id) > preference(best)) best = id;
    }
    return best;
  }

  #sendAssignments(served: ReadonlyMap<string, readonly string[]>): void {
    const { term } = this.#state;
    const repeats = this.#heartbeats % repeatEvery === 0;
    for (const relay of new Set([...served.keys(), ...this.#lastAssignments.keys()])) {
      const children = served.get(relay) ?? [];
      const before = this.#lastAssignments.get(relay) ?? [];
      const isSame = children.length === before.length && children.every((id, place) => id === before[place]);
      if (isSame && !(repeats && children.length > 0)) continue;
      this.#state.sendEarly(relay, { type: 'relay', body: { term, children: [...children] } });
    }
    this.#lastAssignments = new Map(served);
  }
}
