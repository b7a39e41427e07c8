import { siteLimits } from '../../../node/features/sites/limits.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { ErrorBody, ErrorCode } from '../../../node/kernel/model/errors.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { ClientLog, ClientOutput } from '../../invariants/linearizability/linearizable.ts';
import { retried } from '../../world/clients.ts';
import type { CounterState } from '../../world/counter.ts';
import { AcknowledgedTasks } from '../../world/oracle/acknowledged-tasks.ts';
import { ownAgent } from './checkers/sites-checker.ts';
import { Messages, type Outputs } from './messages.ts';
import { envoyAt, roamers } from './operators.ts';
import type { Parting } from './parting.ts';
import type { RemoteSites } from './settings.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

const name = 'anytime-acknowledged-task';

/**
 * Compares the answers to cancellations with those to their tasks, wherever the agent is. A cancelled task is never
 * acknowledged or counted, and an acknowledged one is not unknown. Both hold only while the agent keeps its results.
 */
export class Cancellations {
  readonly #oracle: AcknowledgedTasks;
  readonly #acknowledged = new Set<number>();
  readonly #cancelled = new Set<number>();

  constructor(oracle: AcknowledgedTasks) {
    this.#oracle = oracle;
  }

  acknowledged(agent: string, serial: number): void {
    this.#acknowledged.add(serial);
    this.#expectOneEnd(agent, serial);
  }

  /** Records that a cancellation is sent. Returns the function that judges its outcome. */
  asked(agent: string, serial: number): (outcome: Outcome | undefined) => void {
    const isOver = this.#acknowledged.has(serial);
    return (outcome) => {
      if (isOver && outcome?.ok === false && outcome.error.code === 'taskUnknown')
        throw new Violation(name, `${agent} has acknowledged serial ${serial}, and a later cancellation finds no task`);
      if (outcome?.ok !== true) return;
      this.#cancelled.add(serial);
      this.#oracle.refused(agent, serial);
      this.#expectOneEnd(agent, serial);
    };
  }

  #expectOneEnd(agent: string, serial: number): void {
    if (this.#acknowledged.has(serial) && this.#cancelled.has(serial))
      throw new Violation(name, `${agent} has acknowledged both serial ${serial} and its cancellation`);
  }
}

const ttlMs = 3_000;
/** Time to live of an attempt that may be the only one, ms. It lasts until home has noticed a silent WAN. */
const onlyAttemptTtlMs = 2 * defaultSettings.siteSilentMs;
/** Time beyond a request's time to live after which a client gives up on a silent node, ms. */
const silenceMs = 1_000;
/** Time to live of a large task, which waits for the WAN behind the rest of its burst, ms. */
const largeTtlMs = 20_000;
/** The sizes of the tasks of a burst. All of them together are several times a link's window. */
const bursts = [
  { tasks: 6, payloadBytes: 200_000 },
  { tasks: 16, payloadBytes: 40_000 },
  { tasks: 12, resultBytes: 60_000 },
  { tasks: 10, payloadBytes: 50_000, resultBytes: 50_000 },
];
const clientsPerAgent = 2;
/** Time between a task and its cancellation, ms: about a trip over a WAN, a move, or a short cut. */
const cancelWithinMs = [20, 300, 2_000];
/** A cut WAN may heal, and an owner may relent. */
const askedAgain: ReadonlySet<ErrorCode> = new Set([...retried, 'siteUnreachable', 'siteRefuses'] as const);

/** The reads that an owner refuses together with those of the state. */
const inspections = ['history', 'output', 'mailbox'] as const;

type CallerSettings = Pick<
  RemoteSites,
  | 'messageChance'
  | 'siteNameChance'
  | 'messagePoisonChance'
  | 'cancelChance'
  | 'abandonChance'
  | 'inspectChance'
  | 'keyChance'
>;

