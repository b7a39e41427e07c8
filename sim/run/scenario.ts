import type { Operation, Outcome, Results } from '../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../node/kernel/interface/views.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { ScenarioMistake, Violation } from '../engine/checker.ts';
import type { DiskTrouble } from '../engine/disk.ts';
import type { Cut } from '../engine/reach.ts';
import { calmPlan, type Plan } from '../faults/plan.ts';
import type { ClusterOptions } from '../harness/cluster.ts';
import { settleWithinMs } from '../harness/run.ts';
import { awaitSettled } from '../invariants/settled.ts';
import { Simulation } from '../workloads/all.ts';
import type { CounterSettings } from '../workloads/counters/counters.ts';
import { countersWorkload } from '../workloads/counters/workload.ts';
import type { GuestSettings } from '../workloads/guests/guests.ts';

/**
 * A scripted scenario: when nodes are partitioned, killed or paused, and what must hold. It is the default export of
 * a scenario file.
 */
export interface Scenario {
  title: string;
  nodes: number;
  /** Settings for the counter agents and their clients, which exist in every run. */
  workload?: Partial<CounterSettings>;
  /** Settings for the user's own agents, whose code is given with `--agent`; those of the command when omitted. */
  guests?: GuestSettings;
  /** Carries out the scenario, synchronously. The checkers of every other run are active as well. */
  story(stage: Stage): void;
}

const answerWithinMs = 20_000;

