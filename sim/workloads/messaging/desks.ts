import type { Address } from '../../../node/agents/model/mailbox.ts';
import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../../node/kernel/model/errors.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { deploymentOf, RetryingClient, requestTimeoutMs, retried, ttlMs } from '../../world/clients.ts';
import { type Attempt, type Demand, demandOf, inTurn, type Majority } from '../../world/demand.ts';
import type { AcceptedLosses } from '../../world/oracle/accepted-losses.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { type DeskState, type DeskTask, type DeskTimer, type MessageOptions, readDesk } from './desk.ts';
import { DeskMessages, lastId } from './desk-messages.ts';

/** Settings for agents that send by type, by key and by topic. */
export interface DeskSettings {
  /** Number of agents that send, and of agents that only receive. */
  desks: number;
  booths: number;
  clients: number;
  holders: number;
  /** Longest time between the answer of one task and the next task, ms. */
  thinkMsMax: number;
  /** Probability that a message has a priority, and that it has a deadline; 0 when omitted. */
  optionsChance?: number;
  /** Whether two or more desks are declared as a group, from which they get their topics. */
  areGroup?: boolean;
  /** Whether the topics of that group change as those of the booths do. */
  changesGroup?: boolean;
}

/** Knowledge about the world beyond what clients see. */
interface Knowledge {
  ledger: Ledger;
  /** Losses that operators accepted. */
  acceptedLosses: AcceptedLosses;
}

const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'agentUnplaceable'] as const);
const name = 'eventually-delivered';
const group = 'desk';
const keys = ['a', 'b', 'c', 'd', 'e'] as const;
const encoder = new TextEncoder();
/** Without faults every node has applied the decisions of the log within this time, ms. */
const readWithinMs = 3_000;
const hostLagMsMax = 500;

/**
 * Desks, booths and the clients whose tasks make desks send messages. Desks are deployed after the booths, so that
 * every host of a desk knows all booths, and a message by type or topic is for all of them.
 */
export class Desks {
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #settings: DeskSettings;
  readonly #random: Random;
  readonly #client: RetryingClient;
  readonly #desks: string[];
  readonly #booths: string[];
  readonly #messages: DeskMessages;
  entryNodes: readonly NodeId[] | undefined;
  /** Factor by which clients wait longer between their tasks. Above 1 they change no topics any more. */
  thinkFactor = 1;
  /** Time of the last answer about topics. */
  #topicsSetMs = 0;
  /** The agents with the topic `extra` at the end of the run, once that is settled. */
  #extra: readonly string[] = [];
  /** Dead-lettered tasks that are being retried. */
  readonly #retriedTasks = new Set<string>();
  #isDeployed = false;
  #isStopping = false;
  #openCount = 0;
  #count = 0;

