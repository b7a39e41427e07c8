import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { StateSize } from '../model/inspection.ts';

/** Operators are warned once when a state reaches this share of its limit. */
const largeShare = 0.75;
/**
 * The warning can occur again after the state has shrunk below this share, so a size that varies around `largeShare`
 * causes one warning only.
 */
const smallShare = 0.6;

/**
 * Warns of a state that comes near its limit. A task that would exceed the limit is refused only after its code has
 * run, and so after its effects on other systems. The warning leaves time to fix the agent before that.
 */
export class StateSizeWarning {
  readonly #context: Context;
  readonly #agent: string;
  #hasWarned = false;

  constructor(context: Context, agent: string) {
    this.#context = context;
    this.#agent = agent;
  }

  look({ bytes, bytesMax }: StateSize): void {
    const share = bytes / bytesMax;
    if (share < smallShare) this.#hasWarned = false;
    if (this.#hasWarned || share < largeShare || this.#context.modules.systemTypeOf(this.#agent)?.isStorage) return;
    this.#hasWarned = true;
    const agent = this.#agent;
    const text =
      `the state of ${agent} has ${bytes} of at most ${bytesMax} bytes (${Math.floor(share * 100)} %): ` +
      'a task that would exceed the limit is refused, even if it has already changed outside systems';
    reportLocally(this.#context, 'stateNearLimit', text, { agent, bytes, bytesMax });
  }
}
