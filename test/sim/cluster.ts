import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import { Violation } from '../../sim/engine/checker.ts';
import type { Program } from '../../sim/engine/program.ts';
import { calmPlan, type Plan } from '../../sim/faults/plan.ts';
import { awaitSettled } from '../../sim/invariants/settled.ts';
import { Simulation } from '../../sim/workloads/all.ts';
import type { CounterSettings, Counters } from '../../sim/workloads/counters/counters.ts';
import { countersWorkload } from '../../sim/workloads/counters/workload.ts';
import type { World } from '../../sim/world/world.ts';

export const settleWithinMs = 30_000;

type Deployment = Extract<Operation, { type: 'deploy' }>;

/** The request to deploy one counter, or what `changes` says. */
export const deployment = (name: string, changes: Partial<Deployment> = {}): Deployment => ({
  type: 'deploy',
  agentType: 'counter',
  name,
  count: 1,
  strategy: 'least_loaded',
  capabilities: [],
  holders: 3,
  ...changes,
});

/** A world of production nodes with all checkers, and counter agents with their clients; the test advances it. */
export class Cluster {
  readonly simulation: Simulation;

  constructor(
    seed: string,
    parts: Partial<Plan> = {},
    workload: Partial<CounterSettings> = {},
    programs: Readonly<Record<string, Program>> = {},
  ) {
    this.simulation = new Simulation(calmPlan(seed, { workload, ...parts }), { programs });
  }

  get world(): World {
    return this.simulation.world;
  }

  get workload(): Counters {
    return this.simulation.of(countersWorkload).load;
  }

  /** Drops messages on their arrival, by type. It holds for the nodes that start from now on. */
  loseMessages(isLost: (type: string) => boolean): void {
    this.loseEvents((event) => event.type === 'message' && isLost(event.message.type));
  }

  /** Drops events before a node handles them. It holds for the nodes that start from now on. */
  loseEvents(isLost: (event: Event, node: string) => boolean): void {
    this.simulation.aroundNode = (init, create) => {
      const node = create(init);
      const handleAll = node.handleAll.bind(node);
      const isKept = (event: Event): boolean => !isLost(event, init.id);
      node.handleAll = (events, at) => handleAll(events.filter(isKept), at);
      return node;
    };
  }

  /** Sends a request to a node and waits for the answer, as a user would. */
  ask(node: string, operation: Operation): Outcome {
    const asked = this.world.request(node, operation);
    this.world.runUntil(() => asked.state !== 'waiting', 30_000, `the answer to ${operation.type}`);
    if (asked.outcome === undefined) throw this.world.failure(`${node} was lost`);
    return asked.outcome;
  }

  get agents(): string[] {
    return this.workload.agents;
  }

  /** Founds the cluster, deploys the counters and starts the clients. Returns this. */
  begin(): this {
    this.simulation.begin();
    return this;
  }

  get leader(): string {
    const { leader } = this.simulation.leaders;
    if (leader === undefined) throw this.world.failure('nobody led yet');
    return leader.node;
  }

  get term(): number {
    return this.simulation.leaders.leader?.term ?? 0;
  }

  /** The node that runs an agent; throws unless there is exactly one. */
  hostOf(agent: string): string {
    const [instance, ...others] = this.world.instances().filter((one) => one.agent === agent);
    if (instance === undefined || others.length > 0) throw this.world.failure(`${agent} has not one instance`);
    return instance.node;
  }

  acknowledged(agent?: string): number {
    return this.simulation.oracle.acknowledgedCount(agent);
  }

  /** Runs until this number of further tasks is acknowledged; returns the time that it took, ms. */
  progress(tasks: number, withinMs: number, agent?: string): number {
    const before = this.acknowledged(agent);
    const what = `${tasks} more acknowledged tasks of ${agent ?? 'all agents'}`;
    return this.world.runUntil(() => this.acknowledged(agent) >= before + tasks, withinMs, what);
  }

  /** Errors that clients get from now on in place of a result, even if they then retry. */
  refusals(): string[] {
    const codes: string[] = [];
    this.world.watch({
      answered(_node, _request, { type }, outcome) {
        if (type === 'task' && !outcome.ok) codes.push(outcome.error.code);
      },
    });
    return codes;
  }

  settle(withinMs = settleWithinMs): void {
    awaitSettled(this.world, this.agents, withinMs);
  }

  /**
   * The end of a run: agents that the test deployed are deleted, the cluster settles, every task gets its answer, and
   * every state and history is judged.
   */
  finish(): void {
    const { world, workload, simulation } = this;
    const wanted = new Set(simulation.wanted());
    for (const agent of simulation.ledger.agents.keys())
      if (!wanted.has(agent)) this.ask(this.leader, { type: 'delete', agent, force: true });
    this.settle();
    workload.stop();
    world.runUntil(() => workload.isDrained, settleWithinMs, 'an answer to every task');
    this.simulation.judge();
    // A recording may stop, as it does after a loss that a test accepts. The search itself must come to an end.
    const { what } = simulation.linearizable.undecided.find(({ isSearched }) => !isSearched) ?? {};
    if (what !== undefined) throw world.failure(what, new Violation('eventually-linearizable', what));
  }
}