  constructor(world: World, settings: DeskSettings, { ledger, acceptedLosses }: Knowledge) {
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#random = world.random.fork('desks');
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    this.#desks = namesOf('desk', settings.desks);
    this.#booths = namesOf('booth', settings.booths);
    this.#messages = new DeskMessages(world, {
      hostOf: (agent) => ledger.agents.get(agent)?.active?.host,
      wasLost: (agent) => acceptedLosses.indexOf(agent) !== undefined,
      types: new Map([
        ['desk', this.#desks],
        ['booth', this.#booths],
      ]),
      topics: new Map([
        ['news', this.agents],
        ['notes', this.#booths],
        // Only some agents have this topic, and these change.
        ['extra', this.#subscribers.flatMap((one) => this.#agentsOf(one))],
      ]),
      lastOwners: () => this.#extra,
    });
    world.watch({
      reported: (_node, { kind, details }) => {
        if (kind === 'taskSetAside') this.#retry(String(details['agent']), String(details['task']));
      },
    });
  }

  /** Retries a message that its receiver dead-lettered, or that expired at its sender: messages between agents have no client that would do so. */
  #retry(agent: string, task: string): void {
    const retried = `${agent} ${task}`;
    if (!task.startsWith('~m:') || !this.agents.includes(agent) || this.#retriedTasks.has(retried)) return;
    this.#retriedTasks.add(retried);
    this.#openCount += 1;
    const operation: Operation = { type: 'task', agent, task, payload: new Uint8Array(0), ttlMs, retry: 'wish-0' };
    this.#world.timeline.after(this.#random.fork(retried).between(200, 3_000), () =>
      this.#client.ask(operation, () => {
        this.#openCount -= 1;
        this.#retriedTasks.delete(retried);
        this.#messages.retried(agent, task);
      }),
    );
  }

  /**
   * Retries the dead-lettered messages that the agent lists. The node that reported one may have ended before the
   * others knew of the event.
   */
  #retryListed(agent: string): void {
    this.#client.ask({ type: 'tasks', agent, ttlMs }, (outcome) => {
      if (!outcome.ok) return;
      for (const { task } of (outcome.result as Results['tasks']).setAside) this.#retry(agent, task);
    });
  }

  get agents(): string[] {
    return [...this.#desks, ...this.#booths];
  }

  get isDeployed(): boolean {
    return this.#isDeployed;
  }

  get isDrained(): boolean {
    return this.#openCount === 0;
  }

  begin(): void {
    this.#deploy('booth', this.#booths.length, ['news', 'notes'], () =>
      this.#deploy('desk', this.#desks.length, ['news'], () => {
        this.#isDeployed = true;
        for (let i = 1; i <= this.#settings.clients; i++) this.#next(this.#random.fork(`client ${i}`));
      }),
    );
  }

  stop(): void {
    this.#isStopping = true;
  }

  #deploy(type: string, count: number, topics: string[], done: () => void): void {
    const isGroup = type === group && this.#areGroup;
    const operation = isGroup
      ? this.#declaration(topics)
      : { ...deploymentOf(type, count, this.#settings.holders), topics };
    this.#client.ask(operation, (outcome) => {
      if (!outcome.ok) throw new Violation('desks', `deploy was refused: ${outcome.error.message}`);
      if (isGroup) this.#whenCreated(done);
      else done();
    });
  }

  get #areGroup(): boolean {
    return this.#settings.areGroup === true && this.#desks.length > 1;
  }

  #declaration(topics: string[]): Operation {
    const { name: _name, count: replicas, ...spec } = deploymentOf(group, this.#desks.length, this.#settings.holders);
    return { ...spec, topics, type: 'setGroup', group, replicas };
  }

  /** The booths, and the group of desks, whose topics change. */
  get #subscribers(): string[] {
    return this.#areGroup && this.#settings.changesGroup ? [...this.#booths, group] : this.#booths;
  }

  #agentsOf(subscriber: string): string[] {
    return subscriber === group ? this.#desks : [subscriber];
  }

  /** The leader creates the agents of a group after it has answered the declaration. */
  #whenCreated(done: () => void): void {
    if (this.#desks.every((desk) => this.#ledger.agents.has(desk))) done();
    else this.#world.timeline.after(50, () => this.#whenCreated(done));
  }

  #next(random: Random): void {
    this.#world.timeline.after(random.between(50, this.#settings.thinkMsMax) * this.thinkFactor, () => {
      if (this.#isStopping) return;
      const setsTopics = random.chance(0.06) && this.thinkFactor === 1;
      if (setsTopics) return this.#setTopics(random, random.pick(this.#subscribers), () => this.#next(random));
      const agent = random.pick(this.#desks);
      const id = `desk-task-${++this.#count}`;
      const task: DeskTask = { id, ...this.#wish(random, id, agent) };
      this.#send(agent, task, () => this.#next(random));
    });
  }

  #send(agent: string, task: DeskTask, done: (isDone: boolean) => void): void {
    const payload = encoder.encode(JSON.stringify(task));
    this.#openCount += 1;
    this.#client.ask({ type: 'task', agent, task: task.id, payload, ttlMs }, (outcome) => {
      if (!outcome.ok) throw new Violation('desks', `${task.id} of ${agent} was refused: ${outcome.error.message}`);
      this.#openCount -= 1;
      done(outcome.ok);
    });
  }

  /** Randomly adds the topic `extra` to a booth or the group, or removes it. */
  #setTopics(random: Random, subscriber: string, done: (isExtra: boolean) => void): void {
    const isExtra = random.chance(0.5);
    const topics = ['news', ...(subscriber === group ? [] : ['notes']), ...(isExtra ? ['extra'] : [])];
    const operation: Operation =
      subscriber === group ? this.#declaration(topics) : { type: 'setTopics', agent: subscriber, topics };
    this.#openCount += 1;
    this.#client.ask(operation, (outcome) => {
      if (!outcome.ok)
        throw new Violation('desks', `the topics of ${subscriber} were not set: ${outcome.error.message}`);
      this.#openCount -= 1;
      this.#topicsSetMs = this.#world.nowMs;
      done(isExtra);
    });
  }

  #wish(random: Random, by: string, agent: string): Pick<DeskTask, 'send' | 'timer'> {
    if (random.chance(0.3)) return { timer: this.#messages.set(by, agent, this.#timer(random, by)) };
    const type = random.pick(['desk', 'booth']);
    const ways: readonly (readonly [string, Address])[] = [
      ['by-type', { type }],
      ['by-key', { type, key: random.pick(keys) }],
      ['published', { topic: random.pick(['news', 'notes', 'extra']) }],
    ];
    const [way, to] = random.pick(ways);
    const asks = way !== 'published' && this.#random.fork(`answer to ${by}`).chance(0.3);
    return { send: this.#messages.send(`${way}-${by}`, by, agent, to, asks, this.#optionsOf(by)) };
  }

  /** The shortest deadline passes while the message is on its way, the others during faults. */
  #optionsOf(by: string): MessageOptions {
    const random = this.#random.fork(`options of ${by}`);
    const { optionsChance = 0 } = this.#settings;
    return {
      ...(random.chance(optionsChance) && { priority: random.below(10) }),
      ...(random.chance(optionsChance) && { ttlMs: random.pick([3, 200, 2_000]) }),
    };
  }

  /**
   * Draws a timer. Timers for a time of day have their own names; repeating timers replace each other and are sometimes
   * cancelled.
   */
  #timer(random: Random, by: string): DeskTimer {
    const { nowMs, nodes } = this.#world;
    if (random.chance(0.4)) {
      const wallMs = this.#world.host(random.pick(nodes)).clock.wallMs(nowMs);
      return { name: `at-${by}`, id: `at-${by}`, atMs: wallMs + random.below(5_000) };
    }
    const named = `every-${random.below(2)}`;
    if (random.chance(0.1)) return { name: named };
    return { name: named, id: `every-${by}`, afterMs: random.below(2_000), everyMs: random.pick([400, 1_000, 2_500]) };
  }

  // ---- a majority makes progress alone ----

  /** Timers must fire and messages must arrive, also those of a desk that has others for agents which cannot run. */
  demands({ canRun }: Majority): Demand[] {
    // A message keeps its receiver, which is any booth that the log has as active, even one that has lost its replicas.
    const isPassedOver = (booth: string): boolean => {
      const { placement, active } = this.#ledger.agents.get(booth) ?? {};
      const host = this.#ledger.members.get(placement?.host ?? '');
      return this.#ledger.waits(booth) || host?.membership !== 'alive' || placement?.epoch !== active?.epoch;
    };
    const isAnswered = (): boolean =>
      this.#booths.some(canRun) && this.#booths.every((booth) => canRun(booth) || isPassedOver(booth));
    // A host that knows of no active booth may choose one that cannot run, and it learns of the log a little later.
    const awaitBooth: Attempt = (done) => {
      if (this.#booths.every(canRun)) return done(true);
      const isActive = this.#booths.some((booth) => !isPassedOver(booth));
      this.#world.timeline.after(hostLagMsMax, () => done(isActive));
    };
    return this.#desks.flatMap((desk) => {
      const runs = (): boolean => this.#isDeployed && canRun(desk);
      const timer = this.#probe(desk, (id, by) => ({
        timer: this.#messages.set(by, desk, { name: id, id, afterMs: 50 }),
      }));
      const question = this.#probe(desk, (id, by) => ({
        send: this.#messages.send(id, by, desk, { type: 'booth' }, false, { reply: id }),
      }));
      const news = this.#probe(desk, (id, by) => ({ send: this.#messages.send(id, by, desk, { topic: 'news' }) }));
      const isCounted = ({ counts }: DeskState, id: string): boolean => id in counts;
      return [
        demandOf(`a timer of ${desk} fires`, timer(desk, isCounted), runs),
        demandOf(
          `${desk} gets the answer of a booth`,
          inTurn(
            awaitBooth,
            question(desk, ({ heard }, id) => Boolean(heard[id]?.outcomes)),
          ),
          () => runs() && isAnswered(),
        ),
        ...this.agents.map((to) =>
          demandOf(`${to} gets what ${desk} publishes`, news(to, isCounted), () => runs() && canRun(to)),
        ),
      ];
    });
  }

  /**
   * One task of a desk, which causes the message or timer `id`. Returns a function that makes attempts which share that
   * task, and succeed when the state of an agent shows the effect.
   */
  #probe(desk: string, wish: (id: string, by: string) => Pick<DeskTask, 'send' | 'timer'>) {
    let id: string | undefined;
    let isSent = false;
    const send: Attempt = (done) => {
      if (id !== undefined) return done(isSent);
      const by = `desk-task-${++this.#count}`;
      id = `probe-${by}`;
      this.#send(desk, { id: by, ...wish(id, by) }, (isDone) => {
        if (!isDone) id = undefined;
        done((isSent = isDone));
      });
    };
    return (agent: string, shows: (state: DeskState, id: string) => boolean): Attempt =>
      inTurn(send, (done) =>
        this.#client.ask({ type: 'state', agent, ttlMs }, (read) =>
          done(read.ok && shows(readDesk((read.result as Results['state']).state), id ?? '')),
        ),
      );
  }

  // ---- end of the run ----

  /** Publishes a last message when no client changes topics any more and every node knows the topics. */
  #publishAtLast(withinMs: number): void {
    // A repeated request can still take effect until its time is over.
    this.#world.runFor(Math.max(0, this.#topicsSetMs + requestTimeoutMs - this.#world.nowMs));
    const random = this.#random.fork('at last');
    const chosen: string[] = [];
    for (const one of this.#subscribers)
      this.#setTopics(random, one, (isExtra) => isExtra && chosen.push(...this.#agentsOf(one)));
    const isSettled = (): boolean => this.#openCount === 0;
    this.#world.runUntil(isSettled, withinMs, 'the last topics', name);
    this.#world.runFor(readWithinMs);
    this.#extra = chosen;
    const [agent = ''] = this.#desks;
    const send = this.#messages.send(lastId, 'desk-task-last', agent, { topic: 'extra' });
    const payload = encoder.encode(JSON.stringify({ id: 'desk-task-last', send }));
    this.#openCount += 1;
    this.#client.ask({ type: 'task', agent, task: 'desk-task-last', payload, ttlMs }, () => (this.#openCount -= 1));
    this.#world.runUntil(isSettled, withinMs, 'an answer of the desk that publishes', name);
  }

  /** Reads the states until all messages have arrived and every repeating timer has fired once more. */
  judge(withinMs: number): void {
    this.#publishAtLast(withinMs);
    const endMs = this.#world.nowMs + withinMs;
    let rounds = 0;
    let read = 0;
    const isOver = (): boolean => rounds > 1 && (this.#messages.missing() === undefined || this.#world.nowMs >= endMs);
    const readAll = (): void => {
      if (isOver()) return;
      read = 0;
      for (const agent of this.agents) {
        this.#retryListed(agent);
        this.#client.ask({ type: 'state', agent, ttlMs }, (outcome) => {
          if (!outcome.ok) throw new Violation(name, `the state of ${agent} cannot be read: ${outcome.error.message}`);
          this.#messages.learn(agent, readDesk((outcome.result as Results['state']).state));
          read += 1;
          if (read < this.agents.length) return;
          rounds += 1;
          if (rounds === 1) this.#messages.beginToWatch();
          this.#world.timeline.after(300, readAll);
        });
      }
    };
    readAll();
    this.#world.runUntil(isOver, withinMs + requestTimeoutMs, 'the arrival of what desks sent', name);
    const missing = this.#messages.missing();
    if (missing !== undefined) throw this.#world.failure(missing, new Violation(name, missing));
    try {
      this.#messages.check();
    } catch (error) {
      throw this.#world.failure(String(error), error);
    }
  }
}

const namesOf = (type: string, count: number): string[] =>
  count === 1 ? [type] : Array.from({ length: count }, (_, i) => `${type}-${i + 1}`);
