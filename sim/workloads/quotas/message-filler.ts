import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { limits, type Quotas } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../world/clients.ts';
import { type Demand, demandOf, type Majority, requestsTo } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';
import { mailerName as agent, type MailerState, mailer, readMailer } from './agents.ts';

export interface MessageFillerSettings {
  holders: number;
}

const name = 'eventually-room';
const everyMsMax = 1_500;
const burstMs = 40;
const lookMs = 250;

/**
 * A client whose agent fills its outbox, and has more timers than its host keeps in memory. Only the client is slowed for
 * that, and before the code runs: no task fails, and each message, answer and timer takes effect once.
 */
export class MessageFiller implements Participant {
  readonly #world: World;
  readonly #settings: MessageFillerSettings;
  readonly #random: Random;
  readonly #client: RetryingClient;
  readonly #bytesMax: number;
  /** The client's tasks that the code has run, also in steps that were lost. */
  readonly #ran = new Set<number>();
  #count = 0;
  #isDeployed = false;
  #isLost: (agent: string) => boolean = () => false;
  readonly agents = [agent];
  entryNodes: readonly NodeId[] | undefined;

  constructor(world: World, settings: MessageFillerSettings, quotas: Quotas) {
    this.#world = world;
    this.#settings = settings;
    this.#bytesMax = quotas.outboxBytesMax ?? limits.outboxBytesMax;
    this.#random = world.random.fork('message filler');
    const askedAgain = new Set([...retried, 'agentUnplaceable'] as const);
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    world.install(
      agent,
      mailer((id) => this.#ran.add(id)),
    );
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

  #burst(untilMs: number): void {
    const world = this.#world;
    const random = this.#random;
    if (world.nowMs >= untilMs) return;
    const node = random.pick(world.nodes);
    for (let left = 1 + random.below(5); left > 0; left--) {
      const id = ++this.#count;
      const timers = random.chance(0.08) ? 80 : random.below(2);
      const operation = sending(id, random.below(1.25 * this.#bytesMax), timers, random.pick([0, 300, 3_000]));
      world.timeline.after(random.between(0, burstMs), () =>
        world.request(node, operation, ({ outcome }) => outcome && this.#judgeOutcome(id, outcome)),
      );
    }
    world.timeline.after(random.between(0, everyMsMax), () => this.#burst(untilMs));
  }

  #judgeOutcome(id: number, outcome: Outcome): void {
    if (outcome.ok) return;
    const { code, message } = outcome.error;
    if (code === 'taskFailed') throw new Violation(name, `t${id} of ${agent} has failed: ${message}`);
    if (code === 'backlogFull' && this.#ran.has(id))
      throw new Violation(name, `t${id} of ${agent} was refused after its code had run: ${message}`);
  }

  // ---- in the healthy cluster ----

  judge(withinMs: number): void {
    if (this.#isLost(agent)) return;
    const state = this.#awaitRest(withinMs);
    if (state === undefined) return;
    const { sent, done, answers, timers } = state;
    if (String(done) !== String(sent)) this.#fail(`${agent} sent the messages ${sent}, and ${done} took effect`);
    if (answers.length > sent.length || answers.some(({ code }) => code !== undefined))
      this.#fail(`${agent} sent the messages ${sent}, and got the answers ${JSON.stringify(answers)}`);
    const [surplus] = Object.entries(timers).find(([, left]) => left < 0) ?? [];
    if (surplus !== undefined) this.#fail(`a timer of message ${surplus} of ${agent} fired twice`);
    // The client repeats a task that is refused, so this fails if the empty outbox counts as full.
    this.#read(sending(++this.#count, 0, 0, 0), withinMs);
  }

  /** Returns the state once nothing is under way. Undefined if the faults have dead-lettered a timer, a message or an answer. */
  #awaitRest(withinMs: number): MailerState | undefined {
    const world = this.#world;
    for (const endMs = world.nowMs + withinMs; ; world.runFor(lookMs)) {
      const state = readMailer(this.#read({ type: 'state', agent, ttlMs }, withinMs).state);
      const { setAside } = this.#read({ type: 'tasks', agent, ttlMs }, withinMs);
      if (setAside.some(({ task }) => task.startsWith('~'))) return undefined;
      const missing = whatIsUnderWay(state);
      if (missing === undefined) return state;
      if (world.nowMs >= endMs) this.#fail(`${agent}: ${missing}`);
    }
  }

  #read<O extends Operation>(operation: O, withinMs: number): Results[O['type']] {
    const outcome = this.#client.awaitOutcome(operation, withinMs, name);
    if (!outcome.ok) this.#fail(`the request "${operation.type}" to ${agent} has failed: ${outcome.error.message}`);
    return outcome.result as Results[O['type']];
  }

  #fail(what: string): never {
    throw this.#world.failure(what, new Violation(name, what));
  }
}

function sending(id: number, bytes: number, timers: number, afterMs: number): Operation {
  const payload = toBytes(JSON.stringify({ send: { id, bytes, timers, afterMs } }));
  return { type: 'task', agent, task: `t${id}`, payload, ttlMs };
}

function whatIsUnderWay({ sent, timers, answers }: MailerState): string | undefined {
  const unanswered = sent.find((id) => !answers.some((answer) => answer.id === id));
  if (unanswered !== undefined) return `message ${unanswered} was never answered`;
  const [waiting] = Object.entries(timers).find(([, left]) => left > 0) ?? [];
  return waiting && `a timer of message ${waiting} never fired`;
}