/** Draws the messages and timers that the task with this serial makes its agent produce. */
type DrawOutputs = (agent: string, serial: number) => Outputs;

/** Where a client asks, and the name that the agent has there. */
interface Way {
  cluster: Cluster;
  name: string;
  /** The entry node; any when omitted. */
  node?: NodeId;
}

interface SendOptions {
  /** Chooses the way of each attempt; any way when omitted. */
  way?: (attempts: number) => Way;
  draw?: DrawOutputs | undefined;
  /** The client gives up if the answer to its first attempt says that nothing was changed. */
  mayAbandon?: boolean;
  /** The sizes to which the payload and the result are padded. */
  payloadBytes?: number;
  resultBytes?: number;
  fields?: { ttlMs?: number; key?: string; priority?: number };
  /** Is told the total if the first attempt is acknowledged. */
  onFirstAttempt?: (serial: number, total: number) => void;
}

/** Whether a WAN or an owner has refused a request with the words "Nothing was changed". */
const changedNothing = (outcome: Outcome | undefined): boolean =>
  outcome?.ok === false &&
  (outcome.error.code === 'siteUnreachable' || outcome.error.code === 'siteRefuses') &&
  outcome.error.details['mayHaveHappened'] !== true;

/**
 * Clients that send tasks to home's agents and read their states, through home and at the sites themselves. Each task
 * is repeated under its id until it is acknowledged, wherever its agent is by then. Some clients abandon a task
 * instead if the first answer says that nothing was changed.
 */
export class Callers {
  readonly oracle = new AcknowledgedTasks();
  readonly agents: readonly string[];
  /** Undefined if the agents send no messages. */
  readonly #messages: Messages | undefined;
  readonly #all: SitesWorld;
  readonly #parting: Parting;
  readonly #log: ClientLog;
  readonly #random: Random;
  /** Draws whether a client tries to cancel its next task. */
  readonly #cancels: () => boolean;
  /** Draws whether a client abandons its next task after a refusal. */
  readonly #abandons: () => boolean;
  /** Draws whether a user of home inspects an agent at a site. */
  readonly #inspects: () => boolean;
  /** Draws whether a client sends several tasks with a key. */
  readonly #usesKey: () => boolean;
  readonly #cancellations: Cancellations;
  /** The agent of each task that has no answer yet, by its serial number. */
  readonly #unanswered = new Map<number, string>();
  #serial = 0;
  #openCount = 0;
  #largeCount = 0;
  #isStopped = false;

  constructor(all: SitesWorld, parting: Parting, log: ClientLog, settings: CallerSettings = {}) {
    const { messageChance: chance, siteNameChance = 0, messagePoisonChance: poisonChance = 0 } = settings;
    const { cancelChance = 0, abandonChance = 0, inspectChance = 0, keyChance = 0 } = settings;
    this.#parting = parting;
    this.#all = all;
    this.#log = log;
    this.#random = all.home.world.random.fork('callers');
    const cancellations = this.#random.fork('cancellations');
    this.#cancels = () => !this.#isStopped && cancellations.chance(cancelChance);
    const abandonments = this.#random.fork('abandonments');
    this.#abandons = () => abandonments.chance(abandonChance);
    const inspectors = this.#random.fork('inspections');
    this.#inspects = () => inspectors.chance(inspectChance);
    const keys = this.#random.fork('keys');
    this.#usesKey = () => keys.chance(keyChance);
    this.#cancellations = new Cancellations(this.oracle);
    this.agents = [...roamers, ...all.sites.map(({ cluster }) => envoyAt(cluster.name))];
    const { agents, oracle } = this;
    this.#messages =
      chance === undefined
        ? undefined
        : new Messages({ all, parting, agents, oracle, log, chance, siteNameChance, poisonChance });
  }

  get isIdle(): boolean {
    return this.#openCount === 0 && this.#unanswered.size === 0;
  }

  /** Whether a task of a burst has no answer yet. */
  get isBursting(): boolean {
    return this.#largeCount > 0;
  }

