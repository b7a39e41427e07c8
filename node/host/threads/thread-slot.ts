import type { StateChange } from '../../agents/model/state-change.ts';
import type { PrintedLines, RateLimit } from '../runner/agent-output.ts';
import type { Overrun } from '../runner/overrun.ts';

/** Events of an agent in a thread. */
export interface SlotEvents {
  /** `bytes`: a chunk of a large state. `more` asks for the next chunk; call it when this one is processed. */
  chunk(bytes: Uint8Array, more: () => void): void;
  started(state: Uint8Array, rows?: Uint8Array): void;
  ran(
    task: string,
    ok: boolean,
    value: Uint8Array,
    change: StateChange | undefined,
    outputs?: Uint8Array,
    rows?: Uint8Array,
  ): void;
  storeCall(task: string, call: Uint8Array): void;
  progress(task: string, value: Uint8Array): void;
  printed(line: string): void;
  /** The agent caused the end of a thread that it shared. */
  broke(): void;
  /**
   * The last event. `innocent`: another agent of the thread was the cause, and the reason names it. `atRest`: the
   * thread had not begun what this agent was told to do.
   */
  failed(reason: string, innocent: boolean, atRest: boolean): void;
}

/** What an agent was told to do, and its time limit. */
export interface Work {
  /** Undefined while the agent starts or leaves. */
  task: string | undefined;
  otherwise: string;
  withinMs: number;
  givenMs: number;
  pingedMs: number | undefined;
  /** The last ping during a long task: when it was sent, and when the thread had last taken a message before it. */
  probe: { sentMs: number; heardMs: number } | undefined;
  /** The time of the task was over, and its code was asked to give up. */
  isLate: boolean;
  /** Time for which other agents had run during this work when its grace period began; 0 until then. */
  othersBeforeMs: number;
  /**
   * The last measurement: the processor time of the thread, the time for which this agent's code had run, and the
   * processor time charged to this work.
   */
  measured: { usedMs: number; busyMs: number; spentMs: number } | undefined;
  /** Set once the work has exceeded its processor time. */
  overrun?: Overrun;
  timer: NodeJS.Timeout | undefined;
}

/** The place of one agent in a thread. */
export interface ThreadSlot {
  readonly number: number;
  readonly agent: string;
  readonly events: SlotEvents;
  readonly progressRate: RateLimit;
  readonly printed: readonly PrintedLines[];
  work: Work | undefined;
  isLeaving: boolean;
  /** The state that the agent is being started from, if it is a single buffer. */
  from: Uint8Array | undefined;
}

/** The cause of a thread's end: an agent, or code that a stopped agent has left behind. */
export type Culprit = ThreadSlot | 'leftover';
