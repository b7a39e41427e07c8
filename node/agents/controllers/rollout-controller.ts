import { offers } from '../../../strategies/capability.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { limits } from '../../kernel/model/settings.ts';
import { isTransientRefusal } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState, Member, TypeRecord } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { startMsMax } from '../model/agent-type.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import { noWayBack, type Rollout } from '../model/rollout.ts';
import { whyPaused } from '../registry/availability.ts';
import { isAway, isBusy, isDone, whyNotVersion } from '../registry/rollout-apply.ts';
import { capabilitiesAt, isLater, isRollingBack, versionOf, versionThatGives } from '../registry/type-version.ts';
import { type MigrationController, tooLate } from './migration-controller.ts';

/** A version in which an agent is to be placed at once, without a preparation. */
export interface VersionOverride {
  version: number;
  reason: string;
  /** Why the agent stays on the newer version although the rollout goes back. */
  stays?: string;
  /** Whether the agent's host has what the version requires. */
  isHostFit: boolean;
}

type Override = Omit<VersionOverride, 'isHostFit'>;

/** What the leader knows about the members. */
interface Members {
  isBeingRemoved(node: NodeId): boolean;
}

interface Watch {
  epoch: number;
  sinceMs: number;
}

const preparationsMax = 3;
/**
 * A version is rejected if it completed no task in this many attempts, or in all attempts while it was watched. A task
 * that crashes its worker is dead-lettered after as many attempts.
 */
const attemptsMax = limits.taskFailuresMax;

/**
 * RolloutController carries out rollouts, on the leader. It upgrades the agents of a type one after the other, watches
 * each until it has run well for `settleMs`, and rolls all of them back when one fails. The progress is in the log, so
 * the next leader continues it.
 *
 * An upgrade is a planned move of an agent to its own host: the version changes only with the placement, so two
 * versions never acknowledge in one epoch. `migrate` converts the state in memory, and the replicas keep the old state
 * until a task has succeeded or the agent has settled. So a version that fails early leaves nothing to undo.
 */
