import { type BranchEntry, instanceName, isFork, isOpen } from '../../../node/agents/model/branch.ts';
import { readMailPage } from '../../../node/agents/tasks/mail-view.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../node/kernel/interface/views.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, inOrder, type Majority, requestsTo } from '../../world/demand.ts';
import type { LoweredLimits } from '../../world/oracle/lowered-limits.ts';
import type { World } from '../../world/world.ts';
import { RecordedOutcomes, TallyCancellations } from './cancellations.ts';
import { Flood, type FloodSettings, floodId } from './flood.ts';
import { TallyMessages, type TallyTimerSettings, TallyTimers } from './messages.ts';
import { ForkOperator, type ForkOperatorSettings, type TallyRolloutSettings, TallyRollouts } from './operators.ts';
import { readTally, type TallyTask } from './tally.ts';

/** Knowledge about the disks that keep branches. */
export interface KeptBranches {
  /** Returns whether a disk that stored the branch is lost. */
  mayBeLost(agent: string, branch: string): boolean;
}

/** Settings for the autonomous agents of a run. */
export interface TallySettings {
  /** Number of agents whose code has a merge function, and of agents without one. */
  merging: number;
  plain: number;
  clients: number;
  holders: number;
  /** Longest time between the answer of one task and the next task, ms. */
  thinkMsMax: number;
  /** Probability that a task makes its agent send a task to another agent; 0 when omitted. */
  sendChance?: number;
  /** No agent is flooded when omitted. */
  flood?: FloodSettings;
  /** Whether a replica is cut off once more after the faults, and must go on alone. */
  isCutOffAtEnd?: boolean;
  /** Whether a branch is split after the faults, and its parts return one after the other. */
  isSplitAtEnd?: boolean;
  /** No task sets a timer when omitted. */
  timers?: TallyTimerSettings | undefined;
  /** Probability that a client wants to cancel its task; 0 when omitted. */
  cancelChance?: number | undefined;
  /** An operator who saves and deletes forks; none when omitted. */
  forkOperator?: ForkOperatorSettings | undefined;
  /** An operator who changes the version of the agents' code; none when omitted. */
  rollouts?: TallyRolloutSettings | undefined;
}

interface Task {
  agent: string;
  operation: Operation;
  /** Undefined while the task is not acknowledged. `branch`: the branch that acknowledged it provisionally. */
  answered: { branch: string | undefined } | undefined;
}

/** Gets the branch that acknowledged a task provisionally, if one did. */
type Done = (branch: string | undefined) => void;

const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'agentUnplaceable', 'forkOutOfReach'] as const);

const name = 'eventually-reconciled';
/** Time in which a healthy cluster usually reconciles a branch, ms. */
const reconcileMs = 1_500;
/** A tally's state lists all its tasks, so a run's cost grows with their square. After so many, the clients slow down. */
const tasksAtFullPace = 1_500;
const lateThinkFactor = 20;
/** Number of a tally's merged tasks that are repeated at the end. */
const repeatedMax = 16;
const encoder = new TextEncoder();

/**
 * Agents with the autonomous partition policy, and their clients. Each client retries its task until it is
 * acknowledged, provisionally or not. At the end every acknowledged task must be in the agent's state exactly once or,
 * if a branch did it, in one of the forks. Messages between the agents must have arrived where they are part of the
 * history, and nowhere else.
 * A task that a branch did may be missing if it failed or was cancelled in the majority's history.
 */
export class Tallies {
  readonly #world: World;
  readonly #settings: TallySettings;
  readonly #random: Random;
  readonly #client: RetryingClient;
  readonly #tasks = new Map<string, Task>();
  readonly #messages: TallyMessages;
  readonly #limits: LoweredLimits;
  readonly #flood: Flood | undefined;
  readonly #outcomes: RecordedOutcomes;
  readonly #timers: TallyTimers | undefined;
  readonly #cancellations: TallyCancellations | undefined;
  readonly #forkOperator: ForkOperator | undefined;
  /** Tells whether a branch may be lost with the disk of a node that stored it. */
  readonly #branches: KeptBranches;
  entryNodes: readonly NodeId[] | undefined;
  /** Factor by which clients wait longer between their tasks. */
  thinkFactor = 1;
  #deployedAgents = new Set<string>();
  readonly #deployedTypes: string[] = [];
  #isStopping = false;
  #openCount = 0;
  #count = 0;

