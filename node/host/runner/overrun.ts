/** The share of its limit that a task may use in addition once it is asked to give up. */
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
  #asked: { task: string; atMs: number; usedAfter?: number } | undefined;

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
    const margin = max * marginShare;
    if (task === undefined || (isMemory && used > max + margin)) return 'end';
    if (this.#asked === undefined) {
      this.#asked = { task, atMs: nowMs };
      return 'ask';
    }
    if (this.#asked.task !== task) return 'end';
    if (isMemory) return nowMs - this.#asked.atMs >= memoryGraceMs ? 'end' : 'goOn';
    // A busy node measures and asks late, so the margin begins at the first measurement after the request.
    this.#asked.usedAfter ??= used;
    return used > this.#asked.usedAfter + margin ? 'end' : 'goOn';
  }
}
