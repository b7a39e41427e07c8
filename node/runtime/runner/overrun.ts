/** A task that was asked to give up may exceed its limit by this share. */
const marginShare = 0.25;
/** Memory above the limit is a danger to others, so a task has less time to give it back than to end after its time. */
const memoryGraceMs = 1_000;

/** `ask`: abort the signal of the task. `end`: end the instance. */
export type Verdict = 'goOn' | 'ask' | 'end';

export const cpuIsOver = (cpuMsMax: number): string =>
  `the task exceeded its limit of ${cpuMsMax} ms of processor time`;
export const memoryIsOver = (mbMax: number, of: 'memory' | 'buffers'): string =>
  `the agent exceeded its limit of ${mbMax} MB of ${of}`;

/** Judges the measurements of one limit, so that a running task is asked to give up before its instance is ended. */
export class Overrun {
  readonly #kind: 'cpu' | 'memory';
  #asked: { task: string; atMs: number } | undefined;

  constructor(kind: 'cpu' | 'memory') {
    this.#kind = kind;
  }

  /** `task`: undefined if none runs, so that no code has a signal. */
  judge(used: number, max: number, task: string | undefined, nowMs: number): Verdict {
    if (used <= max) {
      this.#asked = undefined;
      return 'goOn';
    }
    const isMemory = this.#kind === 'memory';
    const isBeyondMargin = used > max * (1 + marginShare);
    if (task === undefined || (isMemory && isBeyondMargin)) return 'end';
    if (this.#asked === undefined) {
      this.#asked = { task, atMs: nowMs };
      return 'ask';
    }
    const isOver = this.#asked.task !== task || (isMemory && nowMs - this.#asked.atMs >= memoryGraceMs);
    return isBeyondMargin || isOver ? 'end' : 'goOn';
  }
}
