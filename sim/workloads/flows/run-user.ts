import { commandTaskId } from '../../../node/agents/model/task.ts';
import type { Answers, Command, CommandResult, Query } from '../../../node/features/flows/model/requests.ts';
import type { ApprovalView, RunDetail } from '../../../node/features/flows/model/views.ts';
import type { Operation, Results } from '../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { type RetryingClient, ttlMs } from '../../world/clients.ts';
import type { World } from '../../world/world.ts';
import { eventValueOf, type Fact } from './facts.ts';
import {
  brokenName,
  type ChatAction,
  callTokensMax,
  cancelledByUser,
  messageOf,
  type Script,
  undoneName,
} from './script.ts';
import { actionsIn } from './scripts.ts';
import type { Services } from './services.ts';
import type { FlowSettings } from './settings.ts';

/** The operations of `FlowService`, with callbacks: its promises would not go on before virtual time does. */
export class FlowRequests {
  readonly #client: RetryingClient;
  readonly #unique: () => string;

  constructor(client: RetryingClient, unique: () => string) {
    this.#client = client;
    this.#unique = unique;
  }

  command(agent: string, command: Command, done: (result: CommandResult) => void = () => {}): void {
    const payload = toBytes(JSON.stringify(command));
    this.ask({ type: 'task', agent, task: commandTaskId(this.#unique()), payload, ttlMs }, (result) =>
      done(JSON.parse(fromBytes((result as Results['task']).value)) as CommandResult),
    );
  }

  query<Q extends Query>(agent: string, query: Q, done: (answer: Answers[Q['kind']]) => void): void {
    this.ask({ type: 'query', agent, question: JSON.stringify(query), ttlMs }, (result) =>
      done(JSON.parse(fromBytes(result as Results['query'])) as Answers[Q['kind']]),
    );
  }

  /** No refusal is expected but those after which a client asks again. */
  ask(operation: Operation, done: (result: unknown) => void): void {
    this.#client.ask(operation, (outcome) => {
      if (!outcome.ok) throw new Violation('flows', `a ${operation.type} was refused: ${outcome.error.message}`);
      done(outcome.result);
    });
  }
}

export interface UserParts {
  world: World;
  settings: FlowSettings;
  random: Random;
  requests: FlowRequests;
  services: Services;
  note(fact: Fact): void;
}

const indexes = 'anytime-right-indexes';
const waitMs = 2_000;
const rereadChance = 0.15;
const giveUpChance = 0.6;
const aimedCancelsMax = 2;
/** An attempt that began before its cause was fixed may end the run once more. */
const sameFailuresMax = 3;
/** A retry helps if other runs had filled the agent, and never if the run is too large by itself. */
const limitRetriesMax = 2;

/**
 * A user with one run: starts it, follows it, sends its events, and retries it until it has succeeded or met a limit. An
 * endless run is cancelled, and in the end left so.
 */
export class RunUser {
  readonly script: Script;
  /** The last failure, for the report about a run that does not end. */
  lastError = 'none';
  readonly #parts: UserParts;
  readonly #agent: string;
  readonly #done: () => void;
  /** By broken step, the positions at which it has ended the run. */
  readonly #failures = new Map<string, Set<number>>();
  #position = 0;
  #aimedCancels = 0;
  #limitFailures = 0;
  #undoneFailures = 0;
  /** Whether a cancellation may have left a called run in the middle of its clean-up. */
  #isCleanupCut = false;
  #isOver = false;
  #isLabelled = false;

  constructor(parts: UserParts, agent: string, script: Script, done: () => void) {
    this.script = script;
    this.#parts = parts;
    this.#agent = agent;
    this.#done = done;
  }

