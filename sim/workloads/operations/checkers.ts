import type { PlannedMove, PlanToApply } from '../../../node/agents/model/plan.ts';
import type { Effect, Report, Write } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import type { CommandOf } from '../../../node/kernel/state/command.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { Ledger, type LoggedDetails } from '../../world/oracle/ledger.ts';
import { deletedBy, LoggedCommands, memberChanges } from '../../world/oracle/written.ts';

/** The events that change what a plan is based on: the nodes, the agents, and where the agents are or will be. */
const outdating: ReadonlySet<string> = new Set([
  ...memberChanges,
  'agentsCreated',
  'agentsRestoring',
  'agentPlaced',
  'agentDeleted',
  'migrationBegun',
  'planApplied',
]);

/** A leader begins a move in its next pass. The rest is for slow disks and processors. */
const beginsWithinMs = 5_000;

/** A planned move that has not begun. `plan` is the log index of its plan. */
interface Owed extends PlannedMove {
  plan: number;
  /** Since when the log shows nothing that the move has to wait for, ms. */
  sinceMs: number;
}

/** A move or an upgrade that has begun. */
interface UnderWay {
  from: NodeId;
  /** Whether it is a planned move, and the agent has had no placement since it began. */
  isPlanned: boolean;
  /** Whether it is over when the agent is active again. */
  isSwitched: boolean;
}

const keyOf = ({ version, moves }: PlanToApply, drain: NodeId | undefined): string =>
  [version, drain, ...moves.map(({ agent, to }) => `${agent}>${to}`)].join();

/**
 * A confirmed plan is in the log, and the log takes no outdated plan. Each of its moves is begun, with the planned node
 * and within the limit on moves at a time, and only an operator puts another move in its place. A move lapses when its
 * agent leaves the host, its target is gone or drained, its drain is undone, or a later plan is applied.
 *
 * The leader may omit a move by proposing one to the agent's own host. Its reasons are not judged, since a suspected
 * link is one of them, and only the leader knows of it.
 */
export class AsApplied implements Checker {
  readonly name = 'anytime-as-applied';
  readonly #nowMs: () => number;
  readonly #movesMax: number;
  /** The run's ledger learns of an entry only when a report has waited for its disk. This one is at the judged entry. */
  readonly #ledger = new Ledger();
  readonly #commands = new LoggedCommands((index) => this.#ledger.raftIndexOf(index));
  readonly #plans = new Set<string>();
  readonly #requests = new Set<string>();
  /** By agent. */
  readonly #owed = new Map<string, Owed>();
  /** By agent. */
  readonly #underWay = new Map<string, UnderWay>();
  /** The agents whose last move has failed. The leader delays their next one by up to a minute. */
  readonly #failed = new Set<string>();
  /** The agents whose host has said that their move waits for a task. Such a move does not count toward the limit. */
  readonly #heldUp = new Set<string>();
  #lastChange: Report | undefined;
  /** Raft's index of the last entry with a report. */
  #raftIndex = 0;

  constructor(nowMs: () => number, movesMax = defaultSettings.drainMovesMax) {
    this.#nowMs = nowMs;
    this.#movesMax = movesMax;
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    this.#commands.add(writes);
  }

