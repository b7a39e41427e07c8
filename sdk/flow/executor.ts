import type { ToExecutor } from '../../node/features/flows/model/executor-protocol.ts';
import type { FlowSpec } from '../../node/features/flows/model/manifest.ts';
import { msOf } from './duration.ts';
import type { Approval, Duration, Flow, FlowOptions, Run, StepContext, StepOptions } from './flow.ts';
import { jsonOf } from './json.ts';
import { Replay } from './replay.ts';
import type { Surroundings } from './surroundings.ts';

/** Time for one attempt of a step that has no `timeout`. */
export const stepTimeoutMs = 3_600_000;
const retriesDefault = 3;
/** The node sends a ping every two seconds. */
const stuckRoundsMax = 2;
/** The node ends an executor that passes these limits, with the steps of all its runs. */
export const nameLengthMax = 2_000;
const labelName = /^[A-Za-z0-9][\w.:/-]{0,63}$/;
const labelLengthMax = 256;
const dateMsMax = Date.UTC(9999, 11, 31, 23, 59, 59, 999);

const timeoutOf = (timeout: Duration | undefined) => (timeout === undefined ? {} : { timeoutMs: msOf(timeout) });
const settingsOf = ({ parallel, budget }: FlowOptions) => ({
  ...(parallel !== undefined && { parallel }),
  ...(budget && { budget }),
});

function checkedName(name: unknown, method: string): string {
  if (typeof name !== 'string' || name === '') throw new TypeError(`run.${method}() takes a text first`);
  if (name.length > nameLengthMax)
    throw new TypeError(`run.${method}() takes a text of at most ${nameLengthMax} characters first. Shorten it.`);
  return name;
}

function checkedLabel(name: unknown, given: unknown): [name: string, value: string] {
  const value = typeof given === 'number' ? String(given) : given;
  const refusal = (message: string) => Object.assign(new TypeError(message), { retry: false });
  if (typeof name !== 'string' || !labelName.test(name))
    throw refusal('The name of a label has 1 to 64 letters, digits and ". _ : / -", as in "customer".');
  if (typeof value !== 'string' || value.length > labelLengthMax || !value.isWellFormed())
    throw refusal(`The label "${name}" is not a text of at most ${labelLengthMax} characters.`);
  return [name, value];
}

/** A deployment checks no types, and a misspelled option would silently leave its default in force. */
function checkOptions(options: unknown, known: readonly string[], owner: string): void {
  if (typeof options !== 'object') throw new TypeError(`${owner} takes an object with ${known.join(', ')}.`);
  const unknown = Object.keys(options ?? {}).find((key) => !known.includes(key));
  if (unknown === undefined) return;
  throw new TypeError(`${owner} has the unknown option "${unknown}". Its options are ${known.join(', ')}.`);
}

/** What the function gets as `run`. Its methods need no `this`. */
function runOf(replay: Replay): Run {
  // An earlier release may have accepted a value that is refused today, and its run has to replay.
  const valueOf = (kind: string, name: string, value: unknown, what: string): string =>
    replay.isRecorded(kind, name) ? '' : jsonOf(value, what);
  const stepOf =
    (kind: 'step' | 'stream') =>
    (name: string, work: (context: StepContext) => unknown, options: StepOptions = {}) => {
      if (typeof work !== 'function') throw new TypeError(`run.${kind}() takes a name and a function`);
      checkOptions(options, ['timeout', 'retries'], `The ${kind} "${name}"`);
      const { timeout = stepTimeoutMs, retries = retriesDefault } = options;
      return replay.ask(
        { kind, name: checkedName(name, kind) },
        { work, timeoutMs: msOf(timeout), retries },
      ) as Promise<never>;
    };
  return {
    id: replay.begin.run,
    startedAt: new Date(replay.begin.startedMs),
    step: stepOf('step'),
    stream: stepOf('stream'),
    call(flow: Flow | string, given?: unknown) {
      const name = checkedName(typeof flow === 'string' ? flow : flow?.name, 'call');
      const input = valueOf('call', name, given, `The input of "${name}"`);
      const own = typeof flow !== 'string' && { settings: settingsOf(flow.options) };
      return replay.ask({ kind: 'call', name, input, ...own }) as Promise<never>;
    },
    approval(question, { timeout, ...shown } = {}) {
      const asked = {
        name: checkedName(question, 'approval'),
        details: valueOf('approval', question, shown, 'The details of the approval'),
      };
      return replay.ask({ kind: 'approval', ...asked, ...timeoutOf(timeout) }) as Promise<Approval>;
    },
    event(name, options = {}) {
      checkOptions(options, ['timeout'], `The event "${name}"`);
      const timeout = timeoutOf(options.timeout);
      return replay.ask({ kind: 'event', name: checkedName(name, 'event'), ...timeout }) as Promise<never>;
    },
    sleep(time) {
      if (typeof time === 'object' && !(time?.getTime() >= 0 && time.getTime() <= dateMsMax))
        throw new TypeError('run.sleep() takes a duration or a date from 1970 to 9999');
      const end = typeof time === 'object' ? { untilMs: time.getTime() } : { timeoutMs: msOf(time) };
      return replay.ask({ kind: 'sleep', name: '', ...end }) as Promise<void>;
    },
    label(name, given) {
      replay.label(...checkedLabel(name, given));
    },
  };
}

