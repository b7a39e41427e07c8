import { failureOf, nextTry } from './failures.ts';
import type { StepContext } from './flow.ts';
import { finalError, jsonOf, valueBytesMax } from './json.ts';
import type { Surroundings } from './surroundings.ts';

export interface Step {
  execution: number;
  key: string;
  kind: 'step' | 'stream';
  name: string;
  idempotencyKey: string;
  work(context: StepContext): unknown;
  timeoutMs: number;
  retries: number;
}

/** As the order `go` has them. */
export interface TryCounts {
  tries: number;
  failures: number;
  earlierTries: number;
}

/** After a cancellation, a step that ignores its signal has this long to finish. */
export const graceMs = 5_000;

/** Up to 4,096 characters, without splitting a pair of surrogates. */
const piece = /[^]{1,4096}/gu;

/** One try of a step. It reports its end once, unless it is aborted before. */
export class StepTry {
  readonly #step: Step;
  readonly #there: Surroundings;
  readonly #counts: TryCounts;
  readonly #onEnd: (isRetried: boolean) => void;
  readonly #cancelTimeout: () => void;
  /** Made on first use, since many steps need none and it is expensive. */
  #controller: AbortController | undefined;
  #cancelGrace: (() => void) | undefined;
  #isOver = false;

  constructor(step: Step, counts: TryCounts, there: Surroundings, onEnd: (isRetried: boolean) => void) {
    this.#step = step;
    this.#there = there;
    this.#counts = counts;
    this.#onEnd = onEnd;
    this.#cancelTimeout = there.later(step.timeoutMs, () => {
      const message = `The step "${step.name}" took longer than its timeout of ${step.timeoutMs} ms.`;
      const error = Object.assign(new Error(message), { name: 'TimeoutError' });
      this.#fail(error);
      this.abort(error);
    });
  }

  begin(): void {
    const { execution, key } = this.#step;
    const succeed = (value: string): void => {
      if (!this.#end()) return;
      this.#there.send({ type: 'done', execution, key, value });
      this.#onEnd(false);
    };
    const header = `${execution}/${key}/${this.#counts.tries}`;
    this.#there.inStep(header, () => this.#work(header)).then(succeed, (error) => this.#fail(error));
  }

  /** Aborts the signal. The try still reports its end, so that no clean-up begins while it works. */
  interrupt(reason: Error): void {
    this.#cancelGrace ??= this.#there.later(graceMs, () => this.#fail(reason));
    this.#abortion().abort(reason);
  }

  abort(reason: Error): void {
    this.#end();
    this.#abortion().abort(reason);
  }

  async #work(header: string): Promise<string> {
    const { kind, name, work, idempotencyKey: key } = this.#step;
    const abortion = (): AbortController => this.#abortion();
    const { baseURL = '', apiKey = '' } = this.#there.gateway ?? {};
    const result = await work({
      key,
      try: this.#counts.tries,
      baseURL,
      apiKey: `${apiKey}.${header}`,
      get signal() {
        return abortion().signal;
      },
    });
    return jsonOf(
      kind === 'step' ? result : await this.#pass(result as AsyncIterable<unknown>),
      `The result of "${name}"`,
    );
  }

  async #pass(pieces: AsyncIterable<unknown>): Promise<string> {
    const { execution, key, name } = this.#step;
    let whole = '';
    for await (const next of pieces) {
      if (this.#isOver) break;
      if (typeof next !== 'string')
        throw finalError(`The stream "${name}" has a piece that is no text. Yield strings.`);
      whole += next;
      if (whole.length > valueBytesMax) throw finalError(`The stream "${name}" is longer than ${valueBytesMax} bytes.`);
      for (const [text] of next.matchAll(piece)) this.#there.send({ type: 'piece', execution, key, text });
    }
    return whole;
  }

  #fail(thrown: unknown): void {
    if (!this.#end()) return;
    const { execution, key, name, retries } = this.#step;
    const { tries, failures, earlierTries } = this.#counts;
    const again = nextTry(thrown, { tries: tries - earlierTries, failures, retries, nowMs: this.#there.nowMs() });
    if (again?.counts !== false && this.#cancelGrace === undefined)
      this.#there.onThrown(`try ${tries} of the step "${name}" threw`, thrown);
    this.#there.send({ type: 'threw', execution, key, error: failureOf(thrown), ...(again && { again }) });
    this.#onEnd(again !== undefined);
  }

  #abortion(): AbortController {
    this.#controller ??= new AbortController();
    return this.#controller;
  }

  /** Returns false if the try was over already. */
  #end(): boolean {
    const wasOver = this.#isOver;
    this.#isOver = true;
    this.#cancelTimeout();
    this.#cancelGrace?.();
    return !wasOver;
  }
}
