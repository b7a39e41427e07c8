import type { NodeAgent, NodeAgentStep } from '../../../agents/hosting/node-agent.ts';
import type { CodeRows } from '../../../agents/model/code-rows.ts';
import { windDown } from '../../../agents/model/node-code.ts';
import { agentsIn, isFlush, kindOf, type MessageName, type TaskKind } from '../../../agents/model/task.ts';
import type { TimerSetting } from '../../../agents/tasks/agent-outputs.ts';
import { isId } from '../../../kernel/interface/checks.ts';
import { ConclaveError, errors, toErrorBody } from '../../../kernel/model/errors.ts';
import { cutText, fromBytes, noBytes, toBytes } from '../../../lib/text.ts';
import { EarlierJournal } from '../../../migrations/journal.ts';
import { recoverBudget } from '../journal/budget.ts';
import { executeCommand } from '../journal/commands.ts';
import { Journal, type JournalInit } from '../journal/journal.ts';
import { codeOf, fireDue, reviewBudget } from '../journal/lifecycle.ts';
import {
  disownNotes,
  type Envelope,
  isEnvelope,
  onReply,
  type Reply,
  receive,
  takeMessages,
} from '../journal/links.ts';
import { type Operation, peerOf, type Run } from '../journal/run.ts';
import { readValue } from '../journal/run-values.ts';
import { Schedules } from '../journal/schedules.ts';
import { Views } from '../journal/views.ts';
import { newestOf, takesRuns } from '../model/directory.ts';
import { flowLimits } from '../model/limits.ts';
import type { Manifest } from '../model/manifest.ts';
import type { ModelCall } from '../model/model-call.ts';
import {
  type Answers,
  approvalIdOf,
  type Command,
  type CommandResult,
  decodeCommand,
  type Query,
  type ValueQuery,
  withoutContent,
} from '../model/requests.ts';
import { inputOf, whyRounded } from '../model/value.ts';
import { Callees } from './callees.ts';
import { Executions, type ExecutionTimes, executionTimes } from './executions.ts';
import { Flushes } from './flushes.ts';
import { Followers } from './followers.ts';
import { type Guard, guardedPorts, guardOf } from './guard.ts';
import { LostPeers } from './lost-peers.ts';
import { ModelCalls } from './model-calls.ts';
import type { FlowPorts } from './ports.ts';
import { RunTraces } from './run-traces.ts';

/** By then the host knows the agent itself, or the agent was deleted again. */
const toldKeptMs = 600_000;

/**
 * Keeps an entry node that does not know all agents of the type from starting a run here: one of the others may have a run
 * with that id. The host may lag as well, but an entry node that starts a run at a newer agent asks the older ones first,
 * and tells them what it knows. What a node knows is compared by `newestOf`.
 */
class StartFence {
  readonly #agent: string;
  readonly #type: string;
  readonly #ports: Pick<FlowPorts, 'types' | 'nowMs'>;
  #told = { newest: 0, untilMs: 0 };

  constructor({ agent, type }: { agent: string; type: string }, ports: Pick<FlowPorts, 'types' | 'nowMs'>) {
    this.#agent = agent;
    this.#type = type;
    this.#ports = ports;
  }

