import type { VersionChange } from '../../node/agents/model/rollout.ts';
import type { AgentOutputs } from '../../node/agents/tasks/agent-outputs.ts';
import type { TaskOperation } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Answer, Program, ProgramContext, Running } from '../engine/program.ts';
import type { Random } from '../engine/random.ts';

/** Behaviour of a version of the counter agent beside counting. */
export interface CounterCode {
  /** Makes the sources of different versions different. */
  serial: number;
  /** The version has its own state format and migrates other formats to it. */
  migrates: boolean;
  /** The version can convert its state back to the format of another version. */
  reverses: boolean;
  /** Where the version fails; undefined for a correct version. */
  breaks: 'start' | 'stalls' | 'migrate' | 'tasks' | 'later' | 'often' | 'refuses' | 'hangs' | undefined;
}

const first: CounterCode = { serial: 0, migrates: false, reverses: false, breaks: undefined };
const prefix = 'simulated ';

export const sourceOf = (code: CounterCode): string => `${prefix}${JSON.stringify(code)}`;

/** Parses the version from a source; any other source means the first version. */
export function codeOf(source: string): CounterCode {
  return source.startsWith(prefix) ? (JSON.parse(source.slice(prefix.length)) as CounterCode) : first;
}

const breakings = ['start', 'migrate', 'tasks', 'later', 'often', 'refuses', 'hangs'] as const;

/** Draws a random version. Many versions are broken, most often so that the failure shows late. */
export function anyCode(random: Random, serial: number): CounterCode {
  const migrates = random.chance(0.7);
  const breaks = random.chance(0.6) ? random.pick(breakings) : undefined;
  return { serial, migrates: migrates || breaks === 'migrate', reverses: migrates && random.chance(0.7), breaks };
}

/**
 * `form` is the version whose format a state has. A version that keeps the format of another version keeps its number,
 * too.
 */
interface Formed {
  form?: number;
}

/**
 * Returns the state format of an instance after its start. Throws when the state has a format that this version cannot
 * read, or was migrated twice.
 */
function formAfterStart(
  { migrates }: CounterCode,
  breaks: CounterCode['breaks'],
  version: number,
  { form = 1 }: Formed,
  change: VersionChange | undefined,
): number {
  if (breaks === 'start') throw new Error('its module cannot be used: it is broken');
  if (change === undefined || change.newer !== undefined) {
    const isWrong = form !== version && (migrates || version === 1);
    if (isWrong) throw new Error(`its state cannot be restored: it has the form of version ${form}`);
    return form;
  }
  if (breaks === 'migrate') throw new Error('its state cannot be migrated: it is broken');
  if (!migrates) return form;
  if (form === version) throw new Error('its state cannot be migrated: it was migrated before');
  return change.to;
}

export interface Client {
  name: string;
  random: Random;
}

/** Further tasks that a task causes, with the serials that they count. */
export interface Derived {
  /**
   * Sends a task to another agent, with `site` as `<site>:<to>`. `reply`: the serial that the answer counts at the
   * sender, an error only with `countsError`. `poison`: as that of a task.
   */
  send?: { to: string; site?: string; serial: number; reply?: number; countsError?: true; poison?: number };
  timer?: { afterMs: number; serial: number };
}

/** A task that a client retries until the outcome is known. */
export interface SentTask {
  client: Client;
  agent: string;
  serial: number;
  /** A task id that a second task uses as well. */
  sharedId?: string;
  /** The task was refused because its id belongs to the second task. */
  isOther?: boolean;
  key: string;
  priority: number;
  /** The entry node of the first attempt; any node when undefined. */
  entryNode: NodeId | undefined;
  /** Probability that an attempt crashes the instance that runs it; 1: every attempt does. */
  poison: number;
  isCancelled: boolean;
  /** The task was dead-lettered: from now on each attempt is an operator's request for one more retry. */
  isDeadLetter: boolean;
  attempts: number;
  derived: Derived;
  /** Number of progress values that the task reports. The client follows a task that has any. */
  reports: number;
}

