import type { TraceContext } from '../../kernel/wire/message.ts';
import { whyNotJson } from '../../lib/json.ts';
import { cutText, fromBytes, reasonBytes, toBytes } from '../../lib/text.ts';
import { isRollback, noWayBack, type Versions } from '../model/rollout.ts';
import { codeStore } from './code-store.ts';
import { decodeMerge } from './merge-payload.ts';
import { StoreLink, StoreSession, startTask } from './store-session.ts';

/** The JavaScript realm that an agent's code runs in: that of a thread, or one with built-in prototypes of its own. */
export interface Surroundings {
  /** The prototype of plain objects. */
  plain: object;
  /** `JSON.parse` of the realm, so that parsed objects have the prototypes that the code expects. */
  parse(json: string): unknown;
  /** A copy of bytes that the code may keep. */
  copy(bytes: Uint8Array): Uint8Array;
  isError(value: unknown): value is Error;
  isBytes(value: unknown): value is Uint8Array;
  /**
   * Makes the context of one task: the fields of `fields` and, as non-enumerable properties, `taskId`, `signal`,
   * `progress` and `store`. `progress` throws an `Error` of the realm with the text that `report` returns, if any.
   */
  taskContext(
    fields: object,
    taskId: string,
    report: (value: unknown) => string | undefined,
    store: () => object,
  ): TaskContext;
  /** `Promise.withResolvers` of the realm. */
  withResolvers(): PromiseWithResolvers<unknown>;
  /**
   * Calls one of the two callbacks asynchronously: with the value, or with the outcome of the promise. Neither callback
   * throws.
   */
  settle(value: unknown, fulfilled: (value: unknown) => void, rejected: (error: unknown) => void): void;
}

/** The context of one task, an object of the code's realm, and the function that aborts its signal. */
export interface TaskContext {
  context: object;
  /** `why` replaces the message that the task was cancelled. */
  cancel(why?: string): void;
}

/** Events of the code. After `failed` the state is lost and no event follows. */
interface AgentCodeEvents {
  /** `rows`, here and in `ran`: the writes to the store since the last `storeCall`. */
  started(state: Uint8Array, rows?: Uint8Array): void;
  /** For a refused task, `value` is `{"reason": …}` and `state` is the state before the task. */
  ran(ok: boolean, value: Uint8Array, state: Uint8Array, outputs?: Uint8Array, rows?: Uint8Array): void;
  /** The code reads its store. The host's answer goes to `onStoreAnswer`, after this call has returned. */
  storeCall(task: string, call: Uint8Array): void;
  /** Progress that the running task reports before its result, as JSON. */
  progress(value: Uint8Array): void;
  failed(reason: string): void;
  /** The original error of a refused task, before `ran`: its stack helps to find the place. */
  threw?(error: unknown): void;
}

/** The exports of an agent's module. `node/host/agent-api/agent.ts` declares their public types. */
interface Module {
  init(context: object): unknown;
  handle(state: unknown, task: unknown, context: object): unknown;
  checkpoint?(state: unknown): unknown;
  restore?(bytes: Uint8Array, context: object): unknown;
  merge?(base: unknown, ours: unknown, theirs: unknown, context: object): unknown;
  migrate?(state: unknown, versions: object): unknown;
  rollback?(state: unknown, versions: object): unknown;
}

/**
 * A start from a state that another version of the code wrote. `newer` loads the exports of that version if it is the
 * newer one.
 */
export interface CodeChange extends Versions {
  newer?: (() => unknown) | undefined;
}

const reasonLengthMax = 2_000;
/** The most bytes of one progress value, as JSON. */
export const progressBytesMax = 64 * 1024;
/** The most progress values of a task per second; further ones are dropped. */
export const progressPerSMax = 100;
/** Name and message of the error that is the abort reason of a cancelled task's signal. */
export const cancelled = { name: 'AbortError', message: 'the task was cancelled' } as const;

/** The message of a thrown value. Code may throw anything, not only errors. */
export function reasonOf(error: unknown, isError: Surroundings['isError']): string {
  try {
    const text = isError(error) ? `${error.message || error.name}` : String(error);
    return cutText(text, reasonLengthMax);
  } catch {
    return 'it threw something that cannot be shown as text';
  }
}

function checkedModule(loaded: unknown): Module {
  const module = (loaded as { default?: Partial<Module> } | null | undefined)?.default;
  if (typeof module?.init !== 'function' || typeof module.handle !== 'function') {
    throw new TypeError('it needs a default export with the functions init and handle');
  }
  if ((module.checkpoint === undefined) !== (module.restore === undefined)) {
    throw new TypeError('it needs both checkpoint and restore, or neither');
  }
  if (module.merge !== undefined && typeof module.merge !== 'function') throw new TypeError('its merge is no function');
  return module as Module;
}

