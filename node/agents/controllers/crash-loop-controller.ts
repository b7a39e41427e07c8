import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { crashLoopFailures } from '../hosting/restarts.ts';
import type { CrashLoop } from '../model/agent-spec.ts';

/** Consecutive failures of an agent: those on the host of `epoch`, and those in earlier epochs. */
interface FailureStreak {
  epoch: number;
  earlier: number;
  failures: number;
  placements: number;
  /** Whether this leader has proposed the entry that tells the backoff after `epoch`. */
  isPauseLogged?: boolean;
}

/** The backoff between a host giving an agent up and the agent's next placement. */
export interface PlacementDelay {
  /** The remaining time, ms; 0 while the host still restarts the agent. */
  leftMs(agent: AgentRecord): number;
  /** Resets the backoff to its minimum. */
  forget(agent: string): void;
}

/** CrashLoopController records in the log which agents are in a crash loop, from the crash reports of their hosts. */
export class CrashLoopController {
  readonly #log: ReplicatedLog;
  readonly #delay: PlacementDelay;
  /** Consecutive failures of each agent. The log has only those of agents in a crash loop. */
  readonly #streaks = new Map<string, FailureStreak>();

  constructor(log: ReplicatedLog, delay: PlacementDelay) {
    this.#log = log;
    this.#delay = delay;
  }

  /** A host's crash report: how often the agent has failed there in a row; 0 after a restart that stayed up. */
  onCrashReport(from: NodeId, { agent: id, epoch, failures, reason, retryInMs }: MessageOf<'crashReport'>): void {
    const agent = this.#log.state.agents.get(id);
    if (agent?.placement?.host !== from || agent.placement.epoch !== epoch || !this.#log.mayLead()) return;
    const { crashLoop } = agent;
    if (failures === 0) {
      this.#streaks.delete(id);
      this.#delay.forget(id);
      if (crashLoop !== undefined) {
        this.#log.proposeOnce('crashLoop', id, { kind: 'agentHealed', agent: id, epoch });
      }
      return;
    }
    // A restore replaces an agent in one entry, so no tick may have seen that the agent of this streak is gone.
    if ((this.#streaks.get(id)?.epoch ?? epoch) < agent.created) this.#streaks.delete(id);
    const streak = streakAfter(this.#streaks.get(id) ?? streakIn(crashLoop), epoch, failures);
    this.#streaks.set(id, streak);
    const total = streak.earlier + failures;
    const pauseMs = this.#delay.leftMs(agent);
    // The last failure may be in the log before the leader hears that the host has given up.
    const isPauseNew = total === crashLoop?.failures && pauseMs > 0 && streak.isPauseLogged !== true;
    const isNews = total > (crashLoop?.failures ?? 0) || isPauseNew;
    if (total < crashLoopFailures || !isNews || this.#log.isProposed('crashLoop', id)) return;
    streak.isPauseLogged = pauseMs > 0;
    const waitMs = Math.round(Math.max(retryInMs, pauseMs));
    const shortReason = reason.slice(0, limits.reasonLengthMax);
    this.#log.proposeOnce('crashLoop', id, {
      kind: 'agentCrashLooping',
      agent: id,
      epoch,
      failures: total,
      earlier: streak.earlier,
      placements: streak.placements,
      reason: shortReason,
      retryInMs: waitMs,
    });
  }

  tick(): void {
    const { agents } = this.#log.state;
    for (const id of this.#streaks.keys()) if (!agents.has(id)) this.#streaks.delete(id);
  }
}

const streakIn = (loop: CrashLoop | undefined): FailureStreak | undefined =>
  loop && {
    epoch: loop.epoch,
    earlier: loop.earlier,
    failures: loop.failures - loop.earlier,
    placements: loop.placements,
  };

function streakAfter(streak: FailureStreak | undefined, epoch: number, failures: number): FailureStreak {
  if (streak === undefined) return { epoch, earlier: 0, failures, placements: 0 };
  if (streak.epoch === epoch) return { ...streak, failures };
  return { epoch, earlier: streak.earlier + streak.failures, failures, placements: streak.placements + 1 };
}