/** What the manifest says of a flow. The node checks it. */
function specOf({ name, options }: Flow): FlowSpec {
  const { schedule, keep, ...others } = options;
  checkOptions(options, ['description', 'parallel', 'budget', 'a2a', 'schedule', 'keep'], `The flow "${name}"`);
  checkOptions(options.budget ?? {}, ['tokens', 'usd', 'onLimit'], `The budget of the flow "${name}"`);
  checkOptions(schedule ?? {}, ['cron', 'timeZone', 'input', 'missed'], `The schedule of the flow "${name}"`);
  return {
    name,
    ...others,
    ...(keep !== undefined && { keepMs: msOf(keep) }),
    ...(schedule && { schedule: { ...schedule, input: jsonOf(schedule.input, 'The input of the schedule') } }),
  };
}

/** Calls the functions of one version of the code, as a node orders. */
export class Executor {
  readonly #flows: readonly Flow[];
  readonly #there: Surroundings;
  readonly #replays = new Map<number, Replay>();
  #hasAbandoned = false;

  /** The main flow comes first. */
  constructor(flows: readonly Flow[], there: Surroundings) {
    this.#flows = flows;
    this.#there = there;
  }

  specs(): FlowSpec[] {
    return this.#flows.map(specOf);
  }

  take(order: Exclude<ToExecutor<string>, { type: 'load' | 'ping' }>): void {
    const replay = this.#replays.get(order.execution);
    if (order.type === 'outcome') replay?.onOutcome(order);
    else if (order.type === 'go') replay?.onGo(order);
    else if (order.type === 'interrupt') replay?.onInterrupt(order.reason);
    else if (order.type === 'drop') {
      this.#replays.delete(order.execution);
      this.#hasAbandoned ||= replay?.isWaiting === true;
      replay?.drop(order.reason);
    } else this.#begin(order);
  }

  /** Call it at each ping. Returns the executions that may wait for a lock or a limiter which a dropped function holds. */
  countStuck(): number[] {
    const stuck = [...this.#replays].filter(([, replay]) => replay.countStuckRound() > stuckRoundsMax);
    return this.#hasAbandoned ? stuck.map(([execution]) => execution) : [];
  }

  /** A promise was rejected, and nothing waits for it. Returns true if the reason came from an operation of a run. */
  onUnhandled(promise: object, reason: unknown): boolean {
    return this.#replays.values().some((replay) => replay.onUnhandled(promise, reason));
  }

  onHandled(promise: object): void {
    for (const replay of this.#replays.values()) replay.onHandled(promise);
  }

  #begin(order: Replay['begin']): void {
    const replay = new Replay(order, this.#there);
    this.#replays.set(order.execution, replay);
    replay.call((input) => {
      const flow = this.#flows.find(({ name }) => name === order.flow);
      if (flow !== undefined) return flow.body(runOf(replay), input);
      throw new TypeError(`The code has no flow "${order.flow}". Define flows at the top level of a module.`);
    });
  }
}