  sent(_node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'holdersReport') return;
    for (const { agent, movesAfter } of message.body.agents) if (movesAfter !== undefined) this.#heldUp.add(agent);
  }

  queued(node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#ledger.index) return;
    const { report } = effect;
    this.#judgeRefused(this.#ledger.raftIndexOf(report.index));
    this.#ledger.reported(node, report);
    this.#raftIndex = this.#ledger.raftIndexOf(report.index);
    if (report.kind === 'planApplied' || report.kind === 'drainBegun') this.#takePlan(report);
    else if (report.kind === 'migrationBegun') this.#begin(report);
    else this.#follow(report);
    // A repeated deployment or restore has an event, too, and changes nothing.
    if (outdating.has(report.kind) && !report.text.startsWith('requested twice')) this.#lastChange = report;
    for (const [agent, move] of this.#owed) if (!this.#stands(agent, move)) this.#owed.delete(agent);
    this.#commands.forgetThrough(report);
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type === 'applyPlan' && outcome.ok && !this.#plans.has(keyOf(operation, operation.drain)))
      throw new Violation(this.name, `${node} confirms the plan of index ${operation.version}, which the log lacks`);
  }

  /** The cluster is healthy by now, so nothing but the log can hold up a move. */
  finish(): void {
    this.#judgeRefused(Number.POSITIVE_INFINITY);
    if (this.#underWay.size >= this.#movesMax) return;
    for (const [agent, { plan, to, sinceMs }] of this.#owed) {
      const waitedMs = Math.round(this.#nowMs() - sinceMs);
      const mayWait = this.#underWay.has(agent) || this.#failed.has(agent) || this.#activeEpochOf(agent) === undefined;
      if (!mayWait && waitedMs > beginsWithinMs)
        throw new Violation(this.name, `the move of ${agent} to ${to} of plan ${plan} has not begun in ${waitedMs} ms`);
    }
  }

  #takePlan(report: Report): void {
    const { index } = report;
    const drain = this.#commands.of(report, 'drainBegin');
    const plan = drain?.plan ?? this.#commands.of(report, 'planApply');
    if (plan === undefined || this.#requests.has(plan.request ?? '')) return;
    if (plan.request !== undefined) this.#requests.add(plan.request);
    const change = this.#lastChange;
    if (change !== undefined && change.index > plan.version)
      this.#fail(index, `takes a plan of index ${plan.version}, after ${change.kind} at ${change.index}`);
    this.#plans.add(keyOf(plan, drain?.node));
    this.#owed.clear();
    for (const { agent, to } of plan.moves) {
      const from = this.#hostOf(agent) ?? '';
      this.#owed.set(agent, { from, to, drains: drain !== undefined, plan: index, sinceMs: this.#nowMs() });
    }
  }

  #begin(report: Report): void {
    const { agent, host: from } = report.details as unknown as LoggedDetails;
    const command = this.#owed.has(agent) ? this.#commands.of(report, 'migrationBegin') : undefined;
    const isPlanned = command !== undefined && this.#judgeMove(report.index, command);
    this.#underWay.set(agent, { from, isPlanned, isSwitched: false });
    if (!isPlanned) return;
    const going = [...this.#underWay].filter(([other, move]) => move.isPlanned && !this.#heldUp.has(other));
    if (going.length > this.#movesMax)
      this.#fail(report.index, `makes ${going.length} planned moves at a time, of at most ${this.#movesMax}`);
  }

  /**
   * A refused move has no report, and ends the planned one all the same. The committed entries before the next report
   * are of the last leader's term, since the first entry of a term has a report.
   */
  #judgeRefused(before: number): void {
    if (this.#owed.size === 0) return;
    for (const [index, command] of this.#commands.between(this.#raftIndex, before, this.#ledger.term)) {
      if (command.kind !== 'migrationBegin') continue;
      const { agent, after, target, version } = command;
      // Another decision about the agent came first, and the planned move is retried.
      if (after !== this.#activeEpochOf(agent)) continue;
      if (target === this.#hostOf(agent) && version === undefined) this.#owed.delete(agent);
      else this.#judgeMove(index, command);
    }
  }

  /** Ends the agent's planned move, if it has one. Returns whether the command is that move. */
  #judgeMove(index: number, { agent, target, version, reason, by }: CommandOf<'migrationBegin'>): boolean {
    const owed = this.#owed.get(agent);
    this.#owed.delete(agent);
    if (owed === undefined || by !== undefined) return false;
    if (target === owed.to && version === undefined) return true;
    const what = version === undefined ? `a move to ${target}` : 'an upgrade';
    return this.#fail(index, `replaces the move of ${agent} to ${owed.to} of plan ${owed.plan} by ${what}: ${reason}`);
  }

  /** Follows the moves under way to their ends. */
  #follow(report: Report): void {
    for (const gone of deletedBy(report)) {
      this.#owed.delete(gone);
      this.#end(gone);
    }
    const { kind, details } = report;
    const { agent, host } = details as unknown as LoggedDetails;
    const move = this.#underWay.get(agent);
    if (kind === 'leaderElected') this.#restartWaits();
    else if (kind === 'agentActive') {
      this.#restartWaits(agent);
      if (move?.isSwitched) this.#end(agent);
    } else if (kind === 'migrationFailed' || kind === 'migrationCancelled') {
      this.#failed.add(agent);
      this.#end(agent);
    } else if (kind === 'agentPlaced' && move !== undefined) {
      const isSwitch = details['migration'] !== undefined;
      move.isPlanned = false;
      move.isSwitched ||= isSwitch || host !== move.from;
      if (isSwitch) for (const marked of [this.#failed, this.#heldUp]) marked.delete(agent);
    }
  }

  #end(agent: string): void {
    this.#restartWaits(this.#underWay.size >= this.#movesMax ? undefined : agent);
    this.#underWay.delete(agent);
  }

  /** `only`: the agent whose move had to wait until now; all when omitted. */
  #restartWaits(only?: string): void {
    for (const [agent, move] of this.#owed) if (agent === (only ?? agent)) move.sinceMs = this.#nowMs();
  }

  #stands(agent: string, { from, to, drains }: PlannedMove): boolean {
    const { members } = this.#ledger;
    const target = members.get(to);
    if (this.#hostOf(agent) !== from || target?.membership !== 'alive' || target.draining) return false;
    return !drains || members.get(from)?.draining === true;
  }

  #hostOf(agent: string): NodeId | undefined {
    return this.#ledger.agents.get(agent)?.placement?.host;
  }

  /** The epoch of the agent's latest placement, if that is active. */
  #activeEpochOf(agent: string): number | undefined {
    const { placement, active } = this.#ledger.agents.get(agent) ?? {};
    return active?.epoch === placement?.epoch ? active?.epoch : undefined;
  }

  #fail(index: number, what: string): never {
    throw new Violation(this.name, `entry ${index} ${what}`);
  }
}

/** A plan with a request id begins one drain, however often it is sent. */
export class DrainedOnce implements Checker {
  readonly name = 'anytime-drained-once';
  readonly #commands: LoggedCommands;
  /** The index of the drain of each request. */
  readonly #drains = new Map<string, number>();
  #index = 0;

  /** `raftIndexOf` translates the index that a report names. */
  constructor(raftIndexOf: (index: number) => number) {
    this.#commands = new LoggedCommands(raftIndexOf);
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    this.#commands.add(writes);
  }

  queued(_node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#index) return;
    const { report } = effect;
    const { index, kind } = report;
    this.#index = index;
    const request = kind === 'drainBegun' ? this.#commands.of(report, 'drainBegin')?.plan?.request : undefined;
    this.#commands.forgetThrough(report);
    if (request === undefined) return;
    const first = this.#drains.get(request);
    // After so many entries the log may have forgotten the request.
    if (first !== undefined && index - first < limits.requestsRememberedMax)
      throw new Violation(
        this.name,
        `entry ${index} begins the drain of request ${request} again, after entry ${first}`,
      );
    this.#drains.set(request, index);
  }
}
