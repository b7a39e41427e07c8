import { rebalanceWishes } from '../../../node/agents/model/migration.ts';
import type { Plan, PlanAsked } from '../../../node/agents/model/plan.ts';
import type { Operation, OperationOf, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { type AskOnce, askingOnce, deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Demand, demandOf, type Majority, requestsTo } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

export interface InspectorSettings {
  /** Mean time between two requests, ms. */
  everyMs: number;
  /** Probability that a plan is applied. */
  applyChance: number;
  /** Whether a `LateOperator` acts, too, if the nodes have capacity to spare. */
  deploys?: true;
  /** Whether the plan of a drain has a request id, and is sent again after the undrain. */
  resends?: true;
}

/** Draws the inspector; undefined in most runs. */
export const drawInspector = (random: Random): InspectorSettings | undefined =>
  random.chance(0.3)
    ? { everyMs: random.pick([40, 200]), applyChance: random.pick([0, 0.2, 0.6]), deploys: true, resends: true }
    : undefined;

const name = 'eventually-as-planned';
const askAgainMs = 1_000;
const atLeader = { consistency: 'leader' } as const;

/**
 * An operator who reads the views of the cluster, asks for plans, and applies some of them. Views meet states that exist
 * only during faults, and a plan is tried out on the leader's own index of nodes, where it must leave no trace.
 *
 * Checks `eventually-as-planned`: no view or plan ends in an internal error; at the end a plan counts the agents of
 * each node as the log does.
 */
export class Inspector implements Participant {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #settings: InspectorSettings;
  readonly #random: Random;
  readonly #ask: AskOnce;
  #untilMs = 0;
  #drainCount = 0;

  constructor(world: World, ledger: Ledger, settings: InspectorSettings) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#random = world.random.fork('inspector');
    this.#ask = askingOnce(world, this.#random, name);
  }

  /** Sends requests until `untilMs`. */
  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#next();
  }

  demands(majority: Majority): Demand[] {
    const { ask } = requestsTo(this.#world, this.#random, majority);
    return [
      demandOf('the leader shows its agents', ask({ type: 'agents', ...atLeader })),
      demandOf('the leader makes a plan', ask({ type: 'plan', asked: { kind: 'rebalance' }, ...atLeader })),
    ];
  }

  #next(): void {
    const random = this.#random;
    if (this.#world.nowMs >= this.#untilMs) return;
    if (random.chance(0.25)) this.#plan(random.pick(this.#questions()));
    else if (random.chance(0.02)) this.#ask({ type: 'orderRebalance', wish: random.pick(rebalanceWishes) });
    else this.#ask(random.pick(this.#views()));
    this.#world.timeline.after(random.between(0, 2 * this.#settings.everyMs), () => this.#next());
  }

  #views(): Operation[] {
    const { agents, members, groups } = this.#ledger;
    const agent = this.#random.pick([...agents.keys(), 'nobody']);
    return [
      ...(['status', 'counts', 'nodes', 'agents', 'agentTypes', 'groups'] as const).map((type) => ({ type })),
      ...(['nodes', 'agents', 'rebalance', 'timeouts', 'keys'] as const).map((type) => ({ type, ...atLeader })),
      ...(['agent', 'explain'] as const).map((type) => ({ type, agent, ...atLeader })),
      ...(['tasks', 'history', 'output', 'mailbox'] as const).map((type) => ({ type, agent, ttlMs })),
      { type: 'agent', agent },
      { type: 'agentType', agentType: agents.get(agent)?.type ?? 'nothing' },
      { type: 'group', group: this.#random.pick([...groups.keys(), 'none']) },
      { type: 'settling', node: this.#random.pick([...members.keys(), ...this.#world.nodes]), ...atLeader },
      { type: 'audit', filter: {}, limit: 10 },
    ];
  }

  #questions(): PlanAsked[] {
    const random = this.#random;
    const nodes = random.shuffle(this.#world.nodes).slice(0, 1 + random.below(3));
    const [node = ''] = nodes;
    const { type: _type, request: _request, ...deploy } = deploymentOf('planned', random.pick([1, 4, 30]), 3);
    return [
      { kind: 'rebalance' },
      { kind: 'drain', node },
      { kind: 'lose', nodes, sites: random.chance(0.3) ? [this.#world.host(node).profile.site] : [] },
      { kind: 'deploy', deploy: { ...deploy, priority: 9, preempts: random.chance(0.5) } },
    ];
  }

  #plan(asked: PlanAsked): void {
    this.#ask({ type: 'plan', asked, ...atLeader }, (outcome) => {
      if (!outcome.ok || asked.kind === 'deploy' || asked.kind === 'lose') return;
      if (this.#world.nowMs >= this.#untilMs || !this.#random.chance(this.#settings.applyChance)) return;
      const { version, moves } = outcome.result as Plan;
      this.#world.act('fault', 'world', `an operator applies the plan of a ${asked.kind}, with ${moves.length} moves`);
      const targets = moves.map(({ agent, to }) => ({ agent, to }));
      const plan = { type: 'applyPlan', version, moves: targets } as const;
      if (asked.kind === 'drain') this.#drain(plan, asked.node);
      else this.#ask(plan);
    });
  }

  #drain(plan: OperationOf<'applyPlan'>, node: NodeId): void {
    const { timeline } = this.#world;
    const { resends } = this.#settings;
    const drain = { ...plan, drain: node, ...(resends && { request: `planned-drain-${++this.#drainCount}` }) };
    const askInTime = (operation: Operation): void => {
      if (this.#world.nowMs < this.#untilMs) this.#ask(operation);
    };
    this.#ask(drain);
    timeline.after(this.#random.between(50, 3_000), () => {
      askInTime({ type: 'undrain', node });
      if (resends) timeline.after(this.#random.pick([1, 500]), () => askInTime(drain));
    });
  }

  /** Waits until a plan counts the agents of each node as the log does. Moves under way count on two nodes. */
  judge(withinMs: number): void {
    const world = this.#world;
    const client = new RetryingClient({
      world,
      random: this.#random,
      askedAgain: retried,
      entryNodes: () => undefined,
    });
    const untilMs = world.nowMs + withinMs;
    let isEqual = false;
    const compare = (outcome: Outcome): void => {
      if (!outcome.ok) throw new Violation(name, `a plan is refused: ${outcome.error.message}`);
      const wrong = this.#whatIsMiscounted(outcome.result as Plan);
      if (wrong === undefined) isEqual = true;
      else if (world.nowMs < untilMs) world.timeline.after(askAgainMs, ask);
      else throw new Violation(name, wrong);
    };
    const ask = (): void => client.ask({ type: 'plan', asked: { kind: 'rebalance' }, ...atLeader }, compare);
    ask();
    world.runUntil(() => isEqual, 2 * withinMs, 'a plan', name);
  }

  #whatIsMiscounted({ nodes }: Plan): string | undefined {
    for (const [node, { membership }] of this.#ledger.members) {
      if (membership !== 'alive') continue;
      const counted = nodes.find((planned) => planned.node === node)?.before.agents;
      if (counted === undefined) return `the leader's plan lacks the living node ${node}`;
      const logged = this.#ledger.othersOn(node, '').length;
      if (counted !== logged) return `the leader counts ${counted} agents on ${node}, and the log has ${logged}`;
    }
    return undefined;
  }
}