/** The store of one task or of the start. Its session begins with its first use, since most tasks have none. */
class LazyStore {
  readonly #open: () => { session: StoreSession; store: object };
  #opened: { session: StoreSession; store: object } | undefined;
  #hasEnded = false;

  constructor(open: () => { session: StoreSession; store: object }) {
    this.#open = open;
  }

  readonly get = (): object => {
    this.#opened ??= this.#open();
    if (this.#hasEnded) this.#opened.session.end();
    return this.#opened.store;
  };

  end(): Uint8Array | undefined {
    this.#hasEnded = true;
    return this.#opened?.session.end();
  }
}

/**
 * One instance of an agent's code with its state. Production and the simulator use the same class. The caller passes
 * one task at a time, and the next one after `ran`.
 */
export class AgentCode {
  readonly #realm: Surroundings;
  readonly #events: AgentCodeEvents;
  #context: object = {};
  #module: Module | undefined;
  #state: unknown;
  /** The running task. */
  #task: TaskContext | undefined;
  readonly #link: StoreLink;
  /** The store of the running task, or of the start. */
  #store: LazyStore;
  /** The running task was asked to stop because it exceeded its time. */
  #isLate = false;
  /** The last checkpoint: a refused task is rolled back to it. */
  #lastCheckpoint: Uint8Array = new Uint8Array();

  constructor(realm: Surroundings, events: AgentCodeEvents) {
    this.#realm = realm;
    this.#events = events;
    this.#link = new StoreLink((task, call) => events.storeCall(task, call));
    this.#store = this.#storeOf(startTask);
  }