/** The interface of a scenario to the simulated world: methods that cause events, and methods that query the state. */
export class Stage {
  readonly #simulation: Simulation;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  get #world() {
    return this.#simulation.world;
  }

  // ---- queries ----

  /** Virtual time, ms. */
  get nowMs(): number {
    return this.#world.nowMs;
  }

  get nodes(): NodeId[] {
    return this.#world.nodes;
  }

  /** The counter agents of the workload. */
  get agents(): string[] {
    return this.#simulation.of(countersWorkload).load.agents;
  }

  /** The last known leader. */
  leader(): NodeId {
    const { leader } = this.#simulation.leaders;
    if (leader === undefined) throw new ScenarioMistake('Nobody has led yet: begin with stage.settle().');
    return leader.node;
  }

  get term(): number {
    return this.#simulation.leaders.leader?.term ?? 0;
  }

  /** All nodes except the given ones. */
  others(...nodes: readonly NodeId[]): NodeId[] {
    return this.nodes.filter((node) => !nodes.includes(node));
  }

  /** The node on which the log places an agent. */
  hostOf(agent: string): NodeId {
    const host = this.#simulation.ledger.agents.get(agent)?.placement?.host;
    if (host === undefined) throw new ScenarioMistake(`There is no agent ${agent}, or it has no place yet.`);
    return host;
  }

  replicasOf(agent: string): readonly NodeId[] {
    return this.#simulation.ledger.agents.get(agent)?.active?.holders ?? [];
  }

  /** Number of tasks acknowledged so far, of one agent or of all. */
  acknowledged(agent?: string): number {
    return this.#simulation.oracle.acknowledgedCount(agent);
  }

  /** An agent as a node's status shows it. */
  agent(agent: string, at = this.#anyRunning()): AgentView | undefined {
    const outcome = this.ask(at, { type: 'agent', agent });
    return outcome?.ok ? (outcome.result as Results['agent']) : undefined;
  }

  // ---- actions ----

  /** Adds a line of text to the record of the run. */
  say(text: string): void {
    this.#world.act('phase', 'world', text);
  }

  /** Lets virtual time pass. */
  run(forMs: number): void {
    this.#world.runFor(forMs);
  }

  /**
   * Lets virtual time pass until a condition holds. Returns how long that took, in ms. It is a violation if the
   * condition does not hold in time.
   */
  until(what: string, condition: () => boolean, withinMs: number): number {
    return this.#world.runUntil(condition, withinMs, what, 'scenario');
  }

  /** Reports a violation unless the condition holds now. */
  expect(what: string, holds: boolean): void {
    if (!holds) throw this.#world.failure(what, new Violation('scenario', `it does not hold that ${what}`));
  }

  /** Waits until this many more tasks are acknowledged. Returns how long that took, in ms. */
  progress(tasks: number, withinMs: number, agent?: string): number {
    const before = this.acknowledged(agent);
    const what = `${tasks} more acknowledged tasks of ${agent ?? 'all agents'}`;
    return this.until(what, () => this.acknowledged(agent) >= before + tasks, withinMs);
  }

  /** Waits until the cluster has settled on all running nodes. */
  settle(withinMs = settleWithinMs): void {
    awaitSettled(this.#world, { wanted: () => this.#simulation.wanted() }, withinMs);
  }

  crash(node: NodeId, how: 'noticed' | 'silent' = 'noticed'): void {
    this.#world.crash(this.#known(node), how);
  }

  restart(node: NodeId): void {
    if (this.#world.host(this.#known(node)).state !== 'off') throw new ScenarioMistake(`Node ${node} is not off.`);
    this.#world.restart(node);
  }

  /** Replaces a machine that is lost with its disk by a new one at the same address. Returns the id of the new node. */
  replace(node: NodeId): NodeId {
    return this.#world.replace(this.#known(node));
  }

  add(): NodeId {
    return this.#world.addNode();
  }

  pause(node: NodeId, clockToo = false): void {
    this.#world.pause(this.#known(node), clockToo);
  }

  resume(node: NodeId): void {
    this.#world.resume(this.#known(node));
  }

  /** Asks a node to stop gracefully: its agents and data move to other nodes first. */
  drain(node: NodeId): void {
    this.#world.stop(this.#known(node));
  }

  /**
   * Partitions the network without closing connections. Nodes that are in none of the groups form another group.
   * `frames`: whether frames are lost, or delivered after the partition heals.
   */
  partition(groups: readonly (readonly NodeId[])[], frames: 'lost' | 'held' = 'lost'): Cut {
    for (const node of groups.flat()) this.#known(node);
    return this.#world.partition(groups, frames);
  }

  /** Cuts the connection in one direction. */
  cut(from: NodeId, to: NodeId): Cut {
    return this.#world.cut(this.#known(from), this.#known(to));
  }

  mend(cut: Cut): void {
    this.#world.mend(cut);
  }

  heal(): void {
    this.#world.heal();
  }

  diskTrouble(node: NodeId, trouble: DiskTrouble | undefined): void {
    this.#world.setDiskTrouble(this.#known(node), trouble);
  }

  failAgent(agent: string, reason = 'it crashed'): void {
    for (const { node, agent: id, epoch } of this.#world.instances()) {
      if (id === agent) this.#world.host(node).failAgent(agent, epoch, reason);
    }
  }

  /** Migrates an agent as an operator would. Returns when the command is answered. */
  migrate(agent: string, target: NodeId): Outcome | undefined {
    return this.ask(this.#anyRunning(), { type: 'migrate', agent, target: this.#known(target) });
  }

  /** Sends an operation to a node and waits for the outcome; undefined if the node died or did not answer. */
  ask(node: NodeId, operation: Operation, withinMs = answerWithinMs): Outcome | undefined {
    const request = this.#world.request(this.#known(node), operation);
    const endMs = this.nowMs + withinMs;
    while (request.state === 'waiting' && this.nowMs < endMs) this.#world.runFor(1);
    return request.outcome;
  }

  #known(node: NodeId): NodeId {
    if (this.#world.nodes.includes(node)) return node;
    throw new ScenarioMistake(`There is no node ${node}. There are ${this.#world.nodes.join(', ')}.`);
  }

  #anyRunning(): NodeId {
    const [node] = this.#world.running;
    if (node === undefined) throw new ScenarioMistake('No node runs that could be asked.');
    return node;
  }
}

/**
 * Runs a scenario as a simulation. The world, the checkers and the final phases are those of every run; the scenario
 * replaces the random faults.
 */
export class ScenarioSimulation extends Simulation {
  readonly #scenario: Scenario;

  constructor(scenario: Scenario, seed: string, options: ClusterOptions = {}, defaultGuests?: GuestSettings) {
    super(planOf(scenario, seed, scenario.guests ?? defaultGuests), options);
    this.#scenario = scenario;
  }

  override run(): void {
    this.world.act('phase', 'world', this.#scenario.title);
    this.begin();
    refusePromise(this.#scenario.story(new Stage(this)));
    this.healAll();
    this.judge();
  }
}

/** The failures of an asynchronous story would come after the verdict. */
function refusePromise(returned: unknown): void {
  if (!(returned instanceof Promise)) return;
  returned.catch(() => {});
  throw new ScenarioMistake(
    'The story returned a promise, so the run has no verdict. Remove async and await: every method of the stage returns when it is done.',
  );
}

const planOf = ({ nodes, workload }: Scenario, seed: string, guests: GuestSettings | undefined): Plan =>
  calmPlan(seed, { nodes, workload: { readChance: 0.1, ...workload }, ...(guests && { guests }) });

/** Explains why the export of a scenario file is not a scenario; undefined if it is one. */
export function whyNotScenario(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return 'its default export is not an object';
  const { title, nodes, story } = value as Record<string, unknown>;
  if (typeof title !== 'string') return 'it has no title';
  if (!Number.isInteger(nodes) || Number(nodes) < 1 || Number(nodes) > 100)
    return 'nodes must be a number from 1 to 100';
  return typeof story === 'function' ? undefined : 'it has no story';
}
