import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { expectNoDefect, ttlMs } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, type Majority } from '../../world/demand.ts';
import type { Eligibility } from '../../world/oracle/eligibility.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import {
  type Deployment,
  deploymentFor,
  type ExtensionSettings,
  extensionTypes,
  installedOn,
  laterCode,
} from './extensions.ts';

const name = 'eventually-extended';
const lookMs = 200;
const outageMsMax = 12_000;

/**
 * An operator whose agents need extensions. During the faults it deploys, moves and upgrades them, sends them tasks, and stops
 * container engines. In the end every agent that fits somewhere must answer, also when the engine of its host stops.
 */
export class ExtensionOperator implements Participant {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #eligibility: Eligibility;
  readonly #settings: ExtensionSettings;
  readonly #random: Random;
  readonly #outageRandom: Random;
  #taskCount = 0;
  #isLost: (agent: string) => boolean = () => false;

  constructor(world: World, ledger: Ledger, eligibility: Eligibility, settings: ExtensionSettings) {
    this.#world = world;
    this.#ledger = ledger;
    this.#eligibility = eligibility;
    this.#settings = settings;
    this.#random = world.random.fork('extension operator');
    this.#outageRandom = this.#random.fork('outages');
  }

  get agents(): string[] {
    return [...this.#ledger.agents.keys()].filter((agent) => deploymentFor(this.#settings, agent) !== undefined);
  }

  /** The first deployment of each type that has no agent yet. */
  get #dueDeployments(): Deployment[] {
    const { agents } = this;
    const open = this.#settings.deployments.filter(
      (deployment) => !agents.some((agent) => agent.startsWith(deployment.name)),
    );
    return open.filter((deployment) => open.find(({ type }) => type === deployment.type) === deployment);
  }

  begin(untilMs: number): void {
    const [world, random] = [this.#world, this.#random];
    if (world.nowMs >= untilMs) return;
    for (const deployment of this.#dueDeployments) this.#deploy(deployment);
    if (this.agents.length > 0) {
      const agent = random.pick(this.agents);
      const host = this.#ledger.agents.get(agent)?.placement?.host;
      if (host !== undefined && isBoxed(agent) && random.chance(0.6)) {
        const forMs = Math.min(random.between(0, outageMsMax), untilMs - world.nowMs);
        for (const node of this.#drawOutage(host)) world.timeline.after(forMs, this.#stopEngine(node));
      } else if (random.chance(0.5)) this.#ask({ type: 'migrate', agent, wait: false });
      this.#ask(this.#taskFor(agent));
      if (this.#settings.upgrades && random.chance(0.3)) this.#upgrade(agent);
    }
    world.timeline.after(random.between(0, 2 * this.#settings.everyMs), () => this.begin(untilMs));
  }

  /** Sends a deployment as the API of its entry node would: with that node's built-in code, if the deployment has none. */
  #deploy(deployment: Deployment): void {
    const { running } = this.#world;
    if (running.length === 0) return;
    const node = this.#random.pick(running);
    const { type, name: given, strategy, holders, replicas, isBuiltin, isAutonomous, priority, preempts } = deployment;
    const { builtin: source } = installedOn(this.#settings, this.#world, node);
    const code = isBuiltin ? source !== undefined && ({ source, builtin: true } as const) : extensionTypes[type].code;
    const partition = isAutonomous && ({ partition: 'autonomous' } as const);
    const rank = { ...(priority !== undefined && { priority }), ...(preempts && { preempts }) };
    const spec = { agentType: type, strategy, holders, capabilities: [], ...code, ...partition, ...rank };
    if (replicas === undefined) this.#ask({ type: 'deploy', ...spec, name: given, count: 1 }, undefined, node);
    else this.#ask({ type: 'setGroup', ...spec, group: given, replicas }, undefined, node);
  }

  #upgrade(agent: string): void {
    const type = deploymentFor(this.#settings, agent)?.type;
    const later = type && laterCode(this.#settings, type);
    if (type === undefined || later === undefined) return;
    const code = this.#random.pick([later, later, extensionTypes[type].code]);
    if (this.#random.chance(0.2)) this.#ask({ type: 'cancelUpgrade', agentType: type });
    else this.#ask({ type: 'upgrade', agentType: type, ...code, settleMs: this.#random.pick([20, 2_000]) });
  }

  #taskFor(agent: string): Operation {
    const id = `extension-${++this.#taskCount}`;
    return { type: 'task', agent, task: id, payload: toBytes(JSON.stringify({ id })), ttlMs };
  }

  /** Sends an operation once, by default to any node that runs. */
  #ask(operation: Operation, done?: (outcome: Outcome | undefined) => void, entryNode?: NodeId): void {
    const { running } = this.#world;
    if (running.length === 0) return done?.(undefined);
    this.#world.request(entryNode ?? this.#random.pick(running), operation, ({ node, outcome }) => {
      expectNoDefect(name, node, operation, outcome);
      done?.(outcome);
    });
  }

  /** The nodes that share the container engine of a node, that node included. */
  #machineOf(node: NodeId): NodeId[] {
    const { machine } = this.#world.host(node).profile;
    return this.#world.nodes.filter(
      (other) => other === node || (machine && this.#world.host(other).profile.machine === machine),
    );
  }

  /** One node of each machine whose container engine stops: that of the host, or all of them. */
  #drawOutage(host: NodeId): NodeId[] {
    if (!this.#outageRandom.chance(this.#settings.allEnginesChance ?? 0)) return [host];
    return this.#world.nodes.filter((node) => this.#machineOf(node)[0] === node);
  }

  /** Stops the container engine of a node's machine. Returns the function that starts it again. */
  #stopEngine(node: NodeId): () => void {
    const world = this.#world;
    const hosts = this.#machineOf(node).map((each) => world.host(each));
    world.act('fault', node, 'its container engine stops');
    for (const host of hosts) host.stopEngine(this.#settings.engineDownAfterMs);
    return () => {
      world.act('mend', node, 'its container engine starts');
      for (const host of hosts) host.startEngine();
    };
  }

  /** Each agent must do a task. */
  demands({ nodes, canRun }: Majority): Demand[] {
    return this.agents.map((agent) => {
      const attempt: Attempt = (done) =>
        this.#ask(this.#taskFor(agent), (outcome) => done(outcome?.ok === true), this.#random.pick(nodes));
      return demandOf(`${agent} does a task`, attempt, () => canRun(agent));
    });
  }

  finish(_withinMs: number, isLost: (agent: string) => boolean): void {
    this.#isLost = isLost;
  }

  judge(withinMs: number): void {
    this.#await(withinMs, () => this.#whatIsRefused());
    const agents = this.agents.filter((agent) => !this.#isLost(agent) && this.#nodesFor(agent).length > 0);
    for (const agent of agents) this.#await(withinMs, () => this.#whyNoAnswer(agent));
    for (const agent of agents) this.#await(withinMs, () => this.#whatIsWrongWithPlan(agent));
    const boxed = agents.find(isBoxed);
    if (boxed !== undefined) this.#outlastEngine(boxed, withinMs);
  }

  /** An agent moves to another machine if one can take it. Otherwise it continues when its engine is back. */
  #outlastEngine(agent: string, withinMs: number): void {
    const host = this.#hostOf(agent);
    const startEngine = this.#stopEngine(host);
    if (this.#nodesFor(agent).every((node) => this.#machineOf(host).includes(node)))
      this.#world.runFor(this.#settings.engineDownAfterMs + ttlMs);
    else this.#await(withinMs, () => this.#whyNoAnswer(agent)?.concat(` The container engine of ${host} is down.`));
    startEngine();
    this.#await(withinMs, () => this.#whyNoAnswer(agent));
  }

  #hostOf(agent: string): NodeId {
    return this.#ledger.agents.get(agent)?.placement?.host ?? '';
  }

  #nodesFor(agent: string, type?: string): NodeId[] {
    const tenant = { ...this.#eligibility.tenant(agent), ...(type !== undefined && { type }) };
    return this.#eligibility.openNodes.filter((node) => this.#eligibility.fits(tenant, node));
  }

  /** Sends the remaining deployments. Only a leader without the strategy, or the lack of a suitable node, excuses one. */
  #whatIsRefused(): string | undefined {
    const { hasStrategies } = installedOn(this.#settings, this.#world, this.#ledger.leader ?? '');
    const deployments = this.#dueDeployments.filter(
      (deployment) =>
        (hasStrategies || deployment.type !== 'scored') && this.#nodesFor(deployment.name, deployment.type).length > 0,
    );
    for (const deployment of deployments) this.#deploy(deployment);
    return deployments[0] && `${deployments[0].name} cannot be deployed`;
  }

  #whyNoAnswer(agent: string): string | undefined {
    const outcome = this.#outcomeOf(this.#taskFor(agent));
    return outcome?.ok ? undefined : `${agent} does no task: ${outcome?.error.message}`;
  }

  /** A plan for the drain of the agent's host moves the agent, or says why the nodes that suit it cannot take it now. */
  #whatIsWrongWithPlan(agent: string): string | undefined {
    const node = this.#hostOf(agent);
    const outcome = this.#outcomeOf({ type: 'plan', asked: { kind: 'drain', node }, consistency: 'leader' });
    if (!outcome?.ok) return `there is no plan for the drain of ${node}: ${outcome?.error.message}`;
    const { reason } = (outcome.result as Results['plan']).unplaced.find((each) => each.agent === agent) ?? {};
    const others = this.#nodesFor(agent).filter((other) => other !== node);
    const isNamed = (other: NodeId): boolean => reason?.includes(this.#world.host(other).profile.name) === true;
    if (reason === undefined || others.length === 0 || others.some(isNamed)) return undefined;
    return `a plan leaves ${agent} on ${node}, though it fits on ${others.join(', ')}: ${reason}`;
  }

  #outcomeOf(operation: Operation): Outcome | undefined {
    const outcomes: (Outcome | undefined)[] = [];
    this.#ask(operation, (outcome) => outcomes.push(outcome));
    this.#world.runUntil(() => outcomes.length > 0, 60_000, `an answer to ${operation.type}`, name);
    return outcomes[0];
  }

  #await(withinMs: number, whatIsWrong: () => string | undefined): void {
    const world = this.#world;
    const endMs = world.nowMs + withinMs;
    for (let wrong = whatIsWrong(); wrong !== undefined; wrong = whatIsWrong()) {
      const what = `after ${withinMs} ms in a healthy cluster, ${wrong}`;
      if (world.nowMs >= endMs) throw world.failure(what, new Violation(name, what));
      world.runFor(lookMs);
    }
  }
}

const isBoxed = (agent: string): boolean => agent.startsWith('boxed');
