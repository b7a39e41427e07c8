import type { Configuration } from './configuration.ts';
import type { RelayReport } from './message.ts';
import type { Progress } from './progress.ts';
import { RelayGroup } from './relay-group.ts';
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

/** Number of heartbeats after which the leader renews each relay's assignment. */
const repeatEvery = 10;
/** A leader can serve this many followers itself for some seconds. */
const unhurriedMax = 48;

/**
 * Assigns learners to relays. With many learners, the leader sends the log to a few of them, and each of these relays
 * it to others. A relay sends committed entries only, so no later leader has to revert them. The leader serves a
 * learner itself again as soon as its relay is unhealthy or the learner does not answer.
 *
 * Learners that fetch from any node would need no assignment, but two of them could fetch from each other, and the
 * leader would not know which are alive. Voters have no relays, which would stand between a leader and its majority.
 */
export class Relays {
  readonly #state: State;
  readonly #replication: Replication;
  readonly #groups = new Map<string, RelayGroup>();
  /** The configuration that the groups follow. */
  #configuration: Configuration | undefined;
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
    if (configuration !== this.#configuration) this.#follow(configuration);
    if (configuration.learners.length === 0 && this.#groups.size === 0) return;
    this.#takeBack();
    // An unhealthy learner only gets heartbeats: it counts neither as served nor as a possible relay.
    const direct = [...this.#replication.direct]
      .filter(([id, progress]) => this.#isWell(progress) && !configuration.voters.includes(id))
      .map(([id]) => id)
      .sort();
    const candidates = direct.slice(0, max);
    let excess = Math.min(direct.length - max, this.#movesMax);
    // Learners are moved from the end of the list, so that the first ones stay with the leader and act as relays.
    for (const id of direct.toReversed()) {
      if (excess <= 0) break;
      const progress = this.#replication.progress.get(id);
      // A learner accepts messages from members only, so its log must hold the configuration that names the relay.
      if (progress === undefined || this.#loadOf(id) > 0 || progress.matchIndex < configurations.index) continue;
      const relay = this.#freeRelay(candidates, max, id, progress.failedRelay);
      if (relay === undefined) continue;
      this.#replication.serveThrough(id, relay);
      const group = this.#groups.get(relay) ?? new RelayGroup();
      this.#groups.set(relay, group);
      group.add(id, progress);
      excess -= 1;
    }
    this.#sendAssignments();
  }

  /** Handles a relay's report about the learners that it serves. */
  reported(from: string, report: RelayReport): void {
    const { nowMs, log } = this.#state;
    const isInLog = [...report.children, report.rest].every((one) => (one?.matchIndex ?? 0) <= log.lastIndex);
    if (isInLog) this.#groups.get(from)?.reported(from, report, nowMs);
  }

  /** Takes back the learners of a relay whose connection closed. */
  lost(relay: string): void {
    const group = this.#groups.get(relay);
    for (const id of group?.children.keys() ?? []) this.#serveDirectly(id, group);
  }

  /** The learners behind relays that may not have answered a request that was sent after this time. */
  inDoubt(sinceMs: number): string[] {
    return [...this.#groups.values()].flatMap((group) => [...group.inDoubt(sinceMs)]);
  }

  #serveDirectly(id: string, group: RelayGroup | undefined): void {
    group?.remove(id);
    this.#replication.serveThrough(id, undefined);
  }

  /**
   * Number of learners that may get a relay at this heartbeat. Each needs a new connection, and hears no leader until that is
   * open. On a machine that is busy already, many handshakes at once would take seconds.
   */
  get #movesMax(): number {
    if (this.#state.sharedTimeoutScale === 1 || this.#replication.direct.size > unhurriedMax)
      return Number.POSITIVE_INFINITY;
    return this.#heartbeats % 2;
  }

  #loadOf(relay: string): number {
    return this.#groups.get(relay)?.children.size ?? 0;
  }

  /** Drops the learners that were removed or became voters. */
  #follow(configuration: Configuration): void {
    this.#configuration = configuration;
    for (const [relay, group] of this.#groups) {
      for (const [id, progress] of group.children)
        if (progress.relay !== relay || this.#replication.progress.get(id) !== progress) group.remove(id);
    }
  }

  #isWell(progress: Progress): boolean {
    const { nowMs, options, sharedTimeoutScale, baseScale } = this.#state;
    // A leader that runs late reads all answers late. Serving every learner itself would make it later still.
    const withinMs = 2 * options.heartbeatIntervalMs * sharedTimeoutScale * baseScale;
    return progress.state === 'replicate' && progress.answeredWithin(withinMs, nowMs);
  }

  #takeBack(): void {
    const { nowMs, options, sharedTimeoutScale } = this.#state;
    // A relay reports, at each heartbeat, the replies to the heartbeat before.
    const sinceMs = nowMs - (options.electionTimeoutMsMin + options.heartbeatIntervalMs) * sharedTimeoutScale;
    for (const [relay, group] of this.#groups) {
      const own = this.#replication.direct.get(relay);
      if (own === undefined || !this.#isWell(own)) this.lost(relay);
      for (const id of group.inDoubt(sinceMs)) {
        const progress = group.children.get(id);
        if (progress === undefined || progress.lastAckMs > sinceMs) continue;
        // A healthy relay that did not reach this learner would probably fail again.
        progress.failedRelay = relay;
        this.#serveDirectly(id, group);
      }
    }
  }

  /**
   * The relay for one more learner, which has not failed this one. Few relays serve many learners each, because every
   * relay reports to the leader at each heartbeat.
   */
  #freeRelay(candidates: readonly string[], max: number, learner: string, failed?: string): string | undefined {
    const enough = relayedLearners(this.#state.configuration.learners.length);
    const preference = (id: string): number => (this.#loadOf(id) < enough ? this.#loadOf(id) : -this.#loadOf(id));
    let best: string | undefined;
    for (const id of candidates) {
      if (id === learner || id === failed || this.#loadOf(id) >= max) continue;
      if (best === undefined || preference(id) > preference(best)) best = id;
    }
    return best;
  }

  #sendAssignments(): void {
    const { term } = this.#state;
    for (const [relay, group] of this.#groups) {
      const assignment = group.assignment(this.#heartbeats, this.#heartbeats % repeatEvery === 0);
      if (assignment !== undefined) this.#state.sendEarly(relay, { type: 'relay', body: { term, ...assignment } });
      if (group.children.size === 0) this.#groups.delete(relay);
    }
  }
}
