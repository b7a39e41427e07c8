import { formatWithOptions } from 'node:util';
import { Script } from 'node:vm';
import { AgentCode, progressPerSMax } from '../../../node/agents/hosting/agent-code.ts';
import { StoreDrafts } from '../../../node/agents/hosting/store-drafts.ts';
import { startTask } from '../../../node/agents/hosting/store-session.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { noRows, type WritableRows } from '../../../node/lib/rows/rows.ts';
import type { Answer, Program, ProgramContext, Running, StoreWait } from '../../engine/program.ts';
import type { Outside } from '../../engine/realm/outside.ts';
import { Realm } from '../../engine/realm/realm.ts';

/** Name of the global to which an agent's bundle assigns its exports. */
export const agentGlobalName = 'conclaveAgent';

export interface AgentModuleSettings {
  /**
   * Limit of real time for one task or one start, ms: protects against endless loops. The limit costs a thread for each
   * task; 0 disables it.
   */
  workMsMax: number;
  /** Receives each line that an agent prints, formatted as by `console.log`. Lines are dropped when omitted. */
  log: (agent: string, line: string) => void;
}

const workMsMax = 5_000;
const reasonLengthMax = 2_000;
const lineLengthMax = 2_000;
/** Limit of lines that one instance may print. */
const linesMax = 1_000;

const waitsForever =
  'it waits for something that never comes: in the simulated world only the agent itself settles its promises, as ' +
  'there are no timers, no network and no files. Let the task bring what it waits for';

/**
 * Runs a user's agent as a program of the simulated world, by the contract of production. `source` is the agent's
 * module, bundled as a script that assigns the exports to the global `conclaveAgent`; `name` appears in stack traces.
 * Every instance has its own realm. A source that does not compile fails at each start, as in production.
 */
export function agentModule(source: string, name: string, settings: Partial<AgentModuleSettings> = {}): Program {
  const compiled = compile(source, name);
  return { start: (context, state) => new ModuleInstance(compiled, context, state, settings) };
}

/** Runs a task without a node, on rows that get its writes. */
export function handleAlone(running: Running, rows: WritableRows, payload: Uint8Array, task: string): Answer {
  const drafts = new StoreDrafts(rows);
  let answer = running.begin?.(payload, false, task) ?? running.handle(payload, false, task);
  while ('call' in answer) answer = answer.resume(drafts.answer(task, answer.call) as Uint8Array);
  drafts.complete(task, answer.rows);
  const batch = drafts.take(task);
  if (answer.ok && batch !== undefined) applyBatch(batch, rows);
  return answer;
}

function compile(source: string, name: string): () => Script {
  try {
    const script = new Script(source, { filename: `${name}.js` });
    return () => script;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

/** One instance of an agent: its realm and its code. */
class ModuleInstance implements Running {
  readonly state: Uint8Array;
  readonly firstRows: Uint8Array | undefined;
  readonly #realm: Realm;
  readonly #code: AgentCode;
  #answer: Answer | undefined;
  /** The call to the store that the code has made since it was last entered. */
  #call: Uint8Array | undefined;
  /** Progress values of the running task. */
  #progress: Uint8Array[] = [];
  #lossReason: string | undefined;

  constructor(
    compiled: () => Script,
    context: ProgramContext,
    from: Uint8Array | undefined,
    settings: Partial<AgentModuleSettings>,
  ) {
    let first: Uint8Array | undefined;
    // Only `init` reads while the code starts, and a new agent has no rows.
    const drafts = new StoreDrafts(noRows);
    this.#realm = new Realm(outsideOf(context, settings.log), settings.workMsMax ?? workMsMax);
    this.#code = new AgentCode(this.#realm.surroundings, {
      started: (state, rows) => {
        drafts.complete(startTask, rows);
        first = state;
      },
      ran: (ok, value, state, outputs, rows) => {
        this.#answer = {
          ok,
          value,
          state,
          outputs,
          ...(rows && { rows }),
          ...(this.#progress.length > 0 && { progress: this.#progress }),
        };
      },
      storeCall: (_task, call) => {
        this.#call = call;
      },
      progress: (value) => {
        // The clock stands still during a task, so the limit per second applies to the whole task.
        if (this.#progress.length < progressPerSMax) this.#progress.push(value);
      },
      failed: (reason) => {
        this.#lossReason ??= reason;
      },
    });
    const { agent, type, epoch } = context;
    const identity = this.#realm.surroundings.parse(JSON.stringify({ agent, type, epoch })) as object;
    const load = (): unknown => this.#realm.load(compiled(), agentGlobalName);
    const broken = this.#realm.do(() => this.#code.start(load, identity, from));
    this.#lossReason ??= broken;
    for (let call = this.#takeCall(); call !== undefined && first === undefined; call = this.#takeCall()) {
      const answer = drafts.answer(startTask, call) as Uint8Array;
      this.#lossReason ??= this.#realm.do(() => this.#code.onStoreAnswer(answer));
    }
    if (this.#lossReason !== undefined || first === undefined)
      throw lost(this.#lossReason ?? `it does not start: ${waitsForever}`);
    this.state = first;
    this.firstRows = drafts.takeStart();
  }

  #takeCall(): Uint8Array | undefined {
    const call = this.#call;
    this.#call = undefined;
    return call;
  }

  renew(epoch: number): void {
    this.#lossReason ??= this.#realm.do(() => this.#code.renew(epoch));
  }

  merge(payload: Uint8Array): Answer {
    this.#progress = [];
    return withoutNode(this.#do(() => this.#code.merge(payload)));
  }

  handle(payload: Uint8Array, cancelled = false, task = ''): Answer {
    return withoutNode(this.begin(payload, cancelled, task));
  }

  begin(payload: Uint8Array, cancelled: boolean, task: string): Answer | StoreWait {
    this.#progress = [];
    return this.#do(() => {
      this.#code.run(payload, task);
      if (cancelled) this.#code.cancel();
    });
  }

  #do(work: () => void): Answer | StoreWait {
    if (this.#lossReason !== undefined) throw lost(this.#lossReason);
    this.#answer = undefined;
    const broken = this.#realm.do(work);
    this.#lossReason ??= broken;
    const call = this.#takeCall();
    // As in production, an error outside a task that was answered is noticed only after the answer.
    if (this.#answer !== undefined) return this.#answer;
    if (call !== undefined && this.#lossReason === undefined)
      return { call, resume: (answer) => this.#do(() => this.#code.onStoreAnswer(answer)) };
    this.#lossReason ??= `it does not answer its task: ${waitsForever}`;
    throw lost(this.#lossReason);
  }
}

function withoutNode(answer: Answer | StoreWait): Answer {
  if ('call' in answer) throw lost('it reads its store, and no node answers');
  return answer;
}

const lost = (reason: string): Error => new Error(reason.slice(0, reasonLengthMax));

function outsideOf(
  { agent, startedMs, wallMs, random }: ProgramContext,
  log: AgentModuleSettings['log'] | undefined,
): Outside {
  let lines = 0;
  return {
    startedMs: startedMs ?? wallMs(),
    wallMs: () => wallMs(),
    random: () => random(),
    print(values) {
      if (log === undefined || lines > linesMax) return;
      lines += 1;
      // Custom inspect functions are disabled: they would run the agent's code.
      const text = formatWithOptions({ customInspect: false }, ...values);
      log(agent, lines > linesMax ? `(it printed more than ${linesMax} lines)` : text.slice(0, lineLengthMax));
    },
    encoder: new TextEncoder(),
    TextDecoder,
    URL,
    URLSearchParams,
    atob,
    btoa,
  };
}
