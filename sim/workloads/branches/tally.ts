import { decodeMerge } from '../../../node/agents/hosting/merge-payload.ts';
import type { AgentOutputs } from '../../../node/agents/tasks/agent-outputs.ts';
import { reasonBytes } from '../../../node/lib/text.ts';
import type { Answer, Program, ProgramContext, Running } from '../../engine/program.ts';

/** State of the tally agent: how often each task took effect. */
export interface TallyState {
  counts: Record<string, number>;
}

export interface TallyTask {
  id: string;
  /** A task to send to another tally. */
  send?: { to: string; id: string; key?: string } | undefined;
  /** A task that the agent schedules for itself. */
  timer?: { afterMs: number; id: string } | undefined;
  /** Cancels the timer `id`. The agent refuses this unless it has done the task `by`, which sets that timer. */
  cancel?: { id: string; by: string } | undefined;
  /** Size by which the result is enlarged. */
  paddingBytes?: number;
}

/** Id of the task that cancels a timer. */
export const cancelIdOf = (timer: string): string => `cancel-${timer}`;
/** Id under which the agent counts a timer that fires after its cancellation. */
export const lateIdOf = (timer: string): string => `late-${timer}`;
export const noSuchTimer = 'it never set that timer';

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The autonomous agent of a run, with an exact merge: the counts show every task that was lost or done twice. */
export const tally: Program = {
  start: (_context: ProgramContext, state: Uint8Array | undefined): Running => new TallyInstance(state, true),
};

/** The tally without a merge: the tasks of its branches become part of its history, or a fork. */
export const plainTally: Program = {
  start: (_context: ProgramContext, state: Uint8Array | undefined): Running => new TallyInstance(state, false),
};

export const readTally = (state: Uint8Array): TallyState => JSON.parse(decoder.decode(state)) as TallyState;

function outputsOf({ send, timer, cancel }: TallyTask): Uint8Array | undefined {
  if (send === undefined && timer === undefined && cancel === undefined) return undefined;
  const outputs: AgentOutputs = { send: [], timers: [] };
  if (send !== undefined) {
    const { to, id, key } = send;
    outputs.send.push({ to, task: { id }, ...(key !== undefined && { key }) });
  }
  if (timer !== undefined) outputs.timers.push({ name: timer.id, afterMs: timer.afterMs, task: { id: timer.id } });
  if (cancel !== undefined) outputs.timers.push({ name: cancel.id, cancel: true });
  return encoder.encode(JSON.stringify(outputs));
}

class TallyInstance implements Running {
  #counts: Record<string, number>;
  state: Uint8Array;
  /** The code completes cancelled tasks: clients expect each task to take effect. */
  readonly endures = true;
  readonly merge?: (payload: Uint8Array) => Answer;

  constructor(state: Uint8Array | undefined, merges: boolean) {
    this.#counts = state === undefined ? {} : readTally(state).counts;
    this.state = this.#encode();
    if (merges) this.merge = (payload) => this.#merge(payload);
  }

  handle(payload: Uint8Array): Answer {
    const task = JSON.parse(decoder.decode(payload)) as TallyTask;
    const { id, cancel, paddingBytes = 0 } = task;
    if (cancel !== undefined && !(cancel.by in this.#counts))
      return { ok: false, value: reasonBytes(noSuchTimer), state: this.state };
    if (cancelIdOf(id) in this.#counts) this.#counts[lateIdOf(id)] = 1;
    const count = (this.#counts[id] ?? 0) + 1;
    this.#counts[id] = count;
    this.state = this.#encode();
    return {
      ok: true,
      value: encoder.encode(JSON.stringify({ count }) + ' '.repeat(paddingBytes)),
      state: this.state,
      outputs: outputsOf(task),
    };
  }

  /** Adds what the other side counted since the common base, except for tasks that both sides did. */
  #merge(payload: Uint8Array): Answer {
    const { base, theirs, both } = decodeMerge(payload);
    const before = readTally(base).counts;
    const done = new Set(both);
    for (const [id, count] of Object.entries(readTally(theirs).counts)) {
      const since = count - (before[id] ?? 0);
      if (since > 0 && !done.has(id)) this.#counts[id] = (this.#counts[id] ?? 0) + since;
    }
    this.state = this.#encode();
    return { ok: true, value: encoder.encode('null'), state: this.state };
  }

  #encode(): Uint8Array {
    return encoder.encode(JSON.stringify({ counts: this.#counts }));
  }
}
