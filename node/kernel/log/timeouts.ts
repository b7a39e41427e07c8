import { defaultOptions } from '../../../consensus/options.ts';
import type { Raft } from '../../../consensus/raft.ts';
import type { Context } from '../interface/context.ts';
import {
  type ClusterTimeouts,
  type Settings,
  type TimeoutProfile,
  type TimeoutsView,
  timeoutProfiles,
} from '../model/settings.ts';

/** The settings that each factor of a profile lengthens. */
const scaled = {
  election: ['autonomyAfterMs', 'autonomySilentMs', 'branchStartMs', 'siteSilentMs'],
  probe: [
    'probeIntervalMs',
    'probeTimeoutMs',
    'rumorTtlMs',
    'rumorRepeatMs',
    'hangUpAfterMs',
    'diskUntoldMsMax',
    'pauseMs',
  ],
  retry: ['retryIntervalMs', 'holderRetryMs', 'taskRetryMs', 'connectWithinMs', 'handoverHoldMs'],
  host: ['voterGraceMs', 'holderGraceMs', 'recoveryTimeoutMs'],
} as const satisfies Record<keyof (typeof timeoutProfiles)['lan'], readonly (keyof Settings)[]>;

/**
 * How much longer a leader waits before it replaces a silent host or voter. A very late leader may itself be the cause of the
 * silence, and each replacement adds load.
 */
export const silenceFactor = ({ sharedTimeoutScale }: Raft): number => Math.max(1, sharedTimeoutScale / 2);

/**
 * Derives a node's timeouts from the cluster's timeout profile. Until the log has one, the node's own setting counts,
 * so that a cluster can be founded in a slow place.
 *
 * Nodes apply a new profile at different times, so three things do not follow it. Heartbeats keep their interval, or a
 * follower with the shorter timeout would campaign. Read leases keep their length, so that no change cuts one short.
 * `fenceMs` is that of the slowest profile that was ever in the log. Single timeouts cannot be set, since they depend
 * on each other and one wrong value breaks fencing.
 */
export class Timeouts {
  readonly #settings: Settings;
  /** The settings under the profile `lan`. */
  readonly #base: Readonly<Settings>;
  #chosen: ClusterTimeouts | undefined;

  constructor({ settings }: Context) {
    this.#settings = settings;
    this.#base = { ...settings };
  }

  get profile(): TimeoutProfile {
    return this.#chosen?.profile ?? this.#base.timeoutProfile;
  }

  adopt(chosen: ClusterTimeouts | undefined, raft: Raft): void {
    this.#chosen = chosen;
    const factors = timeoutProfiles[this.profile];
    for (const group of ['election', 'probe', 'retry', 'host'] as const) {
      for (const name of scaled[group]) this.#settings[name] = this.#base[name] * factors[group];
    }
    raft.scaleTimeouts(factors.election);
    // Fencing needs a bound on how long any host acknowledges without a leader. Only the log gives all nodes one.
    this.#settings.hostSilentMs = this.#base.hostSilentMs * timeoutProfiles[chosen?.profile ?? 'lan'].host;
    this.#settings.fenceMs = this.#base.fenceMs * timeoutProfiles[chosen?.slowest ?? 'lan'].host;
  }

  view(raft: Raft): TimeoutsView {
    const { profile } = this;
    const { election } = timeoutProfiles[profile];
    const { probeTimeoutMs, hostSilentMs, autonomyAfterMs } = this.#settings;
    return {
      profile,
      isInLog: this.#chosen !== undefined,
      electionMsMin: defaultOptions.electionTimeoutMsMin * election,
      electionMsMax: defaultOptions.electionTimeoutMsMax * election,
      probeTimeoutMs,
      hostSilentMs: Math.round((hostSilentMs * silenceFactor(raft)) / 100) * 100,
      autonomyAfterMs,
      patience: Math.round(10 * raft.timeoutScale) / 10,
    };
  }
}

/**
 * If the difference between wall clock and monotonic clock grows by more than this, the machine was suspended or a
 * clock was set, ms.
 */
const apartMs = 500;

/**
 * Tracks how stale this node's applied state is. A host that returns after a long absence must first learn whether its
 * agents were placed elsewhere. Only applied entries count: an entry that is merely committed may be that placement.
 */
export class LogFreshness {
  readonly #context: Context;
  /** Everything that was committed up to this time is applied, ms. */
  #asOfMs = Number.NEGATIVE_INFINITY;
  /** Wall clock minus monotonic clock, ms. The monotonic clock stands still while a machine is suspended. */
  #offMs: number | undefined;
  #wokeMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Detects that the machine was suspended. Call it before any other work at a new time. */
  observe(): void {
    const { nowMs, wallMs } = this.#context;
    const offMs = wallMs - nowMs;
    if (this.#offMs !== undefined && offMs - this.#offMs > apartMs) this.#wokeMs = nowMs;
    this.#offMs = offMs;
  }

  /** Records that everything that was committed up to `ageMs` ago is applied. */
  applied(ageMs: number): void {
    this.#asOfMs = this.#context.nowMs - ageMs;
  }

  /** Whether everything is applied that was committed before this time. */
  covers(timeMs: number): boolean {
    return this.#asOfMs > timeMs && this.#asOfMs >= this.#wokeMs;
  }

  get isRecent(): boolean {
    const { nowMs, settings } = this.#context;
    return this.#asOfMs >= this.#wokeMs && nowMs - this.#asOfMs < settings.hostSilentMs;
  }
}
