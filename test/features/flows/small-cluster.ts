import { AsyncLocalStorage } from 'node:async_hooks';
import { hash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { DraftRows } from '../../../node/agents/hosting/draft-rows.ts';
import type { NodeAgentStep } from '../../../node/agents/hosting/node-agent.ts';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import type { NodeCodeType } from '../../../node/agents/model/node-code.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { messageId, replyIdOf } from '../../../node/agents/model/task.ts';
import type { Sending } from '../../../node/agents/tasks/agent-outputs.ts';
import { readReport } from '../../../node/features/flows/host/reports.ts';
import { FlowAgent, type FlowAgentInit } from '../../../node/features/flows/hosting/flow-agent.ts';
import type { ExecutorEvents, FlowPorts } from '../../../node/features/flows/hosting/ports.ts';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import { Directory } from '../../../node/features/flows/model/directory.ts';
import type { ToExecutor } from '../../../node/features/flows/model/executor-protocol.ts';
import { type Manifest, sourceOf } from '../../../node/features/flows/model/manifest.ts';
import { costOf, type Usage, type Verdict } from '../../../node/features/flows/model/model-call.ts';
import { content, isInline, type LargeValue } from '../../../node/features/flows/model/value.ts';
import type { RunDetail, RunEvent } from '../../../node/features/flows/model/views.ts';
import { FlowService } from '../../../node/features/flows/service.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../node/kernel/model/errors.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, rowsUnder, writerUnder } from '../../../node/lib/rows/rows.ts';
import { fromBytes, joined, noBytes, toBytes } from '../../../node/lib/text.ts';
import { Executor } from '../../../sdk/flow/executor.ts';
import type { Flow } from '../../../sdk/flow/flow.ts';
import type { Racer } from '../../../sdk/flow/watched-promise.ts';

const racers = new AsyncLocalStorage<Racer>();

interface Hosted {
  id: string;
  type: string;
  created: number;
  retiredAt?: number;
  code: FlowAgent;
  /** What a majority of the replicas has: the rows, and a state that an earlier release has left. */
  rows: Overlay;
  bytes: Uint8Array;
  /** The instance's view of the rows, which it can lose. */
  history: { rows: Overlay; isLost: boolean };
  draft: DraftRows;
  /** Steps that are taken and not durable. Each function makes one so. */
  undurable: (() => void)[];
  steps: number;
  cancelTimer?: () => void;
}

/**
 * Flow agents and executors in one process, on a clock that jumps to the next timer when nothing else can happen. It
 * stands for the node: tasks, durable steps, messages and one timer. The simulator runs flows on the real core.
 */
export class SmallCluster {
  nowMs = Date.UTC(2027, 0, 4, 5);
  readonly agents = new Map<string, Hosted>();
  readonly printed: string[] = [];
  /** The executors that are open. */
  readonly executors = new Set<ExecutorEvents>();
  variablesVersion = '';
  /** Of the types that are deployed from now on. */
  runtime: Manifest['code']['runtime'] = 'node';
  /** While set, no step becomes durable. */
  isDiskStalled = false;
  /** Returns true for a message that is to be given up undelivered, or delivered without its answer. */
  loses: (what: 'message' | 'answer') => boolean = () => false;
  /** Agents without a majority: a message to one is given up after ten minutes. */
  readonly stalled = new Set<string>();
  /** The time that the answer to a message takes. */
  answerDelayMs = 0;
  /** Whether executors pass large values by reference, as `ProcessExecutor` does. */
  hasLargeValues = false;
  /** The node that has no room, and the scheduled runs that were reported to wait for it. */
  fullDisk: string | undefined;
  readonly delayed: string[] = [];
  /** For the agents that start from now on. */
  tracer: FlowPorts['tracer'];
  /** Takes the place of the executors in this process. */
  openExecutor: FlowPorts['openExecutor'] | undefined;
  readonly service = new FlowService({
    ask: (operation) => this.ask(operation),
    blobs: { get: () => Promise.reject(new Error('no blobs')) },
    unique: () => `u${++this.#count}`,
    pause: (ms) => this.pause(ms),
  });
  readonly #options: Pick<FlowAgentInit, 'limits'>;
  readonly #manifests = new Map<string, Manifest>();
  readonly #codes = new Map<string, () => readonly Flow[]>();
  readonly #programs = new WeakMap<ExecutorEvents, Executor>();
  readonly #frozenTypes = new Map<string, NodeCodeType[]>();
  readonly #steps = new AsyncLocalStorage<{ agent: string; header: string }>();
  #timers: { atMs: number; run: () => void }[] = [];
  #count = 0;
  #activity = 0;

  constructor(options: Pick<FlowAgentInit, 'limits'> = {}) {
    this.#options = options;
  }

  /** Deploys or upgrades a type. The first flow is its main one. A function stands for the module, which each executor loads. */
  deploy(type: string, flows: readonly Flow[] | (() => readonly Flow[]), replicas = 1): void {
    const load = typeof flows === 'function' ? flows : () => flows;
    const blob = String(++this.#count).padStart(64, '0');
    this.#codes.set(blob, load);
    const specs = new Executor(load(), undefined as never).specs();
    this.#manifests.set(type, { code: { blob, runtime: this.runtime }, flows: specs });
    for (let number = 1; number <= replicas; number++) {
      const id = `${type}-${number}`;
      if (!this.agents.has(id)) {
        this.agents.set(id, {
          id,
          type,
          created: this.#count,
          rows: new Overlay(),
          bytes: noBytes,
          undurable: [],
          steps: 0,
        } as unknown as Hosted);
      }
      this.crash(id);
    }
  }

  /** Starts the agent again from its durable state. */
  crash(id: string): void {
    const agent = this.agents.get(id) as Hosted;
    agent.code?.stop();
    agent.undurable = [];
    const manifest = this.#manifests.get(agent.type) as Manifest;
    agent.draft?.end();
    agent.history = { rows: agent.rows, isLost: false };
    agent.draft = new DraftRows(agent.history);
    const { type, draft: rows } = agent;
    agent.code = new FlowAgent({ agent: id, type, manifest, rows, ports: this.#portsOf(id), ...this.#options });
    // In parts that end within lines, as a host reads them.
    for (let at = 0; at < agent.bytes.length; at += 997) agent.code.restore(agent.bytes.subarray(at, at + 997));
    agent.code.start();
  }

  /** A copy of the agent's durable rows. */
  backUp(id: string): Overlay {
    const copy = new Overlay();
    for (const { key, value } of this.agents.get(id)?.rows.scan(allKeys) ?? []) copy.put(key, value);
    return copy;
  }

  /** Starts the agent again from a backup, or from the state of an earlier release. */
  restore(id: string, stored: Overlay | Uint8Array): void {
    const isRows = stored instanceof Overlay;
    Object.assign(this.agents.get(id) as Hosted, {
      rows: new Overlay(isRows ? stored : undefined),
      bytes: isRows ? noBytes : stored,
    });
    this.crash(id);
  }

  /** The durable journal of an agent. Writes do not reach the agent. */
  journalOf(id: string): Journal {
    const rows = new Overlay(rowsUnder(this.backUp(id), spaces.own));
    return new Journal({ agent: id, type: this.agents.get(id)?.type ?? '', rows, nowMs: () => this.nowMs });
  }

  /** What a node does every two seconds. */
  ping(): void {
    for (const events of [...this.executors]) {
      const stuck = this.#programs.get(events)?.countStuck() ?? [];
      if (stuck.length > 0) events.worn(stuck);
    }
  }

  /** The host of the agent hears of no further deployment. */
  freezeTypesOf(id: string): void {
    this.#frozenTypes.set(id, this.#types());
  }

  retire(id: string): void {
    (this.agents.get(id) as Hosted).retiredAt = ++this.#count;
  }

  delete(id: string): void {
    this.agents.get(id)?.code.stop();
    this.agents.delete(id);
  }

  /**
   * A step's request to a model, as the gateway handles it. `ask` is called unless an earlier attempt has paid for the
   * answer, or a budget has no capacity. The whole answer costs `usage`, all of which is output.
   */
  async model(
    request: string,
    ask: () => string | Promise<string>,
    usage: Usage = { tokens: 100, usd: 0.01 },
    { outputMax }: { outputMax?: number } = { outputMax: usage.tokens },
  ): Promise<string> {
    const { agent = '', header = '' } = this.#steps.getStore() ?? {};
    const { code } = this.agents.get(agent) ?? {};
    await new Promise<void>((known) => (code ? code.whenStepKnown(header, known) : known()));
    const call = code?.beginModelCall(header, request);
    if (typeof call !== 'object') throw new Error(`the gateway says: ${call}`);
    if (call.kept !== undefined) return call.kept as string;
    const perToken = { tokens: 1, usd: usage.usd / usage.tokens };
    const demand = { input: { ...usage, tokens: 0, usd: 0 }, perToken, outputMin: 1, outputMax };
    const { promise: verdict, resolve } = Promise.withResolvers<Verdict>();
    const release = call.admit(call.isBudgeted ? demand : undefined, resolve);
    try {
      const { refusal, outputMax: cap = Infinity } = await verdict;
      if (refusal !== undefined) throw new Error(`the gateway says: ${refusal}`);
      const answer = await ask();
      if (cap < usage.tokens) {
        call.cut(demand, cap, costOf(demand, cap));
        throw new Error('the gateway says: cut');
      }
      const kept = new Promise((done) => call.keep(answer, usage, done));
      release();
      await kept;
      return answer;
    } catch (error) {
      call.abandon();
      release();
      throw error;
    }
  }

  /** In a step: the header of its requests. */
  header(): string {
    return this.#steps.getStore()?.header ?? '';
  }

  later(afterMs: number, run: () => void): () => void {
    const timer = { atMs: this.nowMs + afterMs, run };
    this.#timers.push(timer);
    return () => void (this.#timers = this.#timers.filter((other) => other !== timer));
  }

  pause = (ms: number): Promise<void> => new Promise((resolve) => this.later(ms, resolve));

  /** Runs until the condition holds. Throws if it does not within that much time of the clock. */
  async until(isDone: () => unknown, withinMs = 400 * 86_400_000): Promise<void> {
    const endMs = this.nowMs + withinMs;
    for (;;) {
      for (let seen = -1; seen !== this.#activity; await nextTurn()) {
        seen = this.#activity;
        await nextTurn();
        if (!this.isDiskStalled)
          for (const { undurable } of this.agents.values()) for (const keep of undurable.splice(0)) keep();
        if (isDone()) return;
      }
      const [next] = this.#timers.sort((a, b) => a.atMs - b.atMs).splice(0, 1);
      if (next === undefined || next.atMs > endMs) throw new Error(`nothing more happens: ${this.printed.join('; ')}`);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
  }

  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void promise.catch(() => {}).finally(() => (isSettled = true));
    await this.until(() => isSettled);
    return promise;
  }

  pass(ms: number): Promise<void> {
    return this.settle(this.pause(ms));
  }

  async start(flow: string, input: unknown = null, id = 'r'): Promise<{ agent: string; run: string }> {
    const { run } = await this.settle(this.service.start(flow, JSON.stringify(input), { id, by: 'test' }));
    return { agent: run.agent, run: run.id };
  }

  detail(address: { agent: string; run: string }): Promise<RunDetail> {
    return this.settle(this.service.detail(address));
  }

  /** The result of a run, or the message of its error. */
  async end(address: { agent: string; run: string }): Promise<unknown> {
    for (let waitMs = 10; waitMs < 1e10; waitMs *= 2) {
      const { endedMs, result, error } = await this.detail(address);
      if (endedMs !== undefined) return error?.message ?? JSON.parse((result as string) || 'null');
      await this.pass(waitMs);
    }
    throw new Error('the run does not end');
  }

  async events(address: { agent: string; run: string }): Promise<RunEvent[]> {
    return (await this.settle(this.service.events(address, 0, 0))).events;
  }

  #soon(run: () => void): void {
    this.#activity += 1;
    setImmediate(() => {
      this.#activity += 1;
      run();
    });
  }

  #types() {
    return [...this.#manifests].map(([type, manifest]) => {
      const agents = [...this.agents.values()].filter((agent) => agent.type === type);
      return {
        type,
        source: sourceOf(manifest),
        agents: agents.map(({ id, created, retiredAt }) => ({
          id,
          created,
          host: `node of ${id}`,
          ...(retiredAt && { retiredAt }),
        })),
      };
    });
  }

  ask(operation: Operation): Promise<Outcome> {
    return new Promise((resolve) => {
      if (operation.type === 'task') return this.#task(operation.agent, operation.task, operation.payload, resolve);
      if (operation.type !== 'query') return resolve({ ok: true, result: this.#types() });
      const agent = this.agents.get(operation.agent);
      if (agent === undefined) return resolve(refusal(agentErrors.agentUnknown(operation)));
      agent.code.query(operation.question, (result) =>
        agent.undurable.push(() => this.#soon(() => resolve({ ok: true, result }))),
      );
    });
  }

  /** A task is sent again until its step is durable. */
  #task(id: string, task: string, payload: Uint8Array, done: (outcome: Outcome<'task'>) => void): void {
    this.#soon(() => {
      const agent = this.agents.get(id);
      if (agent === undefined) return done(refusal(agentErrors.agentUnknown({ agent: id })));
      if (agent.history.isLost) return void this.later(100, () => this.#task(id, task, payload, done));
      const { code } = agent;
      const step = code.run(task, payload);
      const watch = (): void => {
        if (agent.code !== code) this.#task(id, task, payload, done);
        else if (this.agents.has(id)) cancel = this.later(100, watch);
      };
      let cancel = this.later(100, watch);
      agent.undurable.push(() => {
        cancel();
        this.keep(agent, step);
        const value = toBytes(JSON.stringify(step.result));
        const failed = step.refusal && refusal(agentErrors.taskFailed({ agent: id, task, reason: step.refusal }));
        this.#soon(() => done(failed || { ok: true, result: { agent: id, task, value } }));
      });
      code.stepped();
    });
  }

  /** Makes a step durable. */
  keep(agent: Hosted, { change, rows, send = [], timers = [] }: NodeAgentStep): void {
    agent.steps += 1;
    if (rows !== undefined) {
      applyBatch(rows, writerUnder(agent.rows, spaces.own));
      agent.draft.onRecorded();
    }
    if (change !== undefined) {
      const { previousLength, offset, removed, inserted } = change;
      if (previousLength !== agent.bytes.length) throw new Error('the change is of another state');
      agent.bytes = joined([agent.bytes.subarray(0, offset), inserted, agent.bytes.subarray(offset + removed)]);
    }
    for (const [place, sending] of send.entries())
      this.#send(agent.id, messageId(`${agent.id}:${agent.created}`, agent.steps, place, 0), sending);
    for (const timer of timers) {
      agent.cancelTimer?.();
      const fire = (): void => this.#task(agent.id, '~t:due', toBytes('null'), () => {});
      if ('atMs' in timer) agent.cancelTimer = this.later((timer.atMs ?? 0) - this.nowMs, fire);
    }
  }

  #send(from: string, id: string, { to, task, reply }: Sending): void {
    const answer = (body: object): void => {
      const arrive = (): void => this.#task(from, replyIdOf(id), toBytes(JSON.stringify({ reply, ...body })), () => {});
      if (this.answerDelayMs === 0) arrive();
      else this.later(this.answerDelayMs, arrive);
    };
    const givenUp = { ok: false, error: { code: 'deadlineExceeded' } };
    if (this.stalled.has(to as string)) return void this.later(600_000, () => answer(givenUp));
    if (this.loses('message')) return answer(givenUp);
    this.#task(to as string, id, toBytes(JSON.stringify(task)), (outcome) => {
      if (!outcome.ok) answer(outcome);
      else answer(this.loses('answer') ? givenUp : { ok: true, result: JSON.parse(fromBytes(outcome.result.value)) });
    });
  }

  #portsOf(agent: string): FlowPorts {
    return {
      nowMs: () => this.nowMs,
      later: (afterMs, run) => this.later(afterMs, run),
      unique: () => `u${++this.#count}`,
      ask: ({ task, payload }, done) => this.#task(agent, task, payload, done),
      variablesVersion: () => this.variablesVersion,
      types: () => new Directory().read(this.#frozenTypes.get(agent) ?? this.#types()),
      openExecutor: (code, events) =>
        this.openExecutor?.(code, events) ?? this.#openExecutor(agent, this.#codes.get(code.blob)?.() ?? [], events),
      print: (line) => void this.printed.push(line),
      fullDisk: () => this.fullDisk,
      delayed: ({ run }) => void this.delayed.push(run),
      tracer: this.tracer,
    };
  }

  #byReference(report: object): object {
    const holder = ('operation' in report ? report.operation : report) as Record<string, unknown>;
    for (const field of this.hasLargeValues ? ['value', 'input', 'details'] : []) {
      const text = holder[field];
      if (typeof text !== 'string' || isInline(text)) continue;
      const bytes = toBytes(text);
      holder[field] = { hash: hash('sha256', bytes), bytes: bytes.length, [content]: bytes };
    }
    return report;
  }

  #openExecutor(agent: string, flows: readonly Flow[], events: ExecutorEvents) {
    this.executors.add(events);
    const outside = (run: () => void): void => this.#steps.exit(() => this.#soon(run));
    const executor = new Executor(flows, {
      send: (message) =>
        outside(
          () =>
            this.executors.has(events) &&
            events.report(this.#byReference(readReport(JSON.stringify(message)) as object) as never),
        ),
      soon: outside,
      later: (afterMs, run) => this.later(afterMs, run),
      nowMs: () => this.nowMs,
      inStep: (header, work) => this.#steps.run({ agent, header }, work),
      currentStep: () => this.#steps.getStore()?.header,
      racers,
      onThrown() {},
    });
    this.#programs.set(events, executor);
    return {
      send(order: { execution: number }) {
        const texts = Object.entries(order).map(([name, value]: [string, unknown]) => {
          const isLarge = typeof value === 'object' && value !== null && 'hash' in value;
          return [name, isLarge ? fromBytes(events.read(order.execution, value as LargeValue) as Uint8Array) : value];
        });
        outside(() =>
          executor.take(Object.fromEntries(texts) as Exclude<ToExecutor<string>, { type: 'load' | 'ping' }>),
        );
      },
      close: () => void this.executors.delete(events),
    };
  }
}