  constructor(world: World, settings: TallySettings, branches: KeptBranches, limits: LoweredLimits) {
    this.#world = world;
    this.#settings = settings;
    this.#random = world.random.fork('tallies');
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    this.#branches = branches;
    this.#limits = limits;
    this.#messages = new TallyMessages(world);
    this.#flood = settings.flood && new Flood(world, settings.flood, this.#client, limits);
    this.#outcomes = new RecordedOutcomes(this.agents);
    world.watch(this.#outcomes);
    this.#timers =
      settings.timers && new TallyTimers(world, this.#random.fork('timers'), settings.timers, this.#messages);
    const { cancelChance } = settings;
    this.#cancellations = cancelChance ? new TallyCancellations(world, cancelChance, this, this.#outcomes) : undefined;
    const mayBeLost = branches.mayBeLost.bind(branches);
    this.#forkOperator =
      settings.forkOperator &&
      new ForkOperator(world, settings.forkOperator, this.agents, mayBeLost, limits.quotas.branchesMax);
  }

  get agents(): string[] {
    const { merging, plain } = this.#settings;
    return [...namesOf('tally', merging), ...namesOf('plain-tally', plain)];
  }

  get isDeployed(): boolean {
    return this.#deployedAgents.size === this.agents.length;
  }

  get isDrained(): boolean {
    return this.#openCount === 0 && this.#flood?.isDrained !== false;
  }

  /** Number of acknowledged tasks, and how many of them a branch acknowledged. */
  get counts(): { acknowledged: number; provisional: number } {
    const answered = [...this.#tasks.values()].flatMap((task) => task.answered ?? []);
    const provisional = answered.filter(({ branch }) => branch !== undefined).length;
    return { acknowledged: answered.length, provisional };
  }

  begin(): void {
    const { merging, plain, holders } = this.#settings;
    for (const [type, count] of [['tally', merging] as const, ['plain-tally', plain] as const]) {
      if (count === 0) continue;
      const operation: Operation = { ...deploymentOf(type, count, holders), partition: 'autonomous' };
      this.#client.ask(operation, (outcome) => {
        if (!outcome.ok) throw new Violation('tallies', `deploy was refused: ${outcome.error.message}`);
        for (const agent of namesOf(type, count)) this.#deployedAgents.add(agent);
        this.#deployedTypes.push(type);
        if (!this.isDeployed) return;
        for (let i = 1; i <= this.#settings.clients; i++) this.#next(this.#random.fork(`client ${i}`));
        this.#flood?.begin(this.agents);
      });
    }
  }

  /** Starts the operator who acts only during the faults, which last until `untilMs`. */
  disturbUntil(untilMs: number): void {
    const { rollouts } = this.#settings;
    if (rollouts) new TallyRollouts(this.#world, rollouts, this.#deployedTypes).begin(untilMs);
  }

  stop(): void {
    this.#isStopping = true;
    this.#flood?.stop();
    this.#cancellations?.stop();
    this.#forkOperator?.stop();
  }

  /** Prevents a new flood, and limits the time of one that has begun. */
  stopFlood(): void {
    this.#flood?.stop();
  }

  /**
   * Has `branch` make two branches of an agent that cannot merge, while the operator deletes no fork. Under a lowered
   * `branchesMax` the first one fills the agent's list, and the second one has to run all the same.
   */
  withFullList(branch: (agent: string) => void): void {
    const [agent] = namesOf('plain-tally', this.#settings.plain);
    const operator = this.#forkOperator;
    if (agent === undefined || operator === undefined) return;
    operator.isAway = true;
    for (let count = 0; count < 2; count++) {
      branch(agent);
      this.#world.runFor(reconcileMs);
    }
    operator.isAway = false;
  }

  /** Has the operator free slots for waiting branches, also by giving up the forks whose disks may be lost. */
  clearForks(): void {
    for (const agent of this.agents)
      this.#client.ask({ type: 'agent', agent, consistency: 'linearizable' }, (outcome) => {
        if (outcome.ok) this.#forkOperator?.clear(agent, (outcome.result as AgentView).branches ?? []);
      });
  }

  /** Like `poke`, with a task that only counts: a branch delivers no messages, so its mailbox may stay full. */
  probe(agent: string, entryNode: NodeId, done: Done): void {
    if (this.#deployedAgents.has(agent)) this.#ask(agent, { id: `tally-${++this.#count}` }, done, entryNode);
  }

  /** Sends one more task to an agent, first through this entry node. Does nothing for other agents. */
  poke(agent: string, entryNode: NodeId, done: Done = () => {}): void {
    if (this.#deployedAgents.has(agent)) this.#send(this.#random, agent, done, entryNode);
  }

  /** Each agent must acknowledge a task for good: a majority has no need for a branch. */
  demands(majority: Majority): Demand[] {
    return this.agents.flatMap((agent) => {
      const isOwed = (): boolean => this.isDeployed && majority.canRun(agent);
      const attempt: Attempt = (done) => {
        const id = `tally-${++this.#count}`;
        this.#ask(agent, { id }, (branch) => done(this.#tasks.get(id)?.answered !== undefined && branch === undefined));
      };
      // A full queue promises no client its turn, so there the answers to a flood count as well.
      const mayBeFull = this.#limits.areQueuesShort || this.#flood?.canFillQueue === true;
      const flooded = (): number => (mayBeFull ? (this.#flood?.acknowledgedBy(agent) ?? 0) : 0);
      const before = flooded();
      const isOpen = (): boolean => isOwed() && flooded() === before;
      return [demandOf(`${agent} acknowledges a task`, attempt, isOpen), this.#merges(agent, majority, isOwed)];
    });
  }

  /** The branches that the majority keeps must end, unless they have to wait for capacity in the agent's list. */
  #merges(agent: string, majority: Majority, isOwed: () => boolean): Demand {
    const isKept = (listed: AgentView['branches'] = []): boolean =>
      majority.nodes.some((node) => this.#keepsOpen(node, agent, listed));
    const { ask } = requestsTo(this.#world, this.#random, majority);
    const read = { type: 'agent', agent, consistency: 'linearizable' } as const;
    // Forks stay listed, and so do the branches that only the broken nodes have.
    const stays = (entry: BranchEntry): boolean =>
      isFork(entry) ||
      (isOpen(entry) && !majority.nodes.some((node) => this.#numberAt(node, agent, entry.id) === entry.number));
    const isMet = ({ branches = [] }: AgentView): boolean =>
      !isKept(branches) || branches.filter(stays).length >= this.#limits.quotas.branchesMax;
    const attempt = ask(read, (outcome) => outcome.ok && isMet(outcome.result as AgentView));
    const what = `the branches of ${agent} in the majority end`;
    return inOrder([demandOf(what, attempt, () => isOwed() && isKept())]);
  }

  #next(random: Random): void {
    const factor = this.thinkFactor * (this.#count > tasksAtFullPace ? lateThinkFactor : 1);
    this.#world.timeline.after(random.between(20, this.#settings.thinkMsMax) * factor, () => {
      if (!this.#isStopping) this.#send(random, random.pick(this.agents), () => this.#next(random));
    });
  }

  #send(random: Random, agent: string, done: Done, entryNode?: NodeId): void {
    const id = `tally-${++this.#count}`;
    const { sendChance = 0 } = this.#settings;
    const isSent = sendChance > 0 && random.chance(sendChance);
    const to = isSent ? random.pick(this.agents) : undefined;
    const send = to === undefined ? undefined : this.#messages.add(id, agent, to, !this.#deployedAgents.has(to));
    const timer = this.#timers?.draw(agent, id);
    const cancel = (task: TallyTask): void => {
      if (!this.#isStopping) this.#ask(agent, task);
    };
    const onAnswer: Done = (branch) => {
      if (this.#tasks.get(id)?.answered !== undefined && branch === undefined) this.#timers?.cancelLater(id, cancel);
      done(branch);
    };
    this.#ask(agent, { id, send, timer }, onAnswer, entryNode);
  }

  #ask(agent: string, content: TallyTask, done: Done = () => {}, entryNode?: NodeId): void {
    const { id } = content;
    // A timer that a branch has cancelled stays cancelled even if the task that did so has no effect.
    const cancellations = content.cancel === undefined ? this.#cancellations : undefined;
    const payload = encoder.encode(JSON.stringify(content));
    const operation = { type: 'task', agent, task: id, payload, ttlMs } as const;
    const task: Task = { agent, operation, answered: undefined };
    this.#tasks.set(id, task);
    this.#openCount += 1;
    const onOutcome = (outcome: Outcome): void => {
      if (outcome.ok) task.answered = { branch: (outcome.result as Results['task']).branch };
      // Such a refusal does not say that the task took effect, so it counts as unacknowledged.
      else if (!this.#mayBeRefused(content, outcome))
        throw new Violation('tallies', `${id} of ${agent} was refused: ${outcome.error.message}`);
      this.#openCount -= 1;
      if (task.answered?.branch !== undefined) cancellations?.onProvisional(operation);
      done(task.answered?.branch);
    };
    // The tasks that a cancellation sends ahead name their entry node, and must not cause further cancellations.
    if (entryNode === undefined) cancellations?.onSent(operation);
    this.#client.ask(operation, onOutcome, entryNode);
  }

  #mayBeRefused(task: TallyTask, outcome: Outcome & { ok: false }): boolean {
    if (this.#cancellations?.explains(task.id, outcome)) return true;
    return this.#timers?.explains(task, outcome.error) === true;
  }

  // ---- end of the run ----

  /** Checks that every branch has ended and that every acknowledged task is where it must be. */
  judge(withinMs: number): void {
    let judged = 0;
    for (const agent of this.agents) this.#awaitReconciled(agent, () => (judged += 1));
    const all = this.agents.length;
    this.#world.runUntil(() => judged === all, withinMs, 'the end of every branch', name);
    this.#judgeMessages(withinMs);
  }

  #awaitReconciled(agent: string, done: () => void): void {
    this.#client.ask({ type: 'agent', agent, consistency: 'linearizable' }, (outcome) => {
      if (!outcome.ok) throw new Violation(name, `${agent} is gone: ${outcome.error.message}`);
      const { branches = [] } = outcome.result as AgentView;
      // A branch stays listed when all its keepers have lost their disks.
      const isLost = (keepers: readonly NodeId[]): boolean => keepers.every((node) => this.#world.gone.has(node));
      const hasOpen = branches.some(({ end, keepers }) => end === undefined && !isLost(keepers));
      const isKept = this.#world.nodes.some((node) => this.#keepsOpen(node, agent, branches));
      const isCleared = this.#forkOperator?.clear(agent, branches) ?? true;
      if (hasOpen || isKept || !isCleared)
        return void this.#world.timeline.after(300, () => this.#awaitReconciled(agent, done));
      const forks = branches.filter(({ end }) => end?.outcome === 'forked');
      this.#client.ask({ type: 'state', agent, ttlMs }, (read) => {
        if (!read.ok) throw new Violation(name, `the state of ${agent} cannot be read: ${read.error.message}`);
        const { state } = read.result as Results['state'];
        const unsaved = this.#forkOperator?.unsaved(agent, forks) ?? forks;
        this.#readForks(agent, unsaved, this.#forkOperator?.saved(agent) ?? [], (states) => {
          const { counts } = readTally(state);
          this.#compare(agent, counts, states);
          this.#messages.learn(agent, counts);
          this.#judgeTimers(agent, counts, () => this.#repeatMerged(agent, counts, done));
        });
      });
    });
  }

  /** Repeats tasks that a merge has brought into the agent's state, which must not count them again. */
  #repeatMerged(agent: string, counts: Record<string, number>, done: () => void): void {
    const merged = [...this.#tasks].filter(
      ([id, task]) => task.agent === agent && task.answered?.branch !== undefined && id in counts,
    );
    if (merged.length === 0) return done();
    const repeated = this.#world.random.fork(`repeated by ${agent}`).shuffle(merged).slice(0, repeatedMax);
    const repeat = (at: number): void => {
      const [, task] = repeated[at] ?? [];
      if (task !== undefined) return this.#client.ask(task.operation, () => repeat(at + 1));
      this.#client.ask({ type: 'state', agent, ttlMs }, (read) => {
        if (!read.ok) throw new Violation(name, `the state of ${agent} cannot be read: ${read.error.message}`);
        const after = readTally((read.result as Results['state']).state).counts;
        const [id] = repeated.find(([one]) => after[one] !== 1) ?? [];
        if (id !== undefined) throw new Violation(name, `${agent} counted ${id} again after its branch was merged`);
        done();
      });
    };
    repeat(0);
  }

  #judgeTimers(agent: string, counts: Record<string, number>, done: () => void): void {
    const timers = this.#timers;
    if (timers === undefined) return done();
    timers.check(agent, counts);
    this.#client.ask({ type: 'mailbox', agent, ttlMs }, (outcome) => {
      if (!outcome.ok) throw new Violation(name, `the timers of ${agent} cannot be read: ${outcome.error.message}`);
      timers.checkMailbox(agent, counts, readMailPage((outcome.result as Results['mailbox']).page));
      done();
    });
  }

  /** Reads the states until all messages between agents have arrived. */
  #judgeMessages(withinMs: number): void {
    const endMs = this.#world.nowMs + withinMs;
    const isOver = (): boolean => this.#messages.missing() === undefined || this.#world.nowMs >= endMs;
    const read = (agent: string): void => {
      if (isOver()) return;
      this.#client.ask({ type: 'state', agent, ttlMs }, (outcome) => {
        if (outcome.ok) this.#messages.learn(agent, readTally((outcome.result as Results['state']).state).counts);
        this.#world.timeline.after(300, () => read(agent));
      });
    };
    for (const agent of this.agents) read(agent);
    this.#world.runUntil(isOver, withinMs + 1_000, 'the arrival of what agents sent', name);
    const missing = this.#messages.missing();
    if (missing !== undefined) throw this.#world.failure(missing, new Violation(name, missing));
    this.#messages.check();
  }

  /**
   * Returns whether a node still keeps a branch that is not a fork according to the log. Two partitions can
   * continue one branch, each under its own number (an epoch), and the log reconciles each number separately.
   */
  #keepsOpen(node: NodeId, agent: string, branches: NonNullable<AgentView['branches']>): boolean {
    const prefix = `branch/${agent}~`;
    const { disk } = this.#world.host(node);
    return disk.keys(prefix).some((key) => {
      const id = key.slice(prefix.length);
      const number = this.#numberAt(node, agent, id);
      return !branches.some((entry) => entry.id === id && entry.number === number && entry.end?.outcome === 'forked');
    });
  }

  /** The number of a node's copy of a branch; undefined if it has none. */
  #numberAt(node: NodeId, agent: string, branch: string): number | undefined {
    return this.#world.host(node).disk.replicas.get(instanceName({ agent, branch }))?.epoch;
  }

  #readForks(
    agent: string,
    [first, ...rest]: NonNullable<AgentView['branches']>,
    states: Record<string, number>[],
    done: (states: Record<string, number>[]) => void,
  ): void {
    if (first === undefined) return done(states);
    if (this.#branches.mayBeLost(agent, first.id)) return this.#readForks(agent, rest, states, done);
    this.#client.ask({ type: 'fork', agent, fork: first.id, number: first.number }, (outcome) => {
      if (!outcome.ok) throw new Violation(name, `fork ${first.id} of ${agent}: ${outcome.error.message}`);
      const { counts } = readTally((outcome.result as Results['fork']).state);
      this.#readForks(agent, rest, [...states, counts], done);
    });
  }

  #compare(agent: string, counts: Record<string, number>, forks: Record<string, number>[]): void {
    for (const [id, count] of Object.entries(counts)) {
      if (this.#messages.has(id) || id === floodId || this.#timers?.isLateId(id)) continue;
      if (count > 1) throw new Violation(name, `${agent} counted ${id} ${count} times`);
      if (this.#tasks.get(id)?.agent !== agent) throw new Violation(name, `${agent} counted ${id}, which is not its`);
    }
    for (const [id, { agent: owner, answered }] of this.#tasks) {
      if (owner !== agent || answered === undefined || id in counts) continue;
      const { branch } = answered;
      if (branch === undefined) throw new Violation(name, `${agent} lost ${id}, which a majority had acknowledged`);
      const isInFork = forks.some(({ [id]: count = 0 }) => count === 1);
      if (isInFork || this.#outcomes.isRefused(id) || this.#branches.mayBeLost(agent, branch)) continue;
      throw new Violation(name, `${agent} lost ${id}, which its branch ${branch} had acknowledged`);
    }
    this.#cancellations?.check(agent, counts, (branch) => this.#branches.mayBeLost(agent, branch));
  }
}

const namesOf = (type: string, count: number): string[] =>
  count === 1 ? [type] : Array.from({ length: count }, (_, i) => `${type}-${i + 1}`);