  #storeOf(task: string): LazyStore {
    return new LazyStore(() => {
      const session = new StoreSession(this.#link, task);
      const jsonOf = (value: unknown) => this.#jsonOf(value, 'value', 'Store plain objects, or a Uint8Array.');
      return { session, store: codeStore(session, this.#realm, jsonOf) };
    });
  }

  /** A frozen copy of the fields, of the code's realm, with the store of the start as a non-enumerable property. */
  #withStore(fields: object): object {
    const copy = this.#realm.parse(JSON.stringify(fields)) as object;
    return Object.freeze(Object.defineProperty(copy, 'store', { get: this.#store.get }));
  }

  onStoreAnswer(answer: Uint8Array): void {
    this.#link.onAnswer(answer);
  }

  /**
   * Starts from a checkpoint or, without one, by calling `init`. `load` returns the module's exports or a promise of
   * them. `context` describes the agent to its code and belongs to the code's realm. Ends in `started` or `failed`.
   */
  start(load: () => unknown, context: object, state: Uint8Array | undefined, change?: CodeChange): void {
    if (change !== undefined && isRollback(change) && change.newer === undefined) {
      this.#events.failed(`${noWayBack}: version ${change.from} is not kept any more`);
    } else if (state !== undefined && change?.newer !== undefined)
      this.#goBack(change.newer, load, context, state, change);
    else this.#startFrom(load, context, state, change, '');
  }

  /** `prefix` begins the reason of a failure. */
  #startFrom(
    load: () => unknown,
    context: object,
    state: Uint8Array | undefined,
    change: Versions | undefined,
    prefix: string,
  ): void {
    let step = `${prefix}its module cannot be used`;
    const failed = (error: unknown): void => this.#events.failed(`${step}: ${this.#reasonOf(error)}`);
    const loaded = (exports: unknown): void => {
      this.#module = checkedModule(exports);
      this.#context = Object.freeze(context);
      if (state === undefined) {
        step = 'init failed';
        return this.#then(this.#module.init(this.#withStore(this.#context)), begun, failed);
      }
      isMigrated = change !== undefined && this.#module.migrate !== undefined;
      step = `${prefix}its state cannot be ${isMigrated ? 'migrated' : 'restored'}`;
      const first =
        isMigrated && change !== undefined
          ? this.#migrated(this.#module, state, change)
          : this.#restored(this.#module, state);
      this.#then(first, begun, failed);
    };
    let isMigrated = false;
    const begun = (first: unknown): void => {
      step = 'its first checkpoint failed';
      this.#state = first;
      // The restored bytes stay the checkpoint, since the node has these. A new checkpoint could have other bytes for
      // the same state.
      this.#lastCheckpoint = isMigrated || state === undefined ? this.#checkpointOf(first) : state;
      this.#events.started(this.#lastCheckpoint, this.#store.end());
    };
    try {
      this.#then(load(), loaded, failed);
    } catch (error) {
      failed(error);
    }
  }

  /**
   * Goes back to an older version. The newer version's `rollback` converts the state; without `rollback`, the older
   * version gets the state unchanged.
   */
  #goBack(newer: () => unknown, load: () => unknown, context: object, state: Uint8Array, change: Versions): void {
    const failed = (error: unknown): void => this.#events.failed(`${noWayBack}: ${this.#reasonOf(error)}`);
    const both = (newerExports: unknown, exports: unknown): void => {
      const start = (back: Uint8Array): void =>
        this.#startFrom(() => exports, context, back, undefined, `${noWayBack}: `);
      const module = checkedModule(newerExports);
      this.#context = Object.freeze(context);
      const { rollback } = module;
      if (rollback === undefined) {
        if (module.migrate !== undefined && checkedModule(exports).restore === undefined) {
          throw new TypeError(`version ${change.from} has migrate and no rollback`);
        }
        return start(state);
      }
      const restored = (live: unknown): void =>
        this.#then(
          rollback.call(module, live, this.#versions(change)),
          (back) => start(this.#keptByOther(back)),
          failed,
        );
      this.#then(this.#restored(module, state), restored, failed);
    };
    try {
      this.#then(
        newer(),
        (newerExports) => this.#then(load(), (exports) => both(newerExports, exports), failed),
        failed,
      );
    } catch (error) {
      failed(error);
    }
  }

  #versions({ from, to }: Versions): object {
    return this.#withStore({ from, to });
  }

  /** The state in the form of another version: bytes as they are, anything else as JSON. */
  #keptByOther(state: unknown): Uint8Array {
    if (this.#realm.isBytes(state)) return new Uint8Array(state);
    return this.#jsonOf(state, 'what rollback returned', 'Return what the older version keeps.');
  }

  /** Continues in another epoch. The code sees the new epoch from its next task on. */
  renew(epoch: number): void {
    this.#context = Object.freeze(Object.assign(this.#realm.parse('{}') as object, this.#context, { epoch }));
  }

  /**
   * Runs one task, whose payload is JSON. Ends in `ran`, or in `failed` when the state before a refused task cannot be
   * restored. The fields of `trace` become fields of the task's context.
   */
  run(payload: Uint8Array, taskId: string, trace?: TraceContext): void {
    const refused = (error: unknown): void => this.#refuseFor(error);
    const fields = trace === undefined ? this.#context : { ...this.#context, ...trace };
    const taskContext = this.#begin(fields, taskId);
    try {
      const task = this.#realm.parse(fromBytes(payload));
      this.#then(
        this.#module?.handle(this.#state, task, taskContext.context),
        (answer) => this.#accept(answer),
        refused,
      );
    } catch (error) {
      refused(error);
    }
  }

  /**
   * Merges a branch into the state. `payload` is the output of `encodeMerge`. Ends as a task does; refused if the code
   * has no `merge`.
   */
  merge(payload: Uint8Array, taskId = ''): void {
    const refused = (error: unknown): void => this.#refuseFor(error);
    this.#begin(this.#context, taskId);
    try {
      const module = this.#module;
      if (module?.merge === undefined) throw new TypeError('its code has no merge function');
      const { branch, both, base, theirs } = decodeMerge(payload);
      // The merge context has the fields of every task's context as well, and belongs to the code's realm.
      const what = this.#realm.parse(JSON.stringify({ branch, both })) as object;
      const context = Object.freeze(Object.assign(what, this.#context));
      const merge = (before: unknown, other: unknown): unknown => module.merge?.(before, this.#state, other, context);
      const accept = (state: unknown): void => {
        if (state === undefined) throw new TypeError('merge must return the state');
        this.#accept({ state });
      };
      const withBase = (before: unknown): void =>
        this.#then(
          this.#restored(module, theirs),
          (other) => this.#then(merge(before, other), accept, refused),
          refused,
        );
      this.#then(this.#restored(module, base), withBase, refused);
    } catch (error) {
      refused(error);
    }
  }

  #begin(fields: object, taskId: string): TaskContext {
    this.#store = this.#storeOf(taskId);
    const report = (value: unknown): string | undefined => this.#reportProgress(task, value);
    const task = this.#realm.taskContext(fields, taskId, report, this.#store.get);
    this.#task = task;
    this.#isLate = false;
    return task;
  }

  /** Asks the running task to stop by aborting its signal with that reason. The task still ends in `ran`. */
  cancel(why?: string): void {
    this.#isLate = why !== undefined;
    this.#task?.cancel(why);
  }

  /** Returns why the value cannot be reported; undefined when it was reported, or when its task has already ended. */
  #reportProgress(task: TaskContext, value: unknown): string | undefined {
    if (this.#task !== task) return undefined;
    let bytes: Uint8Array;
    try {
      bytes = this.#jsonOf(value, 'progress', 'Report plain objects.');
    } catch (error) {
      return this.#reasonOf(error);
    }
    if (bytes.byteLength > progressBytesMax) {
      return `progress of ${bytes.byteLength} bytes is too much: at most ${progressBytesMax}. Report less at a time.`;
    }
    this.#events.progress(bytes);
    return undefined;
  }

  #accept(answer: unknown): void {
    if (typeof answer !== 'object' || answer === null || !('state' in answer)) {
      throw new TypeError('handle must return { state, result }');
    }
    const result = 'result' in answer ? answer.result : undefined;
    const value = this.#jsonOf(result ?? null, 'result', 'Return plain objects.');
    const outputs = this.#outputsOf(answer);
    const next = this.#checkpointOf(answer.state);
    this.#state = answer.state;
    this.#lastCheckpoint = next;
    this.#task = undefined;
    this.#events.ran(true, value, next, outputs, this.#store.end());
  }

