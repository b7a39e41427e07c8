import type { Address } from '../../../node/agents/model/mailbox.ts';
import type { AgentOutputs, Sending, TimerSetting } from '../../../node/agents/tasks/agent-outputs.ts';
import type { Answer, Program, ProgramContext, Running } from '../../engine/program.ts';

/** Occurrences of a repeating timer. */
export interface Occasions {
  count: number;
  /** Number of the last occurrence. */
  last: number;
  /** An occurrence did not have a higher number than the one before. */
  doubled: boolean;
}

/** Notifications that a desk received about a task that it sent to another agent and whose answer it requested. */
export interface Heard {
  /** How often the desk was told that the task is dead-lettered. */
  deadLettered: number;
  /** How often the desk was told the outcome of the task. */
  outcomes: number;
  /** The desk was told of the dead-lettering or the expiry after the outcome. */
  isReversed: boolean;
  /** How often the desk was told that the deadline had passed. Operators then retry the message. */
  expiries?: number;
}

/** The options of a message that a client chooses. Unlike `asks`, `reply` lets no instance crash. */
export type MessageOptions = Pick<Sending, 'ttlMs' | 'priority' | 'reply'>;

/**
 * State of the desk agent: how often each task took effect, the notifications about sent tasks, and the current timer
 * of each name.
 */
export interface DeskState {
  counts: Record<string, number>;
  occasions: Record<string, Occasions>;
  timers: Record<string, string>;
  heard: Record<string, Heard>;
}

/** A timer that a task sets or, without an `id`, cancels. */
export interface DeskTimer {
  name: string;
  id?: string;
  afterMs?: number;
  atMs?: number;
  everyMs?: number;
}

/** The answer to a task that the desk sent to another agent. */
export interface DeskReply {
  reply: string;
  ok: boolean;
  error?: { code: string };
}

export interface DeskTask {
  id: string;
  /** The task is repeated by a timer. */
  again?: true;
  /**
   * A message to other agents. `asks`: the sender requests the answer, and the task crashes its instance with a
   * probability of one half.
   */
  send?: { to: Address; id: string; asks?: true } & MessageOptions;
  /** The task may crash the instance that runs it. */
  breaks?: true;
  timer?: DeskTimer;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** An agent that sends messages by type, by key and by topic, and sets all kinds of timers for itself. */
export const desk: Program = {
  start: (context: ProgramContext, state: Uint8Array | undefined): Running => new DeskInstance(context, state),
};

export const readDesk = (state: Uint8Array): DeskState => JSON.parse(decoder.decode(state)) as DeskState;

const sendingOf = ({ to, id, asks, ...options }: NonNullable<DeskTask['send']>): Sending =>
  asks ? { to, task: { id, breaks: true }, reply: id, ...options } : { to, task: { id }, ...options };

/** Returns the number of a repeating timer's occurrence, which is part of the task id. */
const occasionOf = (task: string): number => Number(/\.(\d+)$/.exec(task)?.[1] ?? 0);

class DeskInstance implements Running {
  readonly #random: () => number;
  readonly #state: DeskState;
  state: Uint8Array;
  /** The code completes cancelled tasks: clients expect each task to take effect. */
  readonly endures = true;

  constructor({ random }: ProgramContext, state: Uint8Array | undefined) {
    this.#random = random;
    this.#state = state === undefined ? { counts: {}, occasions: {}, timers: {}, heard: {} } : readDesk(state);
    this.state = this.#encode();
  }

  handle(payload: Uint8Array, _cancelled?: boolean, task = ''): Answer {
    const given = JSON.parse(decoder.decode(payload)) as DeskTask | DeskReply;
    if ('reply' in given) return this.#hear(given);
    const { id, again, send, timer, breaks } = given;
    if (breaks && this.#random() < 0.5) throw new Error(`${id} breaks it`);
    if (again) this.#occur(id, occasionOf(task));
    else this.#state.counts[id] = (this.#state.counts[id] ?? 0) + 1;
    const outputs: AgentOutputs = { send: [], timers: [] };
    if (send !== undefined) outputs.send.push(sendingOf(send));
    if (timer !== undefined) outputs.timers.push(this.#set(timer));
    this.state = this.#encode();
    const isMore = send !== undefined || timer !== undefined;
    return {
      ok: true,
      value: encoder.encode('null'),
      state: this.state,
      ...(isMore && { outputs: encoder.encode(JSON.stringify(outputs)) }),
    };
  }

  #hear({ reply, ok, error }: DeskReply): Answer {
    const heard = (this.#state.heard[reply] ??= { deadLettered: 0, outcomes: 0, isReversed: false });
    if (!ok && error?.code === 'taskSetAside') {
      heard.deadLettered += 1;
      heard.isReversed ||= heard.outcomes > 0;
    } else if (error?.code === 'deadlineExceeded') {
      heard.expiries = (heard.expiries ?? 0) + 1;
      heard.isReversed ||= heard.outcomes > 0;
    } else heard.outcomes += 1;
    this.state = this.#encode();
    return { ok: true, value: encoder.encode('null'), state: this.state };
  }

  #occur(id: string, number: number): void {
    const known = this.#state.occasions[id];
    this.#state.occasions[id] = {
      count: (known?.count ?? 0) + 1,
      last: number,
      doubled: known !== undefined && (known.doubled || number <= known.last),
    };
  }

  #set({ name, id, ...times }: DeskTimer): TimerSetting {
    if (id === undefined) {
      delete this.#state.timers[name];
      return { name, cancel: true };
    }
    this.#state.timers[name] = id;
    return { name, ...times, task: { id, ...(times.everyMs !== undefined && { again: true }) } };
  }

  #encode(): Uint8Array {
    return encoder.encode(JSON.stringify(this.#state));
  }
}