export class RolloutController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #migrations: MigrationController;
  /** Why the host of an agent gave up its placement, if it did. */
  readonly #whyGivenUp: (agent: AgentRecord) => string | undefined;
  readonly #members: Members;
  readonly #watches = new Map<string, Watch>();
  /** What hosts last reported about the tasks of watched agents. */
  readonly #refusalReports = new Map<string, MessageOf<'refusing'>>();
  /**
   * By type, the agent that changes its version without a preparation, because it fails or its host lacks what the
   * version needs.
   */
  readonly #direct = new Map<string, string>();
  readonly #absences: RolloutAbsences;
  /** Since when no node can take an agent that has to go back to its earlier version. */
  readonly #withoutPlace = new Map<string, { rollout: number; sinceMs: number }>();

  constructor(
    context: Context,
    log: ReplicatedLog,
    migrations: MigrationController,
    reasons: AwayReasons,
    members: Members,
  ) {
    this.#members = members;
    this.#context = context;
    this.#log = log;
    this.#migrations = migrations;
    this.#whyGivenUp = reasons.whyGivenUp;
    this.#absences = new RolloutAbsences(context, log.state, reasons);
  }

  /**
   * A host's crash report. A failure of a watched agent starts its settling time again, and too many of them turn the
   * rollout back.
   */
  onCrashReport(from: NodeId, { agent: id, epoch, failures, total, reason }: MessageOf<'crashReport'>): void {
    const agent = this.#log.state.agents.get(id);
    const rollout = agent && this.#log.state.types.get(agent.type)?.rollout;
    if (rollout?.phase !== 'forward' || failures === 0) return;
    if (agent?.placement?.host !== from || agent.placement.epoch !== epoch || !isWatched(agent, rollout)) return;
    const watch = this.#watches.get(id);
    if (watch?.epoch === epoch) watch.sinceMs = this.#context.nowMs;
    if (total > rollout.maxFailures) this.#onFailure(agent.type, rollout, id, `it failed ${total} times: ${reason}`);
  }

  /** A host's report about the tasks of an agent's new version, which has to complete at least one task. */
  onRefusing(from: NodeId, report: MessageOf<'refusing'>): void {
    const agent = this.#log.state.agents.get(report.agent);
    const rollout = agent && this.#log.state.types.get(agent.type)?.rollout;
    if (rollout?.phase !== 'forward' || agent?.placement?.host !== from || !isWatched(agent, rollout)) return;
    if (agent.placement.epoch !== report.epoch) return;
    this.#refusalReports.set(agent.id, report);
    const why = report.refused < attemptsMax ? undefined : this.#whyNoneDone(agent.id, report.epoch);
    if (why !== undefined) this.#onFailure(agent.type, rollout, agent.id, why);
  }

  /**
   * The task that a watched agent runs, or is about to begin, while it has completed none. The agent cannot settle
   * before that task ends.
   */
  waitsFor({ id, placement }: AgentRecord): string | undefined {
    const report = this.#refusalReports.get(id);
    return report?.epoch === placement?.epoch ? report?.task : undefined;
  }

  /** Why a version is rejected that completed none of its tasks in an epoch; undefined when it is not. */
  #whyNoneDone(id: string, epoch: number): string | undefined {
    const report = this.#refusalReports.get(id);
    if (report?.epoch !== epoch || report.done || report.refused === 0) return undefined;
    return `it did no task in ${report.refused === 1 ? 'one try' : `${report.refused} tries`}: ${report.reason}`;
  }

  /** The host gave up an agent: if the agent runs the new version, that version has failed. */
  onGivenUp(agent: AgentRecord, reason: string): void {
    const rollout = this.#log.state.types.get(agent.type)?.rollout;
    if (rollout?.phase !== 'forward' || versionOf(agent) !== rollout.to || agent.upgrade?.rollout !== rollout.since)
      return;
    this.#onFailure(agent.type, rollout, agent.id, reason);
  }

  /**
   * An agent did not become active in time. Returns whether the new version counts as the cause. It does if the agent
   * was active on that host before, or if it has not been active in any epoch since the rollout began and waits only
   * for its code. `isCopied`: a majority of the replicas has the state.
   */
  onLate(agent: AgentRecord, isCopied: boolean): boolean {
    const rollout = this.#log.state.types.get(agent.type)?.rollout;
    if (rollout?.phase !== 'forward' || versionOf(agent) !== rollout.to || !isWatched(agent, rollout)) return false;
    const hasAnswered = (agent.active?.epoch ?? 0) > rollout.since;
    if (agent.active?.host !== agent.placement?.host && (hasAnswered || !isCopied)) return false;
    this.#onFailure(agent.type, rollout, agent.id, 'it did not start in time');
    return true;
  }

  /**
   * The version in which an agent is to be placed at once, because it cannot be prepared for that version or does not
   * answer.
   */
  overrideOf(agent: AgentRecord): VersionOverride | undefined {
    const override = this.#overrideOf(agent);
    return override && { ...override, isHostFit: this.#whatHostLacks(agent, override.version) === undefined };
  }

  /** Ids of the agents for which `overrideOf` may give a version although their host has not given them up. */
  *overridableAgents(): Iterable<string> {
    const { types, agents } = this.#log.state;
    yield* this.#direct.values();
    for (const { type, rollout } of types.values()) {
      if (rollout?.phase !== 'back') continue;
      for (const { id, upgrade } of agents.ofType(type)) if (upgrade?.rollout === rollout.since) yield id;
    }
  }

  #overrideOf(agent: AgentRecord): Override | undefined {
    const { state } = this.#log;
    const rollout = state.types.get(agent.type)?.rollout;
    const { upgrade, placement, active } = agent;
    const wrote = this.#whatWroteIt(agent, rollout);
    if (wrote !== undefined) return wrote;
    if (rollout?.phase === 'forward' && this.#direct.get(agent.type) === agent.id) {
      const { to: version } = rollout;
      return versionOf(agent) === version ? undefined : { version, reason: rolledOut(version) };
    }
    if (rollout?.phase !== 'back' || upgrade?.rollout !== rollout.since || upgrade.stays !== undefined)
      return undefined;
    const givenUp = this.#whyGivenUp(agent);
    if (versionOf(agent) === rollout.to) {
      // An agent that fails over its tasks must not try them once more while the old version is prepared.
      const isFailing = givenUp !== undefined || agent.crashLoop !== undefined || rollout.failed === agent.id;
      // The host lacks what the earlier version needs: the agent goes back on another node, as long as it answers.
      const isNext = this.#direct.get(agent.type) === agent.id && !isAway(state, agent);
      if (active?.epoch === placement?.epoch && !isFailing && !isNext) return undefined;
      const isLeft = upgrade.left !== undefined || this.#absences.whyLeft(agent) !== undefined;
      if (active?.epoch !== placement?.epoch && isLeft) return undefined;
      if (!isAway(state, agent) && this.#isWithoutPlace(agent, rollout))
        return staysOn(rollout.to, `no node can take it with version ${upgrade.from}`);
      return { version: upgrade.from, reason: `back to version ${upgrade.from}` };
    }
    const stays = givenUp?.startsWith(noWayBack) === true ? givenUp : this.#whyNeverBack(agent, rollout);
    return stays === undefined ? undefined : staysOn(rollout.to, stays);
  }

  /** The agent with the capabilities that its next placement requires: another version may need other nodes. */
  placedAs(agent: AgentRecord): AgentRecord {
    const type = this.#log.state.types.get(agent.type);
    if (type === undefined) return agent;
    const version = this.#overrideOf(agent)?.version ?? versionOf(agent);
    const then = capabilitiesAt(type, agent, version);
    const giving = type.rollout && versionThatGives(agent, type.rollout, version);
    const now = giving === undefined ? [] : capabilitiesAt(type, agent, giving);
    const isSame = then === agent.capabilities && (giving === undefined || now === then);
    return isSame ? agent : { ...agent, capabilities: [...new Set([...now, ...then])] };
  }

  /**
   * Whether a rollout has brought an agent back to its earlier version, in which it becomes active for the first time.
   */
  isBack(agent: AgentRecord): boolean {
    const rollout = this.#log.state.types.get(agent.type)?.rollout;
    return rollout !== undefined && isRollingBack(agent, { ...rollout, failed: undefined });
  }

  /** Whether a rollout has yet to change or to judge the version of an agent that is active by the log. */
  isWaitingFor(agent: AgentRecord): boolean {
    const { state } = this.#log;
    const rollout = state.types.get(agent.type)?.rollout;
    return rollout !== undefined && !isAway(state, agent) && !isDone(state, agent, rollout);
  }

  /** Records that no node can take an agent now, in the version that it is to have. */
  onNoPlace(agent: AgentRecord): void {
    const since = this.#log.state.types.get(agent.type)?.rollout?.since;
    if (since === undefined || this.#overrideOf(agent) === undefined) this.#withoutPlace.delete(agent.id);
    else if (this.#withoutPlace.get(agent.id)?.rollout !== since)
      this.#withoutPlace.set(agent.id, { rollout: since, sinceMs: this.#context.nowMs });
  }

  /** Whether no node could take the agent for so long that a node which was merely down or full would be back. */
  #isWithoutPlace({ id }: AgentRecord, rollout: Rollout): boolean {
    const { nowMs, settings } = this.#context;
    const known = this.#withoutPlace.get(id);
    return known?.rollout === rollout.since && nowMs - known.sinceMs >= settings.rolloutPatienceMs;
  }

  /**
   * The newer version for an agent whose state has no way back. This is found out only after an earlier rollout went
   * back and ended without the agent.
   */
  #whatWroteIt(agent: AgentRecord, rollout: Rollout | undefined): Override | undefined {
    const { writtenBy: version, upgrade } = agent;
    const isWaitedFor = upgrade !== undefined && upgrade.left === undefined;
    if (version === undefined || version === rollout?.to || isWaitedFor) return undefined;
    if (this.#whyGivenUp(agent)?.startsWith(noWayBack) !== true) return undefined;
    // The leader does not know which of the kept versions wrote the state.
    const reason = `its state has no way back to version ${versionOf(agent)}, so it gets version ${version}`;
    return { version, reason };
  }

  /**
   * Why an agent that has not answered for long on its way back gets the newer version once more. After that the
   * rollout ends without the agent.
   */
  #whyNeverBack(agent: AgentRecord, rollout: Rollout): string | undefined {
    if (!this.#mayNeedNewer(agent, rollout)) return undefined;
    return this.#absences.whyLeft(agent)?.slice(0, limits.reasonLengthMax);
  }

  /**
   * Whether an agent on its way back may run in the newer version only. One that failed its last attempt does not run
   * there.
   */
  #mayNeedNewer(agent: AgentRecord, rollout: Rollout): boolean {
    return isRollingBack(agent, rollout) && !this.#absences.isOnLastAttempt(agent);
  }

  tick(): void {
    const { state } = this.#log;
    const going = [...state.types.values()].filter(({ rollout }) => rollout !== undefined);
    this.#abandonStray();
    if (going.length === 0) {
      this.#watches.clear();
      this.#refusalReports.clear();
      this.#withoutPlace.clear();
      this.#direct.clear();
      this.#absences.clear();
      return;
    }
    const byType = new Map(going.map(({ type }) => [type, state.agents.ofType(type)]));
    const waited = (type: TypeRecord): AgentRecord[] =>
      (byType.get(type.type) ?? []).filter((agent) => !isDone(state, agent, type.rollout as Rollout));
    for (const type of going) this.#absences.follow(type, byType.get(type.type) ?? []);
    this.#absences.look(new Set(going.flatMap(waited)));
    for (const type of going) {
      if (type.rollout === undefined || this.#log.isProposed('rollout', type.type)) continue;
      const open = waited(type);
      if (this.#leave(type.type, type.rollout, open)) continue;
      if (open.length === 0)
        this.#propose(type.type, { kind: 'rolloutEnd', type: type.type, since: type.rollout.since });
      else if (type.rollout.phase === 'forward') this.#rollForward(type, type.rollout, open);
      else this.#rollBack(type, open);
    }
  }

  /** Continues without an agent that has not answered for long. Returns whether there is one. */
  #leave(type: string, rollout: Rollout, open: readonly AgentRecord[]): boolean {
    const { since } = rollout;
    for (const agent of open) {
      if (this.#mayNeedNewer(agent, rollout) && !this.#isWithoutPlace(agent, rollout)) continue;
      if (this.#waitsForTurn(agent, rollout)) this.#absences.onWaitingForTurn(agent);
      const why = this.#absences.whyLeft(agent)?.slice(0, limits.reasonLengthMax);
      if (why === undefined) continue;
      this.#propose(type, { kind: 'rolloutLeave', type, since, agent: agent.id, reason: why });
      return true;
    }
    return false;
  }

  /**
   * Whether an operator returns to an earlier version, and an agent has settled on it. An agent that fails in both
   * versions must not bring the others back to the one that the operator wants to leave.
   */
  #isConfirmedReturn(type: string, { since, from, to }: Rollout): boolean {
    const hasSettled = ({ upgrade }: AgentRecord): boolean =>
      upgrade?.rollout === since && upgrade.settled && upgrade.left === undefined;
    return isLater(this.#log.state.types.get(type), from, to) && this.#log.state.agents.ofType(type).some(hasSettled);
  }

  /** Whether an agent fails in its old version while others are upgraded before it. */
  #waitsForTurn(agent: AgentRecord, { phase, to }: Rollout): boolean {
    if (phase !== 'forward' || versionOf(agent) === to || agent.sealedFor !== undefined) return false;
    return this.#direct.get(agent.type) !== agent.id && this.#isFailing(agent);
  }

  /** Ends preparations for a version that is no longer wanted. */
  #abandonStray(): void {
    const { state } = this.#log;
    for (const agent of state.agents.unsettled()) {
      const { migration } = agent;
      if (migration?.version === undefined || migration.epoch !== undefined) continue;
      const why = whyNotVersion(agent, state.types.get(agent.type)?.rollout, migration.version);
      if (why !== undefined) this.#migrations.abandon(agent, why);
    }
  }

  #rollForward(type: TypeRecord, rollout: Rollout, open: readonly AgentRecord[]): void {
    const { state } = this.#log;
    const { at, since, to } = rollout;
    this.#direct.delete(type.type);
    if (at !== undefined && isBusy(state, at.agent, since)) return this.#watch(type, rollout, at.agent);
    if (at !== undefined && at.failures >= preparationsMax && !this.#isLeft(at.agent)) {
      const reason = state.agents.get(at.agent)?.migrationEnd?.reason ?? 'it could not be prepared';
      // The failures were those of this version, and must not delay the next rollout or a move.
      this.#migrations.forget(at.agent);
      return this.#onFailure(type.type, rollout, at.agent, reason);
    }
    // No agent is ready while a plan is proposed, so a failing one would be chosen before the healthy ones.
    if (this.#log.isPlanProposed()) return;
    // An agent whose preparation failed is retried before all others, so that its failures are counted together.
    const tried = at !== undefined && at.failures > 0 ? open.find(({ id }) => id === at.agent) : undefined;
    // A move may bring a sealed copy during the rollout. Like an agent that waits for a secret, it runs no code, so
    // it would settle on any version.
    const free = open.filter((agent) => (agent.sealedFor ?? whyPaused(state, agent)) === undefined);
    const firstOf = (agents: readonly AgentRecord[]): AgentRecord | undefined =>
      agents.find((agent) => this.#isReady(agent)) ?? agents.find((agent) => this.#isFailing(agent));
    const next = tried ?? timedOutLast(this.#plannedLast(free), firstOf);
    if (next === undefined || !(this.#isReady(next) || this.#isFailing(next))) return;
    if (this.#isFailing(next) && this.#isConfirmedReturn(type.type, rollout)) this.#absences.grantLastAttempt(next);
    const lacking = this.#whatHostLacks(next, to);
    if (lacking !== undefined) this.#onFailure(type.type, rollout, next.id, lacking);
    else if (this.#isFailing(next)) this.#direct.set(type.type, next.id);
    else this.#beginUpgrade(next, to, rolledOut(to));
  }

  /**
   * The entry of a removal may be ahead in the log, and no later entry may name the removed node as its target. The
   * leader checks this, since nodes of all versions must apply an entry alike.
   */
  #beginUpgrade(agent: AgentRecord, version: number, reason: string): void {
    // The log forgets a planned move when an upgrade of its agent begins, so the move goes first.
    if (this.#log.state.plannedMoves.has(agent.id)) return;
    const host = agent.placement?.host ?? '';
    if (!this.#members.isBeingRemoved(host)) this.#migrations.begin(agent, host, reason, { version });
  }

  /** An agent that waits for its planned move must not hold up the others. */
  #plannedLast(agents: readonly AgentRecord[]): readonly AgentRecord[] {
    const { plannedMoves } = this.#log.state;
    if (plannedMoves.size === 0) return agents;
    return agents.toSorted((a, b) => Number(plannedMoves.has(a.id)) - Number(plannedMoves.has(b.id)));
  }

  #whatHostLacks(agent: AgentRecord, version: number): string | undefined {
    const host = this.#log.state.members.get(agent.placement?.host ?? '');
    const missing = this.#whatIsLacking(agent, version, host);
    return missing.length === 0 ? undefined : `its host ${host?.profile.name} lacks ${missing.join(', ')}`;
  }

  #whatIsLacking(agent: AgentRecord, version: number, member: Member | undefined): string[] {
    const type = this.#log.state.types.get(agent.type);
    const needed = type === undefined ? [] : capabilitiesAt(type, agent, version);
    return needed.filter((capability) => !offers(member?.profile.capabilities ?? [], capability));
  }

  /**
   * Whether the agent fails repeatedly. Nothing is prepared for such an agent: the new version may be what repairs
   * it.
   */
  #isFailing(agent: AgentRecord): boolean {
    const { placement, crashLoop, migration } = agent;
    if (placement === undefined || migration !== undefined || !this.#log.state.stands(placement)) return false;
    return crashLoop !== undefined || this.#whyGivenUp(agent) !== undefined;
  }

  /** Whether the agent is active, and nothing else is in progress with it. */
  #isReady(agent: AgentRecord): boolean {
    const { placement, active, migration } = agent;
    if (placement === undefined || active?.epoch !== placement.epoch || migration !== undefined) return false;
    if (this.#whyGivenUp(agent) !== undefined || agent.crashLoop !== undefined) return false;
    return this.#log.state.stands(placement) && this.#migrations.mayBegin(agent.id);
  }

  #watch({ type, source }: TypeRecord, rollout: Rollout, id: string): void {
    const agent = this.#log.state.agents.get(id);
    const { nowMs } = this.#context;
    const placement = agent?.placement;
    if (agent === undefined || placement === undefined || !isWatched(agent, rollout)) return;
    const { epoch } = placement;
    if (agent.active?.epoch !== epoch) return;
    let watch = this.#watches.get(id);
    if (watch?.epoch !== epoch) {
      watch = { epoch, sinceMs: nowMs };
      this.#watches.set(id, watch);
    }
    // Even the shortest time would cost each agent of flows a pass of the control loops.
    const settleMs = rollout.settleMs === 1 && nodeCodeOf(source) !== undefined ? 0 : rollout.settleMs;
    if (nowMs - watch.sinceMs < settleMs || !this.#log.state.stands(placement)) return;
    if (this.waitsFor(agent) !== undefined) return;
    const why = this.#whyNoneDone(id, epoch);
    if (why !== undefined) return this.#onFailure(type, rollout, id, why);
    const draft = { kind: 'rolloutSettled', type, since: rollout.since, agent: id, epoch } as const;
    this.#log.proposeOnce('rollout', type, draft, (result) => {
      if (isTransientRefusal(result)) return;
      this.#watches.delete(id);
      this.#refusalReports.delete(id);
    });
  }

  /**
   * Rolls the active agents back one at a time: with a preparation, or without one when they need another node.
   * `overrideOf` says when the other agents are placed again.
   */
  #rollBack({ type, rollout }: TypeRecord, open: readonly AgentRecord[]): void {
    const isInProgress = (agent: AgentRecord): boolean =>
      agent.migration?.version !== undefined ||
      this.#migrations.isProposed(agent.id) ||
      this.#overrideOf(agent) !== undefined ||
      (versionOf(agent) !== rollout?.to && isAway(this.#log.state, agent));
    if (open.some(isInProgress)) return;
    this.#direct.delete(type);
    const isDue = (agent: AgentRecord): boolean =>
      agent.upgrade !== undefined && versionOf(agent) !== agent.upgrade.from && this.#mayGoBack(agent);
    const next = timedOutLast(this.#plannedLast(open), (agents) => agents.find(isDue));
    const { upgrade, placement } = next ?? {};
    if (next === undefined || upgrade === undefined || placement === undefined) return;
    if (this.#whatHostLacks(next, upgrade.from) !== undefined) {
      this.#withoutPlace.delete(next.id);
      return void this.#direct.set(type, next.id);
    }
    this.#beginUpgrade(next, upgrade.from, `the rollout of ${type} goes back`);
  }

  #mayGoBack(agent: AgentRecord): boolean {
    if (agent.upgrade?.stays !== undefined || this.#overrideOf(agent) !== undefined) return false;
    // An agent in a crash loop may go back as well.
    return this.#isReady({ ...agent, crashLoop: undefined });
  }

  /**
   * An agent failed in the new version: the rollout goes back or, after a last attempt, continues without that agent.
   */
  #onFailure(type: string, { since }: Rollout, agent: string, why: string): void {
    // The agent continues failing after the rollout has left it, perhaps under an earlier leader.
    if (this.#isLeft(agent)) return;
    const record = this.#log.state.agents.get(agent);
    const isLastAttempt = record !== undefined && this.#absences.isOnLastAttempt(record);
    const reason = (isLastAttempt ? `it keeps failing: ${why}` : why).slice(0, limits.reasonLengthMax);
    this.#propose(type, { kind: isLastAttempt ? 'rolloutLeave' : 'rolloutTurn', type, since, agent, reason });
  }

  /** Whether the rollout continues without an agent, which it does until that agent answers. */
  #isLeft(id: string): boolean {
    const { state } = this.#log;
    const agent = state.agents.get(id);
    return agent?.upgrade?.left !== undefined && isAway(state, agent);
  }

  #propose(type: string, draft: Parameters<ReplicatedLog['propose']>[0]): void {
    // Behind an operator's cancellation, a decision of the forward phase would exempt its agent from the rollback.
    if (this.#log.proposedDrafts().some((other) => other.kind === 'rolloutTurn' && other.type === type)) return;
    this.#log.proposeOnce('rollout', type, draft);
  }
}

/**
 * Chooses the next agent, and one whose last preparation timed out only if there is no other: it would hold the only
 * slot again, each time for twice as long. Such agents take turns.
 */
function timedOutLast(
  agents: readonly AgentRecord[],
  firstOf: (agents: readonly AgentRecord[]) => AgentRecord | undefined,
): AgentRecord | undefined {
  const { late = [], others = [] } = Object.groupBy(agents, ({ migrationEnd }) =>
    migrationEnd?.reason === tooLate ? 'late' : 'others',
  );
  return firstOf(others) ?? firstOf(late.sort((a, b) => (a.migrationEnd?.since ?? 0) - (b.migrationEnd?.since ?? 0)));
}

const staysOn = (version: number, stays: string): Override => ({
  version,
  reason: `it stays on version ${version}: ${stays}`,
  stays: stays.slice(0, limits.reasonLengthMax),
});

const rolledOut = (version: number): string => `version ${version} is rolled out`;

const isWatched = ({ upgrade }: AgentRecord, { since }: Rollout): boolean =>
  upgrade?.rollout === since && !upgrade.settled;

/** What the leader knows of agents that do not answer. */
interface AwayReasons {
  /** Whether too many replicas of the agent are missing for a recovery. */
  isStuck(agent: AgentRecord): boolean;
  whyGivenUp(agent: AgentRecord): string | undefined;
}

/**
 * RolloutAbsences measures how long agents that a rollout waits for have not answered, by the clock of this leader. A
 * rollout does not stay open for them: agents that cannot be recovered or are in a crash loop are dealt with in
 * whatever version they have. A failing agent first gets one last attempt in the new version, which may repair it.
 */
class RolloutAbsences {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #reasons: AwayReasons;
  readonly #sinceMs = new Map<string, number>();
  /** The rollout of each type that was seen last, and its phase. */
  readonly #lastPhases = new Map<string, string>();
  /** The agents that were granted a last attempt, each with the last epoch in which it had answered. */
  readonly #lastAttempts = new Map<string, number>();

  constructor(context: Context, state: ClusterState, reasons: AwayReasons) {
    this.#context = context;
    this.#state = state;
    this.#reasons = reasons;
  }

  clear(): void {
    this.#sinceMs.clear();
    this.#lastPhases.clear();
    this.#lastAttempts.clear();
  }

  /** Starts the measurement again for all agents of a type when its rollout goes back. */
  follow({ type, rollout }: TypeRecord, agents: readonly AgentRecord[]): void {
    const now = `${rollout?.since} ${rollout?.phase}`;
    if (this.#lastPhases.get(type) === now) return;
    this.#lastPhases.set(type, now);
    for (const { id } of agents) {
      this.#sinceMs.delete(id);
      if (rollout?.phase === 'forward') this.#lastAttempts.delete(id);
    }
  }

  /** Records which of the agents that a rollout waits for do not answer. */
  look(waitedFor: ReadonlySet<AgentRecord>): void {
    const away = new Set<string>();
    for (const agent of waitedFor) {
      if (!isAway(this.#state, agent)) continue;
      away.add(agent.id);
      if (!this.#sinceMs.has(agent.id)) this.#sinceMs.set(agent.id, this.#context.nowMs);
    }
    for (const id of this.#sinceMs.keys()) if (!away.has(id)) this.#sinceMs.delete(id);
  }

  /**
   * Records that a failing agent waits for its turn. When its time is up, it is granted a last attempt, which restarts
   * its timer. An agent that lacks most of its replicas gets none, since no version could start.
   */
  onWaitingForTurn(agent: AgentRecord): void {
    if (this.#reasons.isStuck(agent) || (!this.isOnLastAttempt(agent) && this.whyLeft(agent) === undefined)) return;
    this.grantLastAttempt(agent);
    this.#sinceMs.set(agent.id, this.#context.nowMs);
  }

  /** Grants a failing agent a last attempt, however short its absence has been. A new grant restarts its timer. */
  grantLastAttempt({ id, active }: AgentRecord): void {
    const epoch = active?.epoch ?? 0;
    if (this.#lastAttempts.get(id) !== epoch) this.#sinceMs.set(id, this.#context.nowMs);
    this.#lastAttempts.set(id, epoch);
  }

  /**
   * Whether an agent was granted a last attempt and has not answered since. Its failures do not count against a
   * version.
   */
  isOnLastAttempt(agent: AgentRecord): boolean {
    return this.#lastAttempts.get(agent.id) === (agent.active?.epoch ?? 0) && isAway(this.#state, agent);
  }

  /** Why a rollout is to continue without an agent; undefined while it still waits. */
  whyLeft(agent: AgentRecord): string | undefined {
    const { nowMs, settings } = this.#context;
    const sinceMs = this.#sinceMs.get(agent.id);
    const timeoutMs = settings.rolloutPatienceMs + startMsMax(this.#state.types.get(agent.type));
    if (sinceMs === undefined || nowMs - sinceMs < timeoutMs) return undefined;
    if (this.#reasons.isStuck(agent)) return 'most of its holders are missing';
    const failing = agent.crashLoop?.reason ?? this.#reasons.whyGivenUp(agent);
    return failing === undefined ? `it does not answer: ${agent.reason}` : `it keeps failing: ${failing}`;
  }
}