  get #nowMs(): number {
    return this.#all.home.world.nowMs;
  }

  /** Whether every task is answered, except those that an unreachable agent blocks. */
  areAnswered(isUnreachable: (agent: string) => boolean): boolean {
    return this.#unanswered.values().every(isUnreachable);
  }

  /** `everyMs`: mean time between an answer and the next request of a client. */
  begin(everyMs: number): void {
    for (const agent of this.agents) {
      for (let i = 1; i <= clientsPerAgent; i++) {
        const client = `client-${i}`;
        const next = (): void =>
          this.#after(2 * everyMs, () => {
            if (this.#isStopped) return;
            if (this.#random.chance(0.02)) this.#trespass();
            if (this.#inspects()) this.#inspect();
            if (this.#random.chance(0.2)) this.#read(client, agent, this.#anyWay(agent), next);
            else if (this.#usesKey()) this.#sendWithKey(client, agent, next);
            else this.#send(client, agent, next, { mayAbandon: this.#abandons() });
          });
        next();
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Sends a task to every agent through its owner alone, so that those at sites get it over the WAN. */
  poke(draw?: DrawOutputs): void {
    for (const agent of this.agents) this.#send('poker', agent, () => {}, { way: () => this.#ownersWay(agent), draw });
  }

  /** Sends many large tasks at once. They never go around the WAN, so a window that stays closed shows. */
  burst(agents: readonly string[], random: Random): void {
    const { tasks, ...sizes } = random.pick(bursts);
    for (let i = 0; i < tasks; i++) {
      const agent = random.pick(agents);
      this.#largeCount += 1;
      this.#send('burst', agent, () => (this.#largeCount -= 1), {
        way: () => this.#ownersWay(agent),
        ...sizes,
        fields: { ttlMs: largeTtlMs },
      });
    }
  }

  /** Sends a task to an agent at the site that has it. Returns a function that says whether it is acknowledged. */
  pokeAt(cluster: Cluster, agent: string): () => boolean {
    let isAcknowledged = false;
    this.#send('local', agent, () => (isAcknowledged = true), { way: () => ({ cluster, name: agent }) });
    return () => isAcknowledged;
  }

  /** Every agent sends a last message, and then all messages are judged. The clusters must be healthy and at rest. */
  judgeMessages(withinMs: number): void {
    const messages = this.#messages;
    if (messages === undefined) return;
    this.poke((agent, serial) => messages.drawProbe(agent, serial));
    this.#all.home.world.runUntil(() => this.isIdle, withinMs, 'an answer to every task', 'eventually-progress');
    messages.expectDelivered(withinMs);
  }

  /** Sends one more task to every agent, reads its state at its present owner, and compares that with all answers. */
  judge(): void {
    for (const agent of this.agents) {
      this.#openCount += 1;
      const read = (): void =>
        this.#read('judge', agent, this.#ownersWay(agent), (state) => {
          if (state === undefined) return this.#after(500, read);
          this.oracle.judge(agent, state);
          this.#openCount -= 1;
        });
      this.#send('judge', agent, read, { draw: () => ({}) });
    }
  }

  #after(msMax: number, run: () => void): void {
    this.#all.home.world.timeline.after(this.#random.between(0, msMax), run);
  }

  #ownersWay(agent: string): Way {
    return { cluster: this.#parting.ownerOf(agent), name: agent };
  }

  /** The users of a site do not know whether a roamer is there just now. */
  #anyWay(agent: string): Way {
    const { home, sites } = this.#all;
    const own = sites.find(({ cluster }) => envoyAt(cluster.name) === agent);
    if (this.#random.chance(0.25)) return { cluster: (own ?? this.#random.pick(sites)).cluster, name: agent };
    return { cluster: home, name: own && this.#random.chance(0.5) ? `${own.cluster.name}:${agent}` : agent };
  }

  /** Asks once. `done` gets no outcome if the node died or stayed silent. */
  #ask(
    cluster: Cluster,
    operation: Operation & { ttlMs: number },
    done: (outcome: Outcome | undefined) => void,
    node = this.#random.pick(this.#all.nodesOf(cluster)),
  ): void {
    const { world } = cluster;
    let isOver = false;
    const end = (outcome?: Outcome): void => {
      if (isOver) return;
      isOver = true;
      done(outcome);
    };
    world.request(node, operation, ({ outcome }) => end(outcome));
    world.timeline.after(operation.ttlMs + silenceMs, end);
  }

  #send(client: string, agent: string, done: () => void, options: SendOptions): void {
    const { way = (): Way => this.#anyWay(agent), draw, mayAbandon = false, payloadBytes = 0, resultBytes } = options;
    const serial = ++this.#serial;
    const outputs = draw?.(agent, serial) ?? this.#messages?.draw(agent, serial) ?? {};
    const { expected: _, ...derived } = outputs;
    const payload = toBytes(JSON.stringify({ serial, ...derived, resultBytes }).padEnd(payloadBytes));
    const task = { type: 'task', task: `task-${serial}`, payload, ttlMs, ...options.fields } as const;
    this.#unanswered.set(serial, agent);
    this.oracle.asked(agent, serial);
    const id = this.#log.called(agent, client, { type: 'task', serial }, this.#nowMs);
    const isCancelled = this.#cancels();
    const isFinal = (error: ErrorBody): boolean => error.code === 'taskCancelled' && isCancelled;
    const end = (output?: ClientOutput): void => {
      if (output === undefined) this.#log.unknown(id);
      else this.#log.returned(id, output, this.#nowMs);
      this.#unanswered.delete(serial);
      done();
    };
    const attempt = (attempts: number, isDeadLetter: boolean): void => {
      const { cluster, name, node } = way(attempts);
      // A refusal says nothing about an earlier attempt.
      const mayBeOnly = mayAbandon && attempts === 1;
      const extras = {
        ...(mayBeOnly && { ttlMs: onlyAttemptTtlMs }),
        ...(isDeadLetter && { retry: `wish-${attempts}` }),
      };
      const onOutcome = (outcome: Outcome | undefined): void => {
        if ((mayBeOnly && changedNothing(outcome)) || (outcome?.ok === false && isFinal(outcome.error))) {
          this.oracle.refused(agent, serial);
          return end({ type: 'failed' });
        }
        if (outcome?.ok !== true) {
          // Faults ended the instances that ran a dead-lettered task, so an operator's retry can succeed.
          const isNowDeadLetter = outcome?.error.code === 'taskSetAside';
          if (!isNowDeadLetter) this.#expectTemporary(cluster, agent, `${task.task} of ${name}`, outcome);
          return this.#after(500, () => attempt(attempts + 1, isDeadLetter || isNowDeadLetter));
        }
        const { total } = JSON.parse(fromBytes((outcome.result as Results['task']).value)) as { total: number };
        this.oracle.acknowledged(agent, serial, total);
        this.#cancellations.acknowledged(agent, serial);
        this.#messages?.checker.acknowledged({ agent, serial, total, ...outputs });
        if (attempts === 1) options.onFirstAttempt?.(serial, total);
        end({ type: 'task', total });
      };
      this.#ask(cluster, { ...task, agent: name, ...extras }, onOutcome, node);
    };
    attempt(1, false);
    if (isCancelled) this.#after(this.#random.pick(cancelWithinMs), () => this.#cancel(agent, serial));
  }

  /**
   * Gives one node of home several tasks with one key, under any name of their agent. Those that are acknowledged at the
   * first attempt must have taken effect in order, whatever their priorities and sizes, and wherever the agent went.
   */
  #sendWithKey(key: string, agent: string, done: () => void): void {
    const random = this.#random;
    const { home: cluster, sites } = this.#all;
    const node = random.pick(this.#all.nodesOf(cluster));
    const own = sites.find((site) => envoyAt(site.cluster.name) === agent)?.cluster.name;
    const acknowledged: [serial: number, total: number][] = [];
    let left = random.pick([2, 3, 5]);
    const onEnd = (): void => {
      if (--left > 0) return;
      const once = acknowledged.filter(([serial]) => !this.oracle.mayRepeat(agent, serial)).sort(([a], [b]) => a - b);
      const totals = once.map(([, total]) => total);
      if (totals.every((total, at) => total > (totals[at - 1] ?? 0))) return done();
      throw new Violation('anytime-key-in-order', `${agent} did the tasks of ${key} as totals ${totals.join(', ')}`);
    };
    for (let i = left; i > 0; i--) {
      const name = own && random.chance(0.3) ? `${own}:${agent}` : agent;
      this.#send(key, agent, onEnd, {
        way: (attempts) => (attempts === 1 ? { cluster, name, node } : this.#anyWay(agent)),
        fields: { key, priority: random.below(10) },
        // A task of this size waits for the link's window, and smaller ones do not.
        payloadBytes: random.pick([0, 0, 0, siteLimits.smallCallBytesMax]),
        onFirstAttempt: (...answer) => acknowledged.push(answer),
      });
    }
  }

  /** Sends one cancellation, through home or a site. */
  #cancel(agent: string, serial: number): void {
    const { cluster, name } = this.#anyWay(agent);
    if (this.#isStopped) return;
    const judge = this.#cancellations.asked(agent, serial);
    this.#ask(cluster, { type: 'taskCancel', agent: name, task: `task-${serial}`, ttlMs }, judge);
  }

  #read(client: string, agent: string, { cluster, name }: Way, done: (state: CounterState | undefined) => void): void {
    const id = this.#log.called(agent, client, { type: 'read' }, this.#nowMs);
    this.#ask(cluster, { type: 'state', agent: name, ttlMs }, (outcome) => {
      if (outcome?.ok !== true) {
        this.#expectTemporary(cluster, agent, `a read of ${name}`, outcome);
        this.#log.unknown(id);
        return done(undefined);
      }
      const state = JSON.parse(fromBytes((outcome.result as Results['state']).state)) as CounterState;
      this.#log.returned(id, { type: 'read', ...state }, this.#nowMs);
      done(state);
    });
  }

  /** Home knows its agents at every moment of a move. A site knows only those that it has. */
  #expectTemporary(cluster: Cluster, agent: string, what: string, outcome: Outcome | undefined): void {
    if (outcome === undefined || outcome.ok || askedAgain.has(outcome.error.code)) return;
    const { home } = this.#all;
    if (outcome.error.code === 'agentUnknown' && (cluster !== home || this.#parting.ownerOf(agent) !== home)) return;
    throw new Violation('workload', `${cluster.name} refused ${what}: ${outcome.error.message}`);
  }

  /** Home inspects an envoy, or the agent of a site's owner; `anytime-as-allowed` judges what comes of it. */
  #inspect(): void {
    const { name } = this.#random.pick(this.#all.sites).cluster;
    const agent = `${name}:${this.#random.chance(0.9) ? envoyAt(name) : ownAgent}`;
    this.#ask(this.#all.home, { type: this.#random.pick(inspections), agent, ttlMs }, () => {});
  }

  /** Home tries to reach the agent of a site's owner; `anytime-as-allowed` judges what comes of it. */
  #trespass(): void {
    const agent = `${this.#random.pick(this.#all.sites).cluster.name}:${ownAgent}`;
    const task = { type: 'task', task: `trespass-${++this.#serial}`, payload: toBytes('{}') } as const;
    for (const what of [task, { type: 'state' } as const])
      this.#ask(this.#all.home, { ...what, agent, ttlMs }, () => {});
  }
}
