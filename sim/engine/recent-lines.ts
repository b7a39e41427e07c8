import type { NodeId } from '../../node/kernel/wire/message.ts';

/** An event, an effect, or an action of the world. */
export type Mark = '<-' | '->' | '**';

/** A step as text, with its virtual time. */
export interface Line {
  atMs: number;
  text: string;
}

/** Lines kept per node. */
const linesMax = 256;

/**
 * The last steps of one node, to be printed after a failure. They are kept in ring buffers, one for each field: every step
 * of a world writes here, and an object for each would miss the processor's cache.
 */
export class RecentLines {
  readonly #node: NodeId;
  readonly #steps = new Float64Array(linesMax);
  readonly #timesMs = new Float64Array(linesMax);
  readonly #marks = new Array<Mark>(linesMax).fill('**');
  readonly #subjects = new Array<unknown>(linesMax).fill('');
  #count = 0;

  constructor(node: NodeId) {
    this.#node = node;
  }

  add(step: number, atMs: number, mark: Mark, what: unknown): void {
    const slot = this.#count++ % linesMax;
    this.#steps[slot] = step;
    this.#timesMs[slot] = atMs;
    this.#marks[slot] = mark;
    this.#subjects[slot] = what;
  }

  /** Returns up to `count` lines, oldest first. */
  last(count: number): Line[] {
    const length = Math.min(count, linesMax, this.#count);
    return Array.from({ length }, (_, at) => this.#lineIn((this.#count - length + at) % linesMax));
  }

  /** Returns the line of a step, if it is still kept. */
  find(step: number): Line | undefined {
    const slot = this.#steps.subarray(0, this.#count).indexOf(step);
    return slot < 0 ? undefined : this.#lineIn(slot);
  }

  #lineIn(slot: number): Line {
    const text = `${this.#node} ${this.#marks[slot]} ${show(this.#subjects[slot])}`;
    return { atMs: this.#timesMs[slot] as number, text };
  }
}

function show(what: unknown): string {
  if (typeof what === 'string') return what;
  const { type, ...rest } = what as { type: string };
  return `${type} ${JSON.stringify(rest, (_name, value) => (value instanceof Uint8Array ? showBytes(value) : value))}`;
}

function showBytes(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes.subarray(0, 60));
  return /^[\x20-\x7e]*$/.test(text) ? text : `${bytes.byteLength} bytes`;
}