const encoder = new TextEncoder();

/** Creates the operation for the next attempt of a task. */
export function operationOf(sent: SentTask, ttlMs: number): TaskOperation {
  const { agent, serial, sharedId, key, priority, poison, isDeadLetter, attempts, derived, reports } = sent;
  const content = { serial, ...(poison > 0 && { poison }), ...(reports > 0 && { reports }), ...derived };
  const payload = encoder.encode(JSON.stringify(content));
  const named = sharedId === undefined ? { task: `task-${serial}` } : { task: sharedId, contentHash: serial };
  const operation = {
    type: 'task' as const,
    agent,
    ...named,
    payload,
    ttlMs,
    priority,
    ...(reports > 0 && { progress: true }),
  };
  return { ...operation, ...(key !== '' && { key }), ...(isDeadLetter && { retry: `wish-${attempts}` }) };
}

/** State of the counter agent: how often each serial was counted, and the sum. */
export interface CounterState {
  total: number;
  counts: Record<string, number>;
  /** Version whose format the state has; 1 when omitted. */
  form?: number;
  /** The error codes of the replies that were counted though they failed, by serial. */
  errors?: Record<string, string>;
}

export interface CounterTask extends Derived {
  serial: unknown;
  /** Probability that the task crashes the instance that runs it. */
  poison?: number;
  /** Number of progress values that the task reports. */
  reports?: number;
  /** Size to which the result is padded. */
  resultBytes?: number;
  /** An agent sent the task, to another agent or to itself. */
  isMail?: boolean;
  /** Set in the answer to a message that this agent sent to another agent. */
  reply?: { serial: number; countsError?: true };
  error?: { code: string; message: string };
}

const decoder = new TextDecoder();

/** The agent that the simulator deploys by default: its clients know which answers and states are valid. */
export const counter: Program = counterUntil(() => false);

/**
 * The counter, whose broken versions and crashing tasks work correctly once `isFixed` returns true. Tasks with
 * `poison` 1 always crash.
 */
export function counterUntil(isFixed: () => boolean): Program {
  return programOf(codeOf(''), isFixed);
}

function programOf(code: CounterCode, isFixed: () => boolean): Program {
  const breaks = (): CounterCode['breaks'] => (isFixed() ? undefined : code.breaks);
  return {
    start: (context, state, change): Running => new CounterInstance({ code, breaks, isFixed }, context, state, change),
    version: (source) => programOf(codeOf(source), isFixed),
    migrates: code.migrates,
    stalls: code.breaks === 'stalls',
    ...(code.reverses && { rollback }),
  };
}

function rollback(state: Uint8Array, { to: form }: VersionChange): Uint8Array {
  return encoder.encode(JSON.stringify({ ...(form > 1 && { form }), ...withoutForm(state) }));
}

function withoutForm(state: Uint8Array): CounterState {
  const { form: _, ...rest } = JSON.parse(decoder.decode(state)) as CounterState;
  return rest;
}

/** One instance of the counter with its memory. */
class CounterInstance implements Running {
  #total = 0;
  readonly #counts: CounterState['counts'] = {};
  #errors: CounterState['errors'];
  state: Uint8Array;
  token: number;

  readonly #breaks: () => CounterCode['breaks'];
  readonly #isFixed: () => boolean;
  readonly #context: ProgramContext;
  readonly #form: number;

