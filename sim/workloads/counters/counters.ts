import type { Isolation } from '../../../node/agents/model/agent-spec.ts';
import type { RemoteSpec } from '../../../node/agents/model/placement-target.ts';
import type { Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { ClientLog, ClientOutput } from '../../invariants/linearizability/linearizable.ts';
import { deploymentOf, retried } from '../../world/clients.ts';
import { type Client, type CounterState, type Derived, operationOf, type SentTask } from '../../world/counter.ts';
import { type Attempt, type Demand, demandOf, inTurn, type Majority } from '../../world/demand.ts';
import type { AcknowledgedTasks } from '../../world/oracle/acknowledged-tasks.ts';
import type { Asked, World } from '../../world/world.ts';

export interface CounterSettings {
  agents: number;
  clients: number;
  /** Time between the answer of one task and the next task, ms. */
  thinkMsMin: number;
  thinkMsMax: number;
  /** Time before a task is sent again, ms. */
  retryMsMin: number;
  retryMsMax: number;
  ttlMs: number;
  holders: number;
  /** Whether the agents share a thread on each node; each has its own when omitted. */
  isolation?: Isolation;
  /** As `deploy --keep-ids`; the nodes' setting when omitted. */
  idsKeptMs?: number;
  strategy: string;
  /** Probability that a client reads the state of an agent instead of sending a task. */
  readChance: number;
  /** Probability that a client sends several tasks with one key at once. */
  burstChance: number;
  /** Probability that a task can crash the instance that runs it. */
  poisonChance: number;
  /** Probability that a client tries to cancel a task that it has just sent. */
  cancelChance: number;
  /**
   * Probability that a task causes further tasks: at another agent, at its own agent with the answer, or by a timer.
   */
  sendChance: number;
  /** Probability that a client sends two tasks with the same id. */
  sharedIdChance: number;
  /** Probability that a task reports progress, which its client follows. */
  progressChance: number;
  /** The counters run in registrants, beside those of another workload. */
  remote?: true;
  /** What the counters in registrants ask for. */
  remoteSpec?: RemoteSpec;
}

const defaultCounters: CounterSettings = {
  agents: 3,
  clients: 3,
  thinkMsMin: 20,
  thinkMsMax: 120,
  retryMsMin: 30,
  retryMsMax: 250,
  ttlMs: 3_000,
  holders: 3,
  strategy: 'round_robin',
  readChance: 0.1,
  burstChance: 0,
  poisonChance: 0,
  cancelChance: 0,
  sendChance: 0,
  sharedIdChance: 0,
  progressChance: 0,
};

/** The type of the counters that run in registrants. */
export const remoteCounter = 'remote';

/** Time beyond a task's time to live after which a client gives up on a silent node, ms. */
const silenceMs = 1_000;
const decoder = new TextDecoder();

/**
 * Clients that send increments with serial numbers to counter agents, and retry each until it is answered.
 *
 * Checks `anytime-key-in-order`: tasks with the same key run in order.
 *
 * Checks `anytime-one-content`: if two tasks have the same id but different content, the agent gets one and the other
 * is refused.
 */
export class Counters {
  readonly #world: World;
  readonly #oracle: AcknowledgedTasks;
  readonly #settings: CounterSettings;
  readonly #random: Random;
  readonly #log: ClientLog | undefined;
  readonly #sharing: Random;
  readonly #progress: Random;
  readonly #type: string;
  #serial = 0;
  #isStopping = false;
  #isDeployed = false;
  /** The agent of each task that has no answer yet, by serial. */
  readonly #openTasks = new Map<number, string>();
  #openCancellations = 0;
  /** Nodes to which clients connect; all nodes when undefined. */
  entryNodes: readonly NodeId[] | undefined;
  /** Factor by which clients wait longer between their tasks. */
  thinkFactor = 1;
  /** Longest time that a task waited for its acknowledgement, over all attempts, ms. */
  slowestMs = 0;

  constructor(world: World, oracle: AcknowledgedTasks, settings: Partial<CounterSettings> = {}, log?: ClientLog) {
    this.#world = world;
    this.#oracle = oracle;
    this.#settings = { ...defaultCounters, ...settings };
    this.#random = world.random.fork(settings.remote ? 'remote workload' : 'workload');
    this.#type = settings.remote ? remoteCounter : 'counter';
    this.#log = log;
    this.#sharing = this.#random.fork('shared ids');
    this.#progress = this.#random.fork('progress');
  }

  get agents(): string[] {
    const { agents } = this.#settings;
    return agents === 1 ? [this.#type] : Array.from({ length: agents }, (_, i) => `${this.#type}-${i + 1}`);
  }

  get isDeployed(): boolean {
    return this.#isDeployed;
  }

  /** Whether every sent task has its answer. */
  get isDrained(): boolean {
    return this.#openTasks.size === 0;
  }

  /** Whether a client is yet to cancel a task, or waits for the answer to that. The task itself may have ended. */
  get isCancelling(): boolean {
    return this.#openCancellations > 0;
  }

  /** Number of unanswered tasks of these agents. */
  outstanding(agents: ReadonlySet<string>): number {
    return [...this.#openTasks.values()].filter((agent) => agents.has(agent)).length;
  }

  /** The registrant that the next attempt of the deployment prefers, in place of the one in the settings. */
  protected preference(): Pick<RemoteSpec, 'preferredContainer'> {
    return {};
  }

  /** Deploys the counters, with retries under the same request id as a user would do, and then starts the clients. */
  begin(): void {
    const { agents: count, holders, strategy, isolation, idsKeptMs, remote, remoteSpec } = this.#settings;
    const operation = {
      ...deploymentOf(this.#type, count, holders),
      ...(remote && { source: undefined, remote, ...remoteSpec }),
      request: `deploy-${this.#type}s`,
      strategy,
      ...(isolation && { isolation }),
      ...(idsKeptMs !== undefined && { idsKeptMs }),
    };
    const attempt = (): void => {
      if (this.#isDeployed) return;
      const node = this.#anyNode();
      const again = (): void => this.#world.timeline.after(this.#random.between(100, 300), attempt);
      if (node === undefined) return again();
      let over = false;
      this.#world.request(node, { ...operation, ...this.preference() }, ({ outcome }) => {
        if (over) return;
        over = true;
        if (outcome?.ok === true) this.#start();
        else if (outcome === undefined || retried.has(outcome.error.code)) again();
        // The cluster is founded, but no node has joined yet that could host an agent.
        else if (outcome.error.code === 'agentUnplaceable') again();
        // An operator was quicker to deploy an agent of the type, and has begun a rollout.
        else if (outcome.error.code === 'typeUpgrading') again();
        // The preferred registrant is not registered at the moment.
        else if (outcome.error.code === 'registrantUnknown' && remoteSpec?.preferredContainer) again();
        else throw new Violation('workload', `deploy was refused: ${outcome.error.message}`);
      });
      this.#world.timeline.after(deployTimeoutMs, () => {
        if (over) return;
        over = true;
        again();
      });
    };
    this.#world.timeline.after(0, attempt);
  }

  /** Deploys the counters and waits until they are deployed. */
  deploy(withinMs: number): void {
    this.begin();
    this.#world.runUntil(() => this.#isDeployed, withinMs, 'the deployment of the counters');
  }

  #start(): void {
    if (this.#isDeployed) return;
    this.#isDeployed = true;
    for (let i = 1; i <= this.#settings.clients; i++) {
      const client = { name: `client-${i}`, random: this.#random.fork(`client ${i}`) };
      this.#world.timeline.after(client.random.between(0, this.#settings.thinkMsMax), () => this.#next(client));
    }
  }

  /** Sends no new tasks; tasks already sent are still retried until they are answered. */
  stop(): void {
    this.#isStopping = true;
  }

  /** Reads the agents' states through any node and has the oracle check them. */
  judge(withinMs: number): void {
    const { agents } = this;
    const states = new Map<string, CounterState>();
    const readable = new Set<string>();
    for (const agent of agents) {
      const attempt = (): void => {
        this.#read({ name: 'judge', random: this.#random }, agent, (state) => {
          if (state !== undefined) readable.add(agent);
          if (state === undefined || this.#oracle.isOwed(agent, state)) this.#world.timeline.after(200, attempt);
          else states.set(agent, state);
        });
      };
      this.#world.timeline.after(0, attempt);
    }
    const world = this.#world;
    const untilMs = world.nowMs + withinMs;
    const name = 'eventually-progress';
    world.runUntil(() => readable.size === agents.length, withinMs, 'reading the states of all agents', name);
    world.runUntil(() => states.size === agents.length, untilMs - world.nowMs, 'the effect of every message', name);
    for (const [agent, state] of states) {
      try {
        this.#oracle.judge(agent, state);
      } catch (error) {
        throw this.#world.failure(String(error), error);
      }
    }
  }

  /**
   * Sends one more task to each of these agents, since all clients may be waiting for other agents. `entryNode` gets the
   * first attempt, and a read before it.
   */
  poke(agents: readonly string[], entryNode?: NodeId): void {
    for (const agent of agents.filter((one) => this.agents.includes(one))) {
      const client = { name: 'prober', random: this.#random };
      if (entryNode !== undefined) this.#read(client, agent, () => {}, entryNode);
      this.#send(this.#newTask(client, agent, { poison: 0, isCancelled: false, derived: {}, entryNode }), () => {});
    }
  }

  /** Each agent must acknowledge a task of any client. */
  demands({ canRun }: Majority): Demand[] {
    return this.agents.map((agent) => {
      const before = this.#oracle.acknowledgedCount(agent);
      const poke: Attempt = (done) => {
        this.poke([agent]);
        done(true);
      };
      const attempt = inTurn(poke, (done) => done(this.#oracle.acknowledgedCount(agent) > before));
      // If no client was told that the agents are deployed, they may not exist.
      return demandOf(`${agent} acknowledges a task`, attempt, () => this.#isDeployed && canRun(agent));
    });
  }

  #next(client: Client): void {
    if (this.#isStopping) return;
    const { thinkMsMin, thinkMsMax, readChance, burstChance, sharedIdChance } = this.#settings;
    const then = (): void => {
      const thinkMs = client.random.between(thinkMsMin, thinkMsMax) * this.thinkFactor;
      this.#world.timeline.after(thinkMs, () => this.#next(client));
    };
    const agent = client.random.pick(this.agents);
    if (client.random.chance(readChance)) this.#read(client, agent, then);
    else if (client.random.chance(burstChance)) this.#burst(client, agent, then);
    else if (this.#sharing.chance(sharedIdChance)) this.#sharedId(client, agent, then);
    else this.#task(client, agent, then);
  }

  /** Reads a state once. `done` receives the state, or undefined when the read failed. */
  #read(
    client: Client,
    agent: string,
    done: (state: CounterState | undefined) => void,
    node = this.#anyNode(client.random),
  ): void {
    if (node === undefined) return void this.#world.timeline.after(silenceMs, () => done(undefined));
    const id = this.#log?.called(agent, client.name, { type: 'read' }, this.#world.nowMs) ?? 0;
    let over = false;
    const finish = (state: CounterState | undefined): void => {
      if (over) return;
      over = true;
      if (state === undefined) this.#log?.unknown(id);
      else this.#log?.returned(id, { type: 'read', ...state }, this.#world.nowMs);
      done(state);
    };
    const { ttlMs } = this.#settings;
    this.#world.request(node, { type: 'state', agent, ttlMs }, ({ outcome }) => {
      if (outcome?.ok !== true) return finish(undefined);
      const { state } = outcome.result as Results['state'];
      finish(JSON.parse(decoder.decode(state)) as CounterState);
    });
    this.#world.timeline.after(ttlMs + silenceMs, () => finish(undefined));
  }

  #task(client: Client, agent: string, then: () => void): void {
    this.#send(this.#newTask(client, agent), then);
  }

  #newTask(client: Client, agent: string, more: Partial<SentTask> = {}): SentTask {
    const { poisonChance, cancelChance, sendChance, progressChance } = this.#settings;
    const poison = client.random.chance(poisonChance) ? client.random.pick([0.8, 1]) : 0;
    return {
      client,
      agent,
      serial: ++this.#serial,
      key: '',
      priority: client.random.below(10),
      entryNode: undefined,
      poison,
      isCancelled: client.random.chance(cancelChance),
      isDeadLetter: false,
      attempts: 0,
      derived: client.random.chance(sendChance) ? this.#derive(client, agent) : {},
      reports: this.#progress.chance(progressChance) ? this.#progress.pick([1, 2]) : 0,
      ...more,
    };
  }

  /**
   * Draws further tasks that agents send to each other and to themselves. Each has a serial and must take effect once.
   * The task that causes them has the newest serial so far.
   */
  #derive(client: Client, agent: string): Derived {
    const { random } = client;
    const by = { agent, serial: this.#serial };
    const serialOf = (owner: string): number => {
      const serial = ++this.#serial;
      if (this.#oracle.asked(owner, serial, by)) this.#log?.leaveOut(owner);
      this.#log?.unknown(this.#log.called(owner, 'mail', { type: 'task', serial }, this.#world.nowMs));
      return serial;
    };
    const to = random.pick(this.agents);
    const isLater = random.chance(0.4);
    return {
      ...(!isLater && { send: { to, serial: serialOf(to), ...(random.chance(0.5) && { reply: serialOf(agent) }) } }),
      ...(isLater && { timer: { afterMs: random.below(3_000), serial: serialOf(agent) } }),
    };
  }

  /** Records that the caused tasks share the fate of the task that causes them. */
  #judgeDerived({ agent, serial: by, derived: { send, timer } }: SentTask, isDone: boolean): void {
    const owned = [
      [agent, send?.reply] as const,
      [send?.to ?? '', send?.serial] as const,
      [agent, timer?.serial] as const,
    ];
    for (const [owner, serial] of owned) {
      if (serial !== undefined && isDone) this.#oracle.promised(owner, serial, { agent, serial: by });
      else if (serial !== undefined) this.#oracle.refused(owner, serial);
    }
  }

  /**
   * Sends several tasks with one key at once through one entry node: those answered at the first attempt must have taken
   * effect in order, whatever their priorities.
   */
  #burst(client: Client, agent: string, then: () => void): void {
    const entryNode = this.#anyNode(client.random);
    // While no node is available, the tasks would later enter through different nodes and in any order.
    if (entryNode === undefined) return this.#task(client, agent, then);
    const key = `${client.name}-${++this.#serial}`;
    const length = client.random.pick([2, 3, 4]);
    const sent = Array.from({ length }, () => this.#newTask(client, agent, { key, entryNode, poison: 0 }));
    const totals: number[] = [];
    let left = length;
    for (const [place, task] of sent.entries()) {
      this.#send(task, (total) => {
        if (total !== undefined && task.attempts === 1) totals[place] = total;
        left -= 1;
        if (left > 0) return;
        // Tasks that an operator gave up are counted again and are left out.
        const inOrder = totals.filter((each, at) => {
          const { serial = 0 } = sent[at] ?? {};
          return !this.#oracle.isGivenUp(agent, serial, each) && !this.#oracle.mayRepeat(agent, serial);
        });
        if (inOrder.some((each, i) => i > 0 && each < (inOrder[i - 1] as number))) {
          throw new Violation(
            'anytime-key-in-order',
            `${agent} did the tasks of ${key} as totals ${inOrder.join(', ')}`,
          );
        }
        then();
      });
    }
  }

  /**
   * Sends two tasks with the same id at about the same time: the agent must accept one of them and refuse the other.
   */
  #sharedId(client: Client, agent: string, then: () => void): void {
    const sharedId = `shared-${this.#serial + 1}`;
    const more = { sharedId, poison: 0, isCancelled: false, derived: {} };
    const first = this.#newTask(client, agent, more);
    const second = this.#newTask(client, agent, more);
    let left = 2;
    const ended = (): void => {
      left -= 1;
      if (left > 0) return;
      if (first.isOther === second.isOther) {
        const what = `${first.isOther ? 'neither' : 'each'} of two tasks that ${agent} was given as ${sharedId} had that id`;
        throw new Violation('anytime-one-content', what);
      }
      then();
    };
    this.#openTasks.set(second.serial, agent);
    this.#send(first, ended);
    this.#world.timeline.after(this.#sharing.pick([0, 5, 200, 2_000]), () => this.#send(second, ended));
  }

  #send(sent: SentTask, then: (total: number | undefined) => void): void {
    const { client, agent, serial, isCancelled } = sent;
    const firstMs = this.#world.nowMs;
    this.#openTasks.set(serial, agent);
    this.#oracle.asked(agent, serial);
    const id = this.#log?.called(agent, client.name, { type: 'task', serial }, firstMs) ?? 0;
    this.#attempt(sent, (total) => {
      this.#openTasks.delete(serial);
      const output: ClientOutput = total === undefined ? { type: 'failed' } : { type: 'task', total };
      this.#log?.returned(id, output, this.#world.nowMs);
      this.slowestMs = Math.max(this.slowestMs, this.#world.nowMs - firstMs);
      then(total);
    });
    if (!isCancelled) return;
    this.#openCancellations += 1;
    this.#world.timeline.after(client.random.between(0, 300), () => this.#cancel(sent));
  }

  /** Asks any node once to cancel a task; the answer of the task shows whether that succeeded. */
  #cancel({ client, agent, serial }: SentTask): void {
    const node = this.#anyNode(client.random);
    if (node === undefined) {
      this.#openCancellations -= 1;
      return;
    }
    const { ttlMs } = this.#settings;
    this.#world.request(node, { type: 'taskCancel', agent, task: `task-${serial}`, ttlMs }, ({ outcome }) => {
      this.#openCancellations -= 1;
      if (outcome?.ok === true) this.#oracle.refused(agent, serial);
    });
  }

  /**
   * Sends a task, with retries under the same id. `done` receives the total, or undefined when the task had no effect
   * and never will.
   */
  #attempt(sent: SentTask, done: (total: number | undefined) => void): void {
    const { client, agent, serial, poison, isCancelled } = sent;
    const { ttlMs, retryMsMin, retryMsMax } = this.#settings;
    let over = false;
    const again = (): void => {
      over = true;
      this.#world.timeline.after(client.random.between(retryMsMin, retryMsMax), () => this.#attempt(sent, done));
    };
    const ended = (total: number | undefined): void => {
      over = true;
      if (total === undefined) this.#oracle.refused(agent, serial);
      else this.#oracle.acknowledged(agent, serial, total);
      this.#judgeDerived(sent, total !== undefined);
      done(total);
    };
    const node = (sent.attempts === 0 ? sent.entryNode : undefined) ?? this.#anyNode(client.random);
    if (node === undefined) return again();
    sent.attempts += 1;
    this.#world.request(node, operationOf(sent, ttlMs), ({ outcome }: Asked) => {
      if (over) return;
      if (outcome?.ok === true) {
        ended((JSON.parse(decoder.decode((outcome.result as Results['task']).value)) as { total: number }).total);
        return;
      }
      const code = outcome?.error.code;
      const isGone = code === 'taskUnknown' && sent.isDeadLetter && this.#oracle.wentBack(agent);
      // The dead-lettered task was lost together with the steps that an operator gave up.
      if (isGone) sent.isDeadLetter = false;
      if (isGone || code === undefined || retried.has(code)) return again();
      if (code === 'idReused' && sent.sharedId !== undefined) sent.isOther = true;
      if (sent.isOther || code === 'taskFailed' || (code === 'taskCancelled' && (isCancelled || poison > 0)))
        return ended(undefined);
      if (code !== 'taskSetAside') {
        throw new Violation('workload', `task-${serial} of ${agent} at ${node}: ${outcome?.error.message}`);
      }
      // A task that always crashes its instance stays dead-lettered or is cancelled. Other tasks failed because of
      // other faults or by chance, and are retried.
      if (poison < 1) {
        sent.isDeadLetter = true;
        return again();
      }
      if (client.random.chance(0.5)) this.#cancel(sent);
      ended(undefined);
    });
    this.#world.timeline.after(ttlMs + silenceMs, () => {
      if (!over) again();
    });
  }

  /** Returns any node whose process exists; a client cannot tell that a node is paused. */
  #anyNode(random = this.#random): NodeId | undefined {
    const there = (this.entryNodes ?? this.#world.nodes).filter((node) => this.#world.host(node).state !== 'off');
    return there.length === 0 ? undefined : random.pick(there);
  }
}

/** Longer than a node takes to answer that the outcome is unknown, ms. */
const deployTimeoutMs = 17_000;
