import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { noBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Demand, demandOf, type Majority, requestsTo } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';
import { mailerName as agent, type MailerMessage, type MailerState, mailer, readMailer } from './agents.ts';

export const messageLimits = ['mailboxBytesMax', 'awaitedMax'] as const;

export interface MessageFillerSettings {
  limit: (typeof messageLimits)[number];
  holders: number;
}

const name = 'eventually-room';
/** Upper bound of the size of a message in a mailbox, and of a timer without its padding. */
const entryBytesMax = 400;
const everyMsMax = 1_000;
const lookMs = 250;

/**
 * A client whose agent exceeds a limit that only messages reach. `mailboxBytesMax`: the messages set large timers, and
 * just those fail whose timer does not fit. `awaitedMax`: one message too many is dead-lettered, and after their retries
 * just the newest ones get their late answers.
 */
export class MessageFiller implements Participant {
  readonly #world: World;
  readonly #settings: MessageFillerSettings;
  readonly #random: Random;
  readonly #client: RetryingClient;
  readonly #bytesMax: number;
  readonly #awaitedMax: number;
  /** The messages that may have fitted in one of their runs, and those that may not have. */
  readonly #fitting = new Set<number>();
  readonly #excessive = new Set<number>();
  /** The task ids of the messages at which the agent has crashed on purpose. */
  readonly #poisoned = new Set<string>();
  /** The epochs in which the agent was started. */
  readonly #epochs = new Set<number>();
  #isDropReported = false;
  #crashes: boolean;
  #count = 0;
  #isDeployed = false;
  /** Number of messages that wait for the outcome of their client's task. */
  #openCount = 0;
  #isLost: (agent: string) => boolean = () => false;
  readonly agents = [agent];
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, settings: MessageFillerSettings, quotas: Quotas) {
    this.#world = world;
    this.#settings = settings;
    this.#bytesMax = quotas.mailboxBytesMax ?? limits.mailboxBytesMax;
    this.#awaitedMax = quotas.awaitedMax ?? limits.awaitedMax;
    this.#crashes = settings.limit === 'awaitedMax';
    this.#random = world.random.fork('message filler');
    const askedAgain = new Set([...retried, 'agentUnplaceable'] as const);
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    world.install(
      agent,
      mailer((message, after, task) => this.#onRun(message, after, task)),
    );
    world.watch({
      did: (_node, effect) => {
        if (effect.type === 'startAgent' && effect.agent === agent) this.#epochs.add(effect.epoch);
      },
      reported: (_node, { kind, details }) => {
        this.#isDropReported ||= kind === 'letterDropped' && details['agent'] === agent;
      },
    });
  }

  #onRun({ id }: MailerMessage, { sent, timers, answers }: MailerState, task: string): void {
    if (this.#crashes) {
      this.#poisoned.add(task);
      throw new Error(`message ${id} breaks it`);
    }
    const paddings = Object.values(timers);
    const bytes = paddings.reduce((sum, padding) => sum + padding, 0);
    const entries = paddings.length + sent.length - answers.length;
    if (bytes <= this.#bytesMax) this.#fitting.add(id);
    if (bytes + entries * entryBytesMax > this.#bytesMax) this.#excessive.add(id);
  }

  begin(untilMs: number): void {
    this.#client.ask(deploymentOf(agent, 1, this.#settings.holders), (outcome) => {
      if (!outcome.ok) throw new Violation(name, `the deployment of ${agent} was refused: ${outcome.error.message}`);
      this.#isDeployed = true;
      if (!this.#crashes) this.#burst(untilMs);
      // Each message takes several crashes, and the pauses between them grow, so there are no more than needed.
      else for (let i = 0; i <= this.#awaitedMax; i++) this.#sendSurely();
    });
  }

  demands(majority: Majority): Demand[] {
    const { task } = requestsTo(this.#world, this.#random, majority);
    // An agent that is made to crash has pauses which no demand should wait for.
    const isOwed = (): boolean => this.#isDeployed && !this.#crashes && majority.canRun(agent);
    return [demandOf(`${agent} answers`, task(agent), isOwed)];
  }

  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    this.#isLost = isLost;
    const isDone = (): boolean => this.#isDeployed && (this.#openCount === 0 || isLost(agent));
    this.#world.runUntil(isDone, withinMs, `that ${agent} has sent its messages`, 'eventually-progress');
  }

  #burst(untilMs: number): void {
    const world = this.#world;
    const random = this.#random;
    if (world.nowMs >= untilMs) return;
    const node = random.pick(world.nodes);
    for (let left = 1 + random.below(4); left > 0; left--) {
      const timer = { bytes: random.below(0.75 * this.#bytesMax), afterMs: random.pick([300, 1_000, 3_000]) };
      world.request(node, this.#sending(timer));
    }
    world.timeline.after(random.between(0, everyMsMax), () => this.#burst(untilMs));
  }

  #sending(timer?: MailerMessage['timer']): Operation {
    const id = ++this.#count;
    return { type: 'task', agent, task: `t${id}`, payload: toBytes(JSON.stringify({ send: { id, timer } })), ttlMs };
  }

  #sendSurely(): void {
    this.#openCount += 1;
    this.#client.askWhile(
      () => !this.#isLost(agent),
      this.#sending(),
      () => (this.#openCount -= 1),
    );
  }

  // ---- in the healthy cluster ----

  judge(withinMs: number): void {
    if (this.#isLost(agent)) return;
    const state = this.#awaitState(withinMs, whatIsUnderWay);
    if (state === undefined) return;
    if (this.#crashes) return this.#judgeLateAnswers(state, withinMs);
    // An empty mailbox must have all its capacity again, and no more.
    for (const bytes of [this.#bytesMax + 1, this.#bytesMax - 3 * entryBytesMax])
      this.#client.awaitOutcome(this.#sending({ bytes, afterMs: 100 }), withinMs, name);
    const last = this.#awaitState(withinMs, whatIsUnderWay);
    for (const answer of last?.answers ?? []) this.#judgeAnswer(answer, last as MailerState);
  }

  #judgeAnswer({ id, code, limit }: MailerState['answers'][number], { done, answers }: MailerState): void {
    const what = `message ${id} of ${agent}`;
    if (answers.filter((answer) => answer.id === id).length > 1) this.#fail(`${what} was answered twice`);
    if (code !== undefined && limit !== this.#bytesMax) this.#fail(`${what} failed with ${code}, and not at the limit`);
    const count = done.filter((other) => other === id).length;
    if (count !== Number(code === undefined))
      this.#fail(`${what} was ${code === undefined ? 'acknowledged' : 'refused'}, and took effect ${count} times`);
    if (code === undefined && !this.#fitting.has(id))
      this.#fail(`${what} was acknowledged, though it exceeds mailboxBytesMax`);
    if (code !== undefined && !this.#excessive.has(id)) this.#fail(`${what} was refused, though its timer had room`);
  }

  #judgeLateAnswers(before: MailerState, withinMs: number): void {
    this.#crashes = false;
    for (const task of this.#deadLetters(withinMs))
      this.#client.awaitOutcome(
        { type: 'task', agent, task, payload: noBytes, ttlMs, retry: 'wish-0' },
        withinMs,
        name,
      );
    const awaited = before.answers.slice(-this.#awaitedMax).map(({ id }) => id);
    const lateIn = ({ answers }: MailerState): number[] => answers.slice(before.answers.length).map(({ id }) => id);
    const whatIsMissing = (state: MailerState): string | undefined => {
      const id = awaited.find((each) => !lateIn(state).includes(each));
      if (id !== undefined) return `the late answer to message ${id} never came`;
      // Only the instance that has evicted an entry can tell its late answer from a repeated one.
      const isOwed = before.answers.length > awaited.length && this.#epochs.size === 1;
      const isSilent = isOwed && !this.#isDropReported && lateIn(state).length === awaited.length;
      return isSilent ? 'a late answer was dropped without a report' : undefined;
    };
    const state = this.#awaitState(withinMs, whatIsMissing);
    if (state === undefined) return;
    if (lateIn(state).length > awaited.length)
      this.#fail(`${agent} took the late answers ${lateIn(state)}, and may await only ${awaited}`);
    if (String(state.done.toSorted()) !== String(state.sent.toSorted()))
      this.#fail(`${agent} sent the messages ${state.sent}, and ${state.done} took effect`);
  }

  /**
   * Returns the state once nothing is missing in it. Undefined if the faults have dead-lettered one of the agent's timers,
   * messages or answers: its state then no longer tells what its mailbox holds.
   */
  #awaitState(withinMs: number, whatIsMissing: (state: MailerState) => string | undefined): MailerState | undefined {
    const world = this.#world;
    for (const endMs = world.nowMs + withinMs; ; world.runFor(lookMs)) {
      const state = readMailer(this.#read({ type: 'state', agent, ttlMs }, withinMs).state);
      if (this.#deadLetters(withinMs).some((task) => !this.#poisoned.has(task))) return undefined;
      const missing = whatIsMissing(state);
      if (missing === undefined) return state;
      if (world.nowMs >= endMs) this.#fail(`${agent}: ${missing}`);
    }
  }

  /** Leaves out the tasks of clients. */
  #deadLetters(withinMs: number): string[] {
    const { setAside } = this.#read({ type: 'tasks', agent, ttlMs }, withinMs);
    return setAside.map(({ task }) => task).filter((task) => task.startsWith('~'));
  }

  #read<O extends Operation>(operation: O, withinMs: number): Results[O['type']] {
    const outcome = this.#client.awaitOutcome(operation, withinMs, name);
    if (!outcome.ok) this.#fail(`the ${operation.type} of ${agent} cannot be read: ${outcome.error.message}`);
    return outcome.result as Results[O['type']];
  }

  #fail(what: string): never {
    throw this.#world.failure(what, new Violation(name, what));
  }
}

function whatIsUnderWay({ sent, timers, answers }: MailerState): string | undefined {
  const unanswered = sent.find((id) => !answers.some((answer) => answer.id === id));
  if (unanswered !== undefined) return `message ${unanswered} was never answered`;
  const [waiting] = Object.keys(timers);
  return waiting && `the timer of message ${waiting} never fired`;
}
