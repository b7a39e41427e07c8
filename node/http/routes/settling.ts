import type { Operation, Outcome } from '../../kernel/interface/operation.ts';

/** The probe needs no token, so its callers share one answer of the leader for this long. */
const askEveryMs = 500;

/**
 * Asks the leader whether this node has settled since its start. After the first yes it asks no more: the later failure
 * of another node must not make this one unready.
 */
export class Settling {
  readonly #node: string;
  readonly #ask: (operation: Operation) => Promise<Outcome>;
  #answer = Promise.resolve('');
  #askAtMs = Number.NEGATIVE_INFINITY;

  constructor(node: string, ask: (operation: Operation) => Promise<Outcome>) {
    this.#node = node;
    this.#ask = ask;
  }

  /** What the node still has to receive; empty when it has settled. */
  waitsFor(): Promise<string> {
    if (performance.now() >= this.#askAtMs) this.#answer = this.#askLeader();
    return this.#answer;
  }

  async #askLeader(): Promise<string> {
    this.#askAtMs = Number.POSITIVE_INFINITY;
    const asked = this.#ask({ type: 'settling', node: this.#node, consistency: 'leader' });
    const outcome = (await asked.catch(() => undefined)) as Outcome<'settling'> | undefined;
    const waitsFor = outcome?.ok ? outcome.result.waitsFor : 'the leader does not answer';
    if (waitsFor !== '') this.#askAtMs = performance.now() + askEveryMs;
    return waitsFor;
  }
}