  constructor(
    { code, breaks, isFixed }: { code: CounterCode; breaks: () => CounterCode['breaks']; isFixed: () => boolean },
    context: ProgramContext,
    state: Uint8Array | undefined,
    change: VersionChange | undefined,
  ) {
    this.#breaks = breaks;
    this.#isFixed = isFixed;
    this.#context = context;
    this.token = context.epoch;
    const { version = 1 } = context;
    this.#form = code.migrates ? version : 1;
    if (breaks() === 'start' && state === undefined) throw new Error('init failed: it is broken');
    if (state !== undefined) {
      const { total, counts, form, errors } = JSON.parse(decoder.decode(state)) as CounterState;
      this.#form = formAfterStart(code, breaks(), version, { ...(form !== undefined && { form }) }, change);
      this.#total = total;
      this.#errors = errors;
      Object.assign(this.#counts, counts);
    }
    this.state = this.#encode();
  }

  renew(epoch: number): void {
    this.token = epoch;
  }

  hangs(payload: Uint8Array): boolean {
    return this.#breaks() === 'hangs' && isOfClient(JSON.parse(decoder.decode(payload)) as CounterTask);
  }

  handle(payload: Uint8Array): Answer {
    const task = JSON.parse(decoder.decode(payload)) as CounterTask;
    const { poison, send, timer, reply, error } = task;
    if (isOfClient(task)) {
      if (this.#breaks() === 'refuses') return { ok: false, value: refusal('it takes no task'), state: this.state };
      this.#break();
    }
    // The answer to a message names the serial to count here.
    const serial = reply?.serial ?? task.serial;
    const isFatal = poison !== undefined && this.#context.random() < poison;
    if (isFatal && (poison === 1 || !this.#isFixed())) throw new Error('it cannot take this');
    if (typeof serial !== 'number' || (error !== undefined && !reply?.countsError)) {
      return { ok: false, value: refusal('serial must be a number'), state: this.state };
    }
    if (error !== undefined) this.#errors = { ...this.#errors, [serial]: error.code };
    this.#total += 1;
    this.#counts[serial] = (this.#counts[serial] ?? 0) + 1;
    this.state = this.#encode();
    const outputs = send === undefined && timer === undefined ? undefined : outputsOf(serial, task);
    const progress = Array.from({ length: task.reports ?? 0 }, (_, i) =>
      encoder.encode(JSON.stringify({ serial, number: i + 1 })),
    );
    const value = encoder.encode(`{"total":${this.#total}}`.padEnd(task.resultBytes ?? 0));
    return { ok: true, value, state: this.state, outputs, progress };
  }

  #break(): void {
    const breaks = this.#breaks();
    if (breaks === undefined) return;
    const chance = { tasks: 1, often: 0.4, later: 0.1, start: 0, stalls: 0, migrate: 0, refuses: 0, hangs: 0 }[breaks];
    if (chance > 0 && this.#context.random() < chance) throw new Error('it is broken');
  }

  /** Encodes the changing total last, so that a task changes only little of a growing state. */
  #encode(): Uint8Array {
    const form = this.#form > 1 ? { form: this.#form } : {};
    return encoder.encode(JSON.stringify({ ...form, errors: this.#errors, counts: this.#counts, total: this.#total }));
  }
}

/** Clients retry dead-lettered tasks; nobody retries the messages that agents send to each other and to themselves. */
const isOfClient = ({ isMail, reply }: CounterTask): boolean => isMail !== true && reply === undefined;

const refusal = (reason: string): Uint8Array => encoder.encode(JSON.stringify({ reason }));

function outputsOf(serial: number, { send, timer }: CounterTask): Uint8Array {
  const outputs: AgentOutputs = { send: [], timers: [] };
  if (send !== undefined) {
    const { to, site, serial: counted, reply, countsError, poison } = send;
    outputs.send.push({
      to: site === undefined ? to : `${site}:${to}`,
      task: { serial: counted, isMail: true, ...(poison !== undefined && { poison }) },
      ...(reply !== undefined && { reply: { serial: reply, ...(countsError && { countsError }) } }),
    });
  }
  if (timer !== undefined) {
    outputs.timers.push({
      name: `timer-${serial}`,
      afterMs: timer.afterMs,
      task: { serial: timer.serial, isMail: true },
    });
  }
  return encoder.encode(JSON.stringify(outputs));
}
