import type { CodeRows } from '../../../node/agents/model/code-rows.ts';
import { windDown } from '../../../node/agents/model/node-code.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { nodeCodeTypes } from '../../../node/agents/operations/node-code.ts';
import { FlowAgent } from '../../../node/features/flows/hosting/flow-agent.ts';
import type { ExecutorEvents, FlowPorts } from '../../../node/features/flows/hosting/ports.ts';
import { spaces as journalSpaces } from '../../../node/features/flows/journal/layout.ts';
import type { Envelope, Receipt } from '../../../node/features/flows/journal/links.ts';
import { Directory } from '../../../node/features/flows/model/directory.ts';
import { type Code, type Manifest, manifestIn, sourceOf } from '../../../node/features/flows/model/manifest.ts';
import type { Outcome } from '../../../node/kernel/interface/operation.ts';
import { applyBatch, BatchReader } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, writerUnder } from '../../../node/lib/rows/rows.ts';
import { partsOf } from '../../../node/lib/rows/tuple.ts';
import { fromBytes, noBytes, reasonBytes, toBytes } from '../../../node/lib/text.ts';
import type { Node } from '../../../node/node.ts';
import type { Answer, Program, ProgramContext, ProgramHost, Running } from '../../engine/program.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import { type ExecutorRealm, SimExecutor } from './executor.ts';
import type { Fact, Place } from './facts.ts';
import type { Caller } from './gateway.ts';
import { periodOf, scheduledFlow, scriptedFlows } from './script.ts';
import type { Services } from './services.ts';
import type { FlowSettings } from './settings.ts';

export interface FlowProgramParts {
  world: World;
  settings: Pick<FlowSettings, 'keepMs' | 'cacheBytesMax' | 'limits' | 'inFlightMax' | 'lingerMs'>;
  random: Random;
  realm: ExecutorRealm;
  services: Services;
  unique(): string;
  note(fact: Fact): void;
  onExecutor(executor: SimExecutor, at: Place): void;
}

/** The source of a version of the simulated flows. The reference of its code is the number of the version. */
export function sourceOfVersion(version: number): string {
  const flows = Object.entries(scriptedFlows).map(([name, options]) => ({ name, ...options }));
  const schedule = { cron: `*/${periodOf(version)} * * * * *`, input: '' };
  const code = { blob: String(version).padStart(64, '0'), runtime: 'node' } as const;
  return sourceOf({ code, flows: [...flows, { name: scheduledFlow, schedule }] });
}

/** The production `FlowAgent` as the code of simulated agents. */
export function flowProgram(parts: FlowProgramParts, source = sourceOfVersion(1)): Program {
  return {
    version: (other) => flowProgram(parts, other),
    start: (context, state, _change, host) =>
      new FlowInstance(parts, manifestIn(source) as Manifest, context, host as ProgramHost, state ?? noBytes),
  };
}

/** Does for one instance what the host part of flows does in a live node. */
class FlowInstance implements Running {
  readonly state: Uint8Array;
  readonly endures = true;
  readonly #parts: FlowProgramParts;
  readonly #context: ProgramContext;
  readonly #host: ProgramHost;
  readonly #code: FlowAgent;
  readonly #underWay: Caller['underWay'] = new Map();
  readonly #sent = new Set<string>();
  #windsDownSinceMs: number | undefined;
  /** The flows of the runs in executors, by execution. */
  readonly #executed = new Map<number, string>();
  /** The rows as of the last step, for the checkers. */
  readonly #stored = new Overlay();
  /**
   * Set while the world passes a step to the node in chunks. A live node has the whole step before any answer that shows
   * it, so these answers wait.
   */
  #heldAnswers: (() => void)[] | undefined;
  #epoch: number;
  /** The bytes that steps have written since the last fact `grown`. */
  #addedBytes = 0;