  /** An entry node knows of an agent with this index. */
  raise(newest: number): void {
    if (newest >= this.#newestTold()) this.#told = { newest, untilMs: this.#ports.nowMs() + toldKeptMs };
  }

  /** The refusal of a start whose entry node knows the agents up to `known`; undefined if the run may start. */
  check(known: number): { error: ConclaveError; newest: number } | undefined {
    const agents = this.#ports.types().find(({ type }) => type === this.#type)?.agents ?? [];
    const newest = Math.max(newestOf(agents), this.#newestTold());
    if (known >= newest) return undefined;
    const why = 'the node that was asked does not know all agents of the type yet';
    return { error: errors.agentNotReady({ agent: this.#agent, why }), newest };
  }

  #newestTold(): number {
    return this.#ports.nowMs() < this.#told.untilMs ? this.#told.newest : 0;
  }
}

export interface FlowAgentInit extends Omit<JournalInit, 'nowMs' | 'newTrace' | 'onLoaded'> {
  rows: CodeRows;
  /** The version that new runs get. */
  manifest: Manifest;
  ports: FlowPorts;
  times?: ExecutionTimes | undefined;
}

/** A run that nobody asks for leaves memory within twice this time. */
const evictEveryMs = 5_000;

/**
 * A flow agent on its host. Its rows are the journal of its runs, and its tasks are commands of users, notes of other
 * runs, its timer, and its own flushes. None of them waits for users' code, which runs in executors.
 */
export class FlowAgent implements NodeAgent {
  readonly #manifest: Manifest;
  readonly #ports: FlowPorts;
  readonly #guard: Guard;
  readonly #rows: CodeRows;
  readonly #journal: Journal;
  readonly #lostPeers: LostPeers;
  readonly #flushes: Flushes;
  readonly #callees: Callees;
  readonly #executions: Executions;
  readonly #modelCalls: ModelCalls;
  readonly #views: Views;
  readonly #followers: Followers;
  readonly #schedules: Schedules;
  readonly #fence: StartFence;
  readonly #traces: RunTraces | undefined;
  /** The time of the agent's timer; undefined if this instance has not set it, or it has fired. */
  #timerMs: number | undefined;
  /** The ends of runs that this instance or an earlier one has seen, so that each failure is printed once. */
  readonly #seenEnds = new WeakSet<object>();
  /** Set until the state that an earlier release has stored is converted. */
  #earlier: EarlierJournal | undefined;
  #isPaused = false;
  #isStopped = false;
  #cancelEviction: (() => void) | undefined;

  /** Throws `RowsDamaged`, as `start` and `run` may. */
  constructor({ manifest, ports: given, times = executionTimes, ...init }: FlowAgentInit) {
    const guard = guardOf(
      () => this.#isStopped,
      () => this.stop(),
    );
    const ports = guardedPorts(given, guard);
    const isStored = (): boolean => this.#isStored;
    const onLoaded = (run: Run, isCopied: boolean): void => this.#onLoaded(run, isCopied);
    const { tracer } = ports;
    const newTrace = tracer && ((run: string) => tracer.newTrace({ agent: init.agent, run }));
    const journal = new Journal({ ...init, nowMs: ports.nowMs, newTrace, onLoaded });
    const flushes = new Flushes(init.agent, ports);
    const callees = new Callees(journal, ports);
    const settle = (isUrgent: boolean): void => this.#settle(isUrgent);
    this.#manifest = manifest;
    this.#ports = ports;
    this.#guard = guard;
    this.#rows = init.rows;
    this.#journal = journal;
    this.#lostPeers = new LostPeers(journal, ports, () => settle(true));
    this.#flushes = flushes;
    this.#callees = callees;
    this.#fence = new StartFence(init, ports);
    this.#traces = tracer && new RunTraces(init.type, tracer, flushes);
    this.#executions = new Executions({ journal, flushes, callees, ports, times, settle });
    this.#modelCalls = new ModelCalls({
      journal,
      flushes,
      executions: this.#executions,
      ports,
      guard,
      isStored,
      settle: () => settle(true),
    });
    this.#views = new Views(journal, this.#executions);
    this.#followers = new Followers(journal, this.#views, flushes, ports, isStored);
    const agents = () => ports.types().find(({ type }) => type === init.type)?.agents ?? [];
    const isOldest = () => agents().find(takesRuns)?.id === init.agent;
    const isClosed = () => agents().some(({ id, isClosed }) => id === init.agent && isClosed);
    this.#schedules = new Schedules(journal, manifest, { ...ports, isOldest, isClosed });
  }

  restore(bytes: Uint8Array): void {
    (this.#earlier ??= new EarlierJournal()).read(bytes);
  }

  start(isPaused = false): void {
    const journal = this.#journal;
    this.#isPaused = isPaused;
    const interrupted = journal.resume();
    this.#earlier?.attach(journal, (run, isCopied) => {
      this.#onLoaded(run, isCopied);
      if (!isPaused) this.#recover(run);
    });
    // A paused instance takes no step, so what it converts stays in memory.
    if (isPaused) return void this.#earlier?.convert(Number.POSITIVE_INFINITY);
    for (const id of interrupted) this.#recover(journal.runs.get(id) as Run);
    this.#executions.resume();
    this.#review();
    // The first step sets the timer and sends the notes that wait.
    this.#flushes.request();
  }

  run(task: string, payload: Uint8Array): NodeAgentStep {
    const journal = this.#journal;
    const kind = kindOf(task);
    const outcome = isFlush(kind) ? null : this.#handle(task, kind, payload);
    if (outcome instanceof ConclaveError) return { result: null, refusal: outcome.message };
    const change = this.#earlier?.convert();
    if (change !== undefined) this.#earlier = undefined;
    this.#schedules.fire();
    this.#review();
    const send = takeMessages(journal);
    const result = isFlush(kind) ? this.#flushes.onStep(task) : outcome;
    journal.commit();
    return { result, change, rows: this.#rows.take(), send, timers: this.#nextTimer() };
  }

  stepped(): void {
    this.#guard(() => {
      this.#followers.answerReady();
      const { changed, window } = this.#journal;
      if (changed.size > 0 || window.wantsStep || !this.#isStored) this.#flushes.request();
      this.#lostPeers.watch();
      this.#trim();
    });
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    this.#guard(() => {
      if (question === windDown.question) return this.#modelCalls.windDown(() => answer(toBytes('null')));
      const query = JSON.parse(question) as Query | ValueQuery;
      if (query.kind === 'value') return answer(readValue(this.#journal.rows, query.run, query.hash) ?? noBytes);
      if (query.kind === 'summary' && query.newest !== undefined) this.#fence.raise(query.newest);
      this.#followers.ask(query, answer);
      this.#trim();
    });
  }

  /** For metrics, which may show what is not durable yet. */
  counts(): Answers['counts'] & { type: string } {
    return { ...(this.#views.answer({ kind: 'counts' }) as Answers['counts']), type: this.#journal.type };
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#cancelEviction?.();
    this.#lostPeers.stop();
    this.#flushes.stop();
    this.#followers.stop();
    this.#executions.stop('The agent is moved, upgraded or deleted. The step is tried again where the agent goes on.');
    this.#modelCalls.stop();
  }

  // ---- memory ----

  /** Whether steps have taken all that an answer could show. */
  get #isStored(): boolean {
    return this.#isPaused || (this.#journal.runs.isWritten && !this.#rows.hasWrites && this.#earlier === undefined);
  }

  #onLoaded(run: Run, isCopied: boolean): void {
    if (run.end !== undefined) this.#seenEnds.add(run.end);
    this.#traces?.skip(run);
    if (isCopied) disownNotes(this.#journal, run);
  }

  #recover(run: Run): void {
    recoverBudget(this.#journal, run);
    reviewBudget(this.#journal, run);
  }

  /** No caller may have a run that it does not hold. */
  #trim(): void {
    const { runs, changed } = this.#journal;
    if (changed.size === 0 || this.#isPaused) runs.trim();
    if (runs.cachedCount === 0) return;
    this.#cancelEviction ??= this.#ports.later(evictEveryMs, () => {
      this.#cancelEviction = undefined;
      if (changed.size === 0 || this.#isPaused) runs.evictIdle();
      this.#trim();
    });
  }

  // ---- tasks ----

  /** Tasks are told apart by their ids, which no client can choose. */
  #handle(task: string, kind: TaskKind, payload: Uint8Array): unknown {
    const journal = this.#journal;
    if (kind.type === 'command') return this.#executeCommand(decodeCommand(payload));
    if (kind.type === 'timer') {
      this.#timerMs = undefined;
      fireDue(journal);
      return null;
    }
    // The link has sent the notes of a dead-lettered message again.
    if (kind.type === 'lateAnswer') return null;
    const text = fromBytes(payload);
    if (kind.type === 'reply') return this.#onReply(JSON.parse(text) as Reply);
    if (kind.type === 'message') {
      const message: unknown = JSON.parse(text);
      if (isEnvelope(message)) return this.#receive(kind, message);
    }
    const reason = whyRounded(this.#manifest.code.runtime, text);
    if (reason !== undefined) return errors.bodyMalformed({ reason });
    const flow = this.#manifest.flows[0]?.name ?? '';
    const run = isId(task) ? task : codeOf(task);
    const input = inputOf(text, payload);
    const preview = input !== text && { preview: cutText(text, flowLimits.previewLengthMax) };
    const started = executeCommand(journal, this.#manifest, {
      kind: 'start',
      run,
      flow,
      input,
      ...preview,
      by: 'task',
    });
    return started instanceof ConclaveError ? started : { flow, run };
  }

  #executeCommand(command: Command): CommandResult {
    if (command.kind === 'start' && command.newest !== undefined && !this.#journal.runs.has(command.run)) {
      const fenced = this.#fence.check(command.newest);
      if (fenced !== undefined) return { ok: false, error: toErrorBody(fenced.error), newest: fenced.newest };
    }
    const outcome = executeCommand(this.#journal, this.#manifest, command);
    if (outcome instanceof ConclaveError) return { ok: false, error: toErrorBody(outcome) };
    this.#review();
    return { ok: true, run: withoutContent(this.#views.summary(outcome.run)), isNew: outcome.isNew };
  }

  /**
   * Notes name the code of a run, so an ordinary agent that passes a client's JSON on must not send any. A flow agent that
   * this node does not know yet sends them again.
   */
  #receive(name: MessageName, envelope: Envelope): object {
    const [sender = ''] = agentsIn(name.sender).agents;
    if (!this.#ports.types().some(({ agents }) => agents.some(({ id }) => id === sender)))
      return errors.bodyMalformed({ reason: 'only an agent with flows can send "conclave.notes"' });
    return { receipt: receive(this.#journal, sender, envelope), busy: this.#executions.busy };
  }

  #onReply(reply: Reply): null {
    const link = onReply(this.#journal, reply);
    if (link !== undefined && reply.ok) this.#callees.onReport(peerOf(link)?.agent ?? '', reply.result.busy);
    return null;
  }

  /** The agent has one timer, for the earliest of its times. One that fires for nothing does no harm. */
  #nextTimer(): TimerSetting[] {
    const atMs = Math.ceil(Math.min(this.#journal.nextDueMs(), this.#schedules.nextMs));
    if (atMs >= (this.#timerMs ?? Number.POSITIVE_INFINITY)) return [];
    this.#timerMs = atMs;
    return [{ name: 'due', atMs, task: null }];
  }

  // ---- changes ----

  /** Lets executors and followers know of the runs that have changed. That may change further runs. */
  #review(): void {
    const { changed } = this.#journal;
    do {
      for (const run of changed) {
        changed.delete(run);
        this.#modelCalls.review(run);
        this.#executions.review(run);
        this.#followers.onChanged(run.id);
        this.#traces?.review(run);
        this.#printFailure(run);
      }
      this.#executions.beginQueued();
    } while (changed.size > 0);
    for (const { run, operation } of this.#journal.asked.splice(0)) this.#tellApproval(run, operation);
  }

  #tellApproval(run: Run, operation: Operation): void {
    const { asked } = this.#ports;
    if (asked === undefined || operation.closed?.isInterrupted) return;
    const approval = approvalIdOf(run.agent, operation.approval?.code ?? '');
    this.#flushes.whenDurable(() => asked({ approval, flow: run.start.flow, run: run.id }));
  }

  #printFailure(run: Run): void {
    const { end } = run;
    if (end === undefined || this.#seenEnds.has(end)) return;
    this.#seenEnds.add(end);
    const { print } = this.#ports;
    if (end.status === 'failed') print(`The run ${run.id} of ${run.start.flow} has failed: ${end.error?.message}`);
  }

  #settle(isUrgent: boolean): void {
    this.#review();
    if (this.#isStored) return;
    if (isUrgent) this.#flushes.request();
    else this.#flushes.requestSoon();
  }

  // ---- calls of models ----

  /**
   * Calls `done` when `beginModelCall` can judge a request with this header. An executor begins a new step at once, so the
   * step's request may overtake the report of the step, above all while an earlier report waits for its hash.
   */
  whenStepKnown(header: string, done: () => void): void {
    const [number, key = ''] = header.split('/');
    const execution = this.#executions.get(Number(number));
    if (execution === undefined) done();
    else execution.whenOpened(key, done);
  }

  /** See `BeginModelCall`. */
  beginModelCall(header: string, request: string): ModelCall | 'over' {
    const [number, key = '', tries] = header.split('/');
    const execution = this.#executions.get(Number(number));
    const working = execution?.tries.get(key);
    // The code of a failed attempt may continue. Its requests would count as further ones of the present attempt, and be paid again.
    const isPresent = working !== undefined && Number(tries) === working.step.tries;
    return execution && isPresent && !execution.run.isInterrupted
      ? this.#modelCalls.begin(execution.run, working, request)
      : 'over';
  }
}