  /** `holdsEvents`: the events wait for `sendEvents`. */
  start(holdsEvents = false): void {
    const { requests, random, settings } = this.#parts;
    const { id: run, flow } = this.script;
    this.#isLabelled = this.#draws(settings.labelChance);
    const input = JSON.stringify({ ...this.script, ...(this.#isLabelled && { setsLabels: true }) });
    const labelled = this.#isLabelled && { labels: { order: run, stage: 'new' } };
    const start = { kind: 'start', run, flow, input, by: 'user', ...labelled } as const;
    requests.command(this.#agent, start, (result) => {
      if (!result.ok) throw new Violation('flows', `${run} was not started: ${result.error.message}`);
      this.#read(0, (isOver) => this.#follow(isOver));
      if (holdsEvents) return;
      this.sendEvents();
      if (this.script.isEndless || random.chance(settings.cancelChance)) this.#cancelSoon();
    });
  }

  /** Takes up a run that a restore has brought back. `isRetried`: it was retried before the backup. */
  resume(isRetried: boolean): void {
    this.#isCleanupCut = isRetried;
    this.#follow(false);
    this.sendEvents();
    if (this.script.isEndless) this.#cancelSoon();
  }

  /** A step of the run, or of one that it called, has a result or a piece, which a cancellation may now overtake. */
  onProduced(step: string): void {
    const { random, settings } = this.#parts;
    const isCalled = !actionsIn(this.script.actions).some(({ id }) => id === step);
    if (!isCalled || this.#aimedCancels >= aimedCancelsMax || !random.chance(settings.cancelChance / 2)) return;
    this.#aimedCancels += 1;
    // Only a kill ends the run before the notes of its calls have arrived.
    this.#cancel((settings.killChance ?? 0) > 0);
  }

  #cancelSoon(): void {
    const { world, random, settings } = this.#parts;
    const { killChance = 0 } = settings;
    const atMs = random.between(0, 1_000);
    const kills = killChance > 0 && random.chance(killChance);
    if (kills) world.timeline.after(atMs + random.pick([0, 20, 200]), () => this.#cancel(true));
    world.timeline.after(atMs, () => this.#cancel());
  }

  #cancel(kills = false): void {
    if (this.#isOver) return;
    this.#isCleanupCut ||= kills;
    const { requests, note } = this.#parts;
    const run = this.script.id;
    note({ type: 'cancelSent', run });
    requests.command(this.#agent, { kind: 'cancel', run, by: 'user', kills }, (result) =>
      note({ type: 'cancelAnswered', run, result }),
    );
  }

  sendEvents(): void {
    const { world, random } = this.#parts;
    for (const action of actionsIn(this.script.actions)) {
      if (action.kind === 'chat') this.#chat(action, 0);
      if (action.kind === 'event')
        world.timeline.after(random.pick([0, 300, 1_500]), () => this.#signal(action.id, action.name));
    }
  }

  /** Sends each message when the one before has been accepted. */
  #chat(chat: ChatAction, index: number): void {
    const { world, random, requests } = this.#parts;
    if (this.#isOver || index >= chat.count) return;
    const id = messageOf(chat.id, index);
    const signal = { kind: 'signal', run: this.script.id, name: chat.id, id, value: JSON.stringify(id) } as const;
    world.timeline.after(random.between(0, 4 * chat.sleepMs), () =>
      requests.command(this.#agent, signal, ({ ok }) => this.#chat(chat, ok ? index + 1 : index)),
    );
  }

  /** A run that has failed refuses events until it is retried. */
  #signal(id: string, name = id): void {
    if (this.#isOver) return;
    const { world, requests } = this.#parts;
    const signal = { kind: 'signal', run: this.script.id, name, id, value: eventValueOf(id) } as const;
    requests.command(this.#agent, signal, ({ ok }) => ok || world.timeline.after(300, () => this.#signal(id, name)));
  }

  #follow(isOver: boolean): void {
    const { world, random, requests } = this.#parts;
    if (random.chance(rereadChance)) this.#read(random.below(this.#position), () => {});
    if (isOver) requests.query(this.#agent, { kind: 'run', run: this.script.id }, (detail) => this.#onEnd(detail));
    else world.timeline.after(random.pick([0, 50, 300]), () => this.#read(this.#position, (is) => this.#follow(is)));
  }

  #read(after: number, done: (isOver: boolean) => void): void {
    const { requests, note } = this.#parts;
    const [agent, run, known] = [this.#agent, this.script.id, this.#position];
    requests.query(agent, { kind: 'events', run, after, waitMs }, (page) => {
      if (page === null) return done(true);
      note({ type: 'read', agent, run, after, known, page });
      this.#position = Math.max(this.#position, after + page.events.length);
      done(page.isOver);
    });
  }

  #onEnd(detail: RunDetail | null): void {
    const { note } = this.#parts;
    if (detail?.endedMs !== undefined) note({ type: 'ended', detail });
    if (detail === null) note({ type: 'forgotten', agent: this.#agent, run: this.script.id });
    else if (detail.status === 'succeeded') note({ type: 'succeeded', detail });
    else if (detail.endedMs === undefined) return this.#follow(false);
    else if (this.#isWorthRetrying(detail) && !this.#givesUp()) return this.#retry(detail);
    if (detail !== null && this.#isLabelled) this.#search(detail, () => this.#mayDelete(detail));
    else if (detail !== null) this.#mayDelete(detail);
    this.#finish();
  }

  /** Draws nothing for a plan without the setting, so that stored plans replay as they were found. */
  #draws(chance = 0): boolean {
    return chance > 0 && this.#parts.random.chance(chance);
  }

  /** Checks `anytime-right-indexes`: a run that has ended is found by its last labels for as long as it exists. */
  #search({ id: run, status, labels = {} }: RunDetail, done: () => void): void {
    const { requests } = this.#parts;
    if (labels['order'] !== run || (status === 'succeeded' && labels['stage'] !== 'done'))
      throw new Violation(indexes, `${run} has the status ${status} and the labels ${JSON.stringify(labels)}`);
    requests.query(this.#agent, { kind: 'runs', filter: { labels }, limit: 2 }, ({ runs }) => {
      if (runs.some(({ id }) => id !== run)) throw new Violation(indexes, `the labels of ${run} find another run`);
      if (runs.length > 0) return done();
      requests.query(this.#agent, { kind: 'summary', run }, (summary) => {
        if (summary !== null) throw new Violation(indexes, `${run} exists, and its labels do not find it`);
      });
    });
  }

  /** Checks `anytime-right-indexes`: a deleted run is in no list. */
  #mayDelete({ id: run, startedMs }: RunDetail): void {
    const { requests, settings, note } = this.#parts;
    if (!this.#draws(settings.deleteRunChance)) return;
    requests.command(this.#agent, { kind: 'delete', run, startedMs }, (result) => {
      // The run may have expired.
      if (!result.ok && result.error.code !== 'runUnknown')
        throw new Violation('flows', `${run} was not deleted: ${result.error.message}`);
      if (result.ok) note({ type: 'deleted', run });
      const filter = this.#isLabelled ? { labels: { order: run } } : { idPrefix: run };
      requests.query(this.#agent, { kind: 'runs', filter, limit: 1 }, ({ runs }) => {
        if (runs[0]?.id === run) throw new Violation(indexes, `${run} was deleted, and is still listed`);
      });
    });
  }

  #givesUp(): boolean {
    return this.script.isEndless === true && this.#parts.random.chance(giveUpChance);
  }

  #finish(): void {
    this.#isOver = true;
    this.#done();
  }

  /** Throws if nothing in the simulation explains the failure. */
  #isWorthRetrying({ id, status, error, usage, budget, cancelReason }: RunDetail): boolean {
    const { name = '', message } = error ?? {};
    this.lastError = `${name}: ${message}`;
    // `ExplainedEnds` judges cancellations and crashes.
    this.#isCleanupCut ||= status === 'cancelled' ? message !== cancelledByUser : cancelReason !== undefined;
    if (status === 'cancelled' || [brokenName, 'Crashed'].includes(name)) return true;
    // A clock may jump by more than the time for a clean-up.
    if (name === 'CleanupTimeout' && cancelReason !== undefined) return true;
    // A called run whose clean-up had begun finishes it after a retry, and its call fails for good.
    if (name === 'Cancelled' && this.#isCleanupCut) return false;
    if (name === 'BudgetExceeded' && usage.tokens + callTokensMax > (budget?.tokens ?? Infinity)) return true;
    // One retry shows that the step which was undone is not repeated.
    if (name === undoneName) return ++this.#undoneFailures === 1;
    if (name === 'LimitExceeded' && this.#parts.settings.limits !== undefined)
      return ++this.#limitFailures <= limitRetriesMax;
    throw new Violation('eventually-right-result', `${id} has failed with ${this.lastError}`);
  }

  /** A run that no retry fixes would otherwise pass as soon as its agent forgets it. */
  #fix(step: string, position: number): void {
    const positions = (this.#failures.get(step) ?? new Set<number>()).add(position);
    this.#failures.set(step, positions);
    if (positions.size > sameFailuresMax)
      throw new Violation('eventually-right-result', `no retry of ${this.script.id} repeats ${step}, which is mended`);
    this.#parts.services.fixed.add(step);
  }

  #retry({ id: run, error, endedMs = 0, position }: RunDetail): void {
    const { world, random, requests, note } = this.#parts;
    if (error?.name === brokenName) this.#fix(error.message, position);
    note(
      error?.name === 'BudgetExceeded' ? { type: 'raised', run, occasion: `${position}` } : { type: 'resumed', run },
    );
    const retry = { kind: 'retry', run, endedMs } as const;
    world.timeline.after(random.pick([0, 50, 600]), () => {
      // An impatient operator asks twice.
      if (random.chance(0.2)) requests.command(this.#agent, retry);
      requests.command(this.#agent, retry, (result) => {
        if (!result.ok && result.error.message.includes('it has cleaned up')) return this.#finish();
        this.#follow(false);
        if (this.script.isEndless) this.#cancelSoon();
      });
    });
  }
}

const lookEveryMs = 400;

/** The persons who answer the approvals of one agent. Two of them answer each question, at about the same time. */
export class Approvers {
  readonly #parts: UserParts;
  readonly #agent: string;
  /** The approvals with an answer under way. */
  readonly #answering = new Set<string>();
  #isStopped = false;

  constructor(parts: UserParts, agent: string) {
    this.#parts = parts;
    this.#agent = agent;
  }

  look(): void {
    if (this.#isStopped) return;
    const { world, requests } = this.#parts;
    requests.query(this.#agent, { kind: 'approvals', limit: 100 }, (approvals) => {
      for (const approval of approvals) if (!this.#answering.has(approval.id)) this.#answer(approval);
      world.timeline.after(lookEveryMs, () => this.look());
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #answer({ id: approval, run, question }: ApprovalView): void {
    const { world, random, requests, services, note } = this.#parts;
    const isForBudget = !question.startsWith('approval-');
    if (isForBudget) note({ type: 'raised', run, occasion: approval });
    this.#answering.add(approval);
    for (const by of ['ada', 'bob']) {
      const answer = { approved: isForBudget || random.chance(0.5), by, comment: services.mark() };
      world.timeline.after(random.pick([0, 2, 200]), () =>
        requests.command(this.#agent, { kind: 'answer', approval, ...answer }, (result) => {
          this.#answering.delete(approval);
          const isAccepted = result.ok && result.isNew && !isForBudget;
          if (isAccepted) note({ type: 'answerAccepted', action: question, answer: JSON.stringify(answer) });
        }),
      );
    }
  }
}