  constructor(
    parts: FlowProgramParts,
    manifest: Manifest,
    context: ProgramContext,
    host: ProgramHost,
    state: Uint8Array,
  ) {
    this.state = state;
    this.#parts = parts;
    this.#context = context;
    this.#host = host;
    this.#epoch = context.epoch;
    const { keepMs, cacheBytesMax, limits, inFlightMax, lingerMs } = parts.settings;
    const rows = context.rows as CodeRows;
    for (const { key, value } of rows.scan(allKeys)) this.#stored.put(spaces.own + key, value.slice());
    this.#code = new FlowAgent({
      agent: context.agent,
      type: context.type,
      manifest,
      rows,
      ports: this.#ports(),
      limits: {
        ...limits,
        ...(keepMs && { keepMsDefault: keepMs }),
        ...(cacheBytesMax !== undefined && { cacheBytesMax }),
        ...(inFlightMax && { inFlightMax }),
      },
      times: { lingerMs, executorIdleMs: 2 * lingerMs },
    });
    this.#code.start(context.isPaused);
  }

  handle(payload: Uint8Array, _cancelled?: boolean, task = ''): Answer {
    const { state } = this;
    this.#heldAnswers = [];
    const { result, rows, refusal, send = [], timers = [] } = this.#code.run(task, payload);
    if (refusal !== undefined) return { ok: false, value: reasonBytes(refusal), state };
    if (rows !== undefined) this.#noteStep(rows);
    if ((result as { receipt?: Receipt } | null)?.receipt === 'gone') {
      const { run, from } = (JSON.parse(fromBytes(payload)) as Envelope)['conclave.notes'];
      this.#deny(run, `the run ${from}`);
    }
    const outputs = send.length + timers.length === 0 ? undefined : toBytes(JSON.stringify({ send, timers }));
    return { ok: true, value: toBytes(JSON.stringify(result)), state, rows, outputs };
  }

  renew(epoch: number): void {
    this.#epoch = epoch;
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    if (question === windDown.question) {
      this.#windsDownSinceMs ??= this.#parts.world.nowMs;
      return this.#code.query(question, answer);
    }
    this.#code.query(question, (bytes) => {
      if (fromBytes(bytes) === 'null') this.#deny((JSON.parse(question) as { run: string }).run, 'a user');
      if (this.#heldAnswers === undefined) answer(bytes);
      else this.#heldAnswers.push(() => answer(bytes));
    });
  }

  stepped(): void {
    for (const answer of this.#heldAnswers ?? []) answer();
    this.#heldAnswers = undefined;
    this.#code.stepped();
  }

  stop(): void {
    const { world } = this.#parts;
    const [{ agent }, { node }] = [this.#context, this.#host];
    const { migration } = (world.host(node).node as Node | undefined)?.state.agents.get(agent) ?? {};
    const woundDownMs = world.nowMs - (this.#windsDownSinceMs ?? world.nowMs);
    if (migration?.epoch !== undefined && migration.epoch > this.#epoch)
      this.#note({ type: 'switched', agent, node, openCalls: this.#sent.size, woundDownMs });
    this.#code.stop();
  }

  /** The world takes an error inside an agent's code for a crash of the agent, so a checker's error is thrown outside. */
  #note(fact: Fact): void {
    try {
      this.#parts.note(fact);
    } catch (error) {
      this.#parts.world.timeline.after(0, () => {
        throw error;
      });
    }
  }

  #noteStep(batch: Uint8Array): void {
    const { agent } = this.#context;
    applyBatch(batch, writerUnder(this.#stored, spaces.own));
    let text = '';
    for (const write = new BatchReader(batch); write.next();) {
      // The value of a deleted range is its end, which is no JSON.
      if (write.key[0] !== journalSpaces.records || write.value[0] !== '{'.charCodeAt(0)) continue;
      text += fromBytes(write.value).replaceAll(/^(?=\{)/gm, `${partsOf(write.key, 1)[0]} `);
    }
    this.#note({ type: 'stored', agent, text });
    // The checkers read all rows, so they get many rows less often.
    this.#addedBytes += batch.length;
    if (this.#addedBytes < Math.max(4_000, this.#stored.writtenBytes / 4)) return;
    this.#addedBytes = 0;
    this.#note({ type: 'grown', agent, rows: this.#stored });
  }

  #deny(run: string, to: string): void {
    this.#note({ type: 'denied', agent: this.#context.agent, run, to, rows: this.#stored });
  }

  #ports(): FlowPorts {
    const { world, unique } = this.#parts;
    const { node, later } = this.#host;
    const directory = new Directory();
    return {
      nowMs: this.#context.wallMs,
      later(afterMs, run) {
        let planned: typeof run | undefined = run;
        later(afterMs, () => planned?.());
        return () => (planned = undefined);
      },
      unique,
      ask(task, done) {
        const process = world.host(node).runner;
        world.request(node, task, ({ outcome }) => {
          if (outcome && world.host(node).runner === process) later(0, () => done(outcome as Outcome<'task'>));
        });
      },
      types() {
        const state = (world.host(node).node as Node | undefined)?.state;
        return directory.read(state === undefined ? [] : nodeCodeTypes(state, 'flows'));
      },
      openExecutor: (code, events) => this.#openExecutor(code, events),
      print() {},
    };
  }

  #openExecutor({ blob }: Code, events: ExecutorEvents): SimExecutor {
    const { world, realm, random, services, onExecutor } = this.#parts;
    const { agent, wallMs } = this.#context;
    const host = this.#host;
    const afterWork: ProgramHost['later'] = (ms, run) => host.later(ms * world.timeline.hardwareFactor, run);
    const caller: Caller = {
      place: () => ({ node: host.node, agent, epoch: this.#epoch, version: Number(blob), wallMs: wallMs() }),
      later: afterWork,
      whenStepKnown: (header, done) => this.#code.whenStepKnown(header, done),
      beginModelCall: (header, request) => this.#code.beginModelCall(header, request),
      underWay: this.#underWay,
      sent: this.#sent,
    };
    const executor = new SimExecutor({
      realm,
      host,
      random,
      events,
      nowMs: wallMs,
      afterWork,
      onOrder: (order) => {
        if (order.type === 'drop') this.#executed.delete(order.execution);
        if (order.type !== 'begin') return;
        // Runs that are being cancelled have places of their own.
        if (order.cancelReason === undefined) this.#executed.set(order.execution, order.flow);
        this.#note({ type: 'executing', at: caller.place(), flows: [...this.#executed.values()] });
      },
      tell: (told) => this.#note({ ...told, at: caller.place() }),
      work: (work, done) => services.work(caller, work, done),
    });
    onExecutor(executor, caller.place());
    return executor;
  }
}
