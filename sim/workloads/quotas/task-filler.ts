import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorBody } from '../../../node/kernel/model/errors.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import { decodeOperation } from '../../../node/kernel/rpc/codec.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Demand, demandOf, type Majority, requestsTo } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { type AlarmTask, alarmName as agent, alarm, readAlarm } from './agents.ts';

export const queueLimits = [
  'tasksPendingMax',
  'tasksPendingBytesMax',
  'agentEntryBytesMax',
  'agentQueueBytesMax',
  'hostQueueBytesMax',
] as const;

export interface TaskFillerSettings {
  limit: (typeof queueLimits)[number];
  holders: number;
}

const name = 'eventually-room';
/** The limits that all agents at a node share. One agent may take half of what the others leave free. */
const shared: readonly string[] = ['tasksPendingMax', 'tasksPendingBytesMax', 'hostQueueBytesMax'];
const everyMsMax = 1_000;
const lookMs = 250;
/** Longer than the slowest preparation of a simulated agent. */
const movedWithinMs = 8_000;

/**
 * A client that sends its own agent more tasks or bytes than one limit allows, each task once. What was
 * acknowledged must take effect once, and what was refused must not. In the end every node must have all its capacity again.
 */
export class TaskFiller implements Participant {
  readonly #world: World;
  readonly #ledger: Pick<Ledger, 'agents'>;
  readonly #settings: TaskFillerSettings;
  readonly #random: Random;
  readonly #client: RetryingClient;
  /** How much of the limit the agent may take while no other agent takes any. */
  readonly #capacity: number;
  /** By task, whether it took effect according to its answer. */
  readonly #told = new Map<number, boolean>();
  /** The attempts that reached a node, and the tasks of which the network delivered one twice. */
  readonly #attempts = new Set<string>();
  readonly #duplicated = new Set<string>();
  #count = 0;
  #isDeployed = false;
  #isLost: (agent: string) => boolean = () => false;
  readonly agents = [agent];
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, ledger: Pick<Ledger, 'agents'>, settings: TaskFillerSettings, quotas: Quotas) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#capacity = { ...limits, ...quotas }[settings.limit] / (shared.includes(settings.limit) ? 2 : 1);
    this.#random = world.random.fork('task filler');
    const askedAgain = new Set([...retried, 'agentUnplaceable'] as const);
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    world.install(agent, alarm);
    world.watch({
      happened: (node, event) => {
        if (event.type === 'message') this.#noteAttempt(`${event.from} ${node}`, event.message);
      },
    });
  }

  begin(untilMs: number): void {
    this.#client.ask(deploymentOf(agent, 1, this.#settings.holders), (outcome) => {
      if (!outcome.ok) throw new Violation(name, `the deployment of ${agent} was refused: ${outcome.error.message}`);
      this.#isDeployed = true;
      this.#burst(untilMs);
    });
  }

  demands(majority: Majority): Demand[] {
    const { task } = requestsTo(this.#world, this.#random, majority);
    return [demandOf(`${agent} answers`, task(agent), () => this.#isDeployed && majority.canRun(agent))];
  }

  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    this.#isLost = isLost;
    this.#world.runUntil(() => this.#isDeployed, withinMs, `the deployment of ${agent}`, 'eventually-progress');
  }

  judge(withinMs: number): void {
    if (this.#isLost(agent)) return;
    this.#judgeState(withinMs);
    const isAtHost = this.#settings.limit.endsWith('QueueBytesMax');
    for (const node of this.#world.running) if (!isAtHost || this.#moveTo(node, withinMs)) this.#probe(node, withinMs);
  }

  // ---- during the faults ----

  #burst(untilMs: number): void {
    const world = this.#world;
    const random = this.#random;
    if (world.nowMs >= untilMs) return;
    const { limit } = this.#settings;
    const node = random.pick(world.nodes);
    const count = limit === 'tasksPendingMax' ? random.pick([2, this.#capacity + 2]) : 1 + random.below(5);
    for (let i = 0; i < count; i++)
      this.#send(node, limit === 'tasksPendingMax' ? 0 : random.below(this.#capacity * random.pick([0.5, 1.125])));
    world.timeline.after(random.between(0, everyMsMax), () => this.#burst(untilMs));
  }

  #send(node: NodeId, bytes: number): void {
    const id = ++this.#count;
    this.#world.request(node, this.#taskOf({ id }, bytes), ({ outcome }) => {
      if (outcome?.ok) this.#onDone(id, bytes);
      else if (outcome !== undefined) this.#onRefused(id, outcome.error);
    });
  }

  /** Pads the payload to `bytes`. Some tasks expire in their queues, which must release their capacity as well. */
  #taskOf(task: AlarmTask, bytes: number): Operation {
    const payload = toBytes(JSON.stringify(task).padEnd(bytes));
    const ms = task.id === undefined ? ttlMs : this.#random.pick([30, ttlMs, ttlMs]);
    return {
      type: 'task',
      agent,
      task: task.id === undefined ? `probe-${++this.#count}` : `t${task.id}`,
      payload,
      ttlMs: ms,
    };
  }

  /** Attempts differ in the time that they have left. */
  #noteAttempt(way: string, { type, body }: Message): void {
    const passedOn = type === 'forward' ? decodeOperation(body.operation, modules) : undefined;
    const ask = type === 'taskAsk' ? body : passedOn?.type === 'task' ? passedOn : undefined;
    if (ask?.agent !== agent) return;
    const attempt = `${way} ${ask.task} ${ask.ttlMs}`;
    if (this.#attempts.has(attempt)) this.#duplicated.add(ask.task);
    this.#attempts.add(attempt);
  }

  #onDone(id: number, bytes: number): void {
    this.#told.set(id, true);
    if (bytes > this.#capacity)
      throw new Violation(name, `t${id} of ${agent} was acknowledged, though it exceeds ${this.#settings.limit}`);
  }

  #onRefused(id: number, { code, message }: ErrorBody): void {
    if (code === 'taskFailed') throw new Violation(name, `t${id} of ${agent} has failed: ${message}`);
    if (code === 'backlogFull') this.#told.set(id, false);
  }

  // ---- in the healthy cluster ----

  /** Compares the state with the answers. */
  #judgeState(withinMs: number): void {
    const read = this.#client.awaitOutcome({ type: 'state', agent, ttlMs }, withinMs, name);
    if (!read.ok) this.#fail(`the state of ${agent} cannot be read: ${read.error.message}`);
    const { done } = readAlarm((read.result as Results['state']).state);
    const wentBack = this.#ledger.agents.get(agent)?.wentOnAt !== undefined;
    for (const [id, isDone] of this.#told) {
      const count = done.filter((other) => other === id).length;
      // A host keeps no record of a refusal for lack of capacity, so it may accept a copy that the network has made.
      const isExcused = isDone ? wentBack && count === 0 : this.#duplicated.has(`t${id}`) && count === 1;
      if (count !== Number(isDone) && !isExcused)
        this.#fail(`t${id} of ${agent} was ${isDone ? 'acknowledged' : 'refused'}, and took effect ${count} times`);
    }
  }

  /** Returns whether the agent runs on that node now. The node may refuse it, for example because of a taint. */
  #moveTo(target: NodeId, withinMs: number): boolean {
    const world = this.#world;
    const isThere = (): boolean => this.#ledger.agents.get(agent)?.active?.host === target;
    if (!isThere() && !this.#client.awaitOutcome({ type: 'migrate', agent, target, wait: false }, withinMs, name).ok)
      return false;
    for (const endMs = world.nowMs + movedWithinMs; !isThere() && world.nowMs < endMs;) world.runFor(lookMs / 10);
    return isThere();
  }

  /**
   * Sends tasks that take all the capacity, and one that is too much. Other agents' messages may take some capacity for a
   * moment, so the probe is repeated; capacity that has leaked never comes back.
   */
  #probe(node: NodeId, withinMs: number): void {
    const world = this.#world;
    const { limit } = this.#settings;
    const sizes =
      limit === 'tasksPendingMax'
        ? new Array<number>(this.#capacity + 1).fill(0)
        : [this.#capacity + 1, this.#capacity];
    for (const endMs = world.nowMs + withinMs; ; world.runFor(lookMs)) {
      const asked = sizes.map((bytes) => world.request(node, this.#taskOf({}, bytes)));
      world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), withinMs, 'an answer to every probe', name);
      const refused = asked.filter(({ outcome }) => outcome?.ok === false && outcome.error.code === 'backlogFull');
      if (refused.length === 1 && !(limit !== 'tasksPendingMax' && asked[0]?.outcome?.ok)) return;
      if (world.nowMs >= endMs)
        this.#fail(
          `the idle ${node} refuses ${refused.length} of ${sizes.length} tasks, of which just one exceeds ${limit}`,
        );
    }
  }

  #fail(what: string): never {
    throw this.#world.failure(what, new Violation(name, what));
  }
}