  /** The messages and timers of an answer. Only checked to be JSON; undefined when the answer has neither. */
  #outputsOf(answer: object): Uint8Array | undefined {
    const { send, timers } = answer as { send?: unknown; timers?: unknown };
    if (send === undefined && timers === undefined) return undefined;
    const given = { ...(send !== undefined && { send }), ...(timers !== undefined && { timers }) };
    for (const [what, part] of Object.entries(given)) this.#jsonOf(part, what, 'Send plain objects.');
    return toBytes(JSON.stringify(given));
  }

  #refuseFor(error: unknown): void {
    this.#events.threw?.(error);
    this.#refuse(this.#reasonOf(error));
  }

  /** Restores the last checkpoint, since the task may have changed part of the state before it threw. */
  #refuse(reason: string): void {
    const failed = (error: unknown): void =>
      this.#events.failed(`the state before a refused task cannot be restored: ${this.#reasonOf(error)}`);
    const value = reasonBytes(reason, this.#isLate ? { late: true } : {});
    this.#task = undefined;
    this.#store.end();
    const back = (state: unknown): void => {
      this.#state = state;
      this.#events.ran(false, value, this.#lastCheckpoint);
    };
    try {
      this.#then(this.#restored(this.#module, this.#lastCheckpoint), back, failed);
    } catch (error) {
      failed(error);
    }
  }

  #then(value: unknown, next: (value: unknown) => void, failed: (error: unknown) => void): void {
    const done = (settled: unknown): void => {
      try {
        next(settled);
      } catch (error) {
        failed(error);
      }
    };
    this.#realm.settle(value, done, failed);
  }

  #restored(module: Module | undefined, bytes: Uint8Array): unknown {
    if (module?.restore !== undefined) return module.restore(this.#realm.copy(bytes), this.#context);
    return this.#realm.parse(fromBytes(bytes));
  }

  /** Migrates the state of another version. `migrate` gets bytes if this version has `restore`, else parsed JSON. */
  #migrated(module: Module, bytes: Uint8Array, change: Versions): unknown {
    const kept = module.restore === undefined ? this.#realm.parse(fromBytes(bytes)) : this.#realm.copy(bytes);
    return module.migrate?.(kept, this.#versions(change));
  }

  /** The state as a copy of its own: neither the agent nor a buffer pool shares its memory. */
  #checkpointOf(state: unknown): Uint8Array {
    if (this.#module?.checkpoint === undefined) {
      return this.#jsonOf(state, 'state', 'Keep plain objects, or give the agent checkpoint and restore.');
    }
    const bytes = this.#module.checkpoint(state);
    if (!this.#realm.isBytes(bytes)) throw new TypeError('checkpoint must return a Uint8Array');
    return new Uint8Array(bytes);
  }

  #jsonOf(value: unknown, what: string, advice: string): Uint8Array {
    let why: string | undefined;
    try {
      why = whyNotJson(value, this.#realm.plain);
    } catch (error) {
      why = `: ${this.#reasonOf(error)}`;
    }
    if (why !== undefined) throw new TypeError(`${what} is not plain JSON: ${what}${why}. ${advice}`);
    return toBytes(JSON.stringify(value));
  }

  #reasonOf(error: unknown): string {
    return reasonOf(error, this.#realm.isError);
  }
}
