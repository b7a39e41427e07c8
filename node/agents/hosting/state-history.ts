import type { Context } from '../../kernel/interface/context.ts';
import type { Results } from '../../kernel/interface/operation.ts';
import { limits } from '../../kernel/model/settings.ts';
import { joined } from '../../lib/bytes.ts';
import type { ChangingStep, PastState } from '../model/inspection.ts';
import type { AgentState } from './agent-state.ts';

export type HistoryRead = Pick<Results['history'], 'begins' | 'steps'>;

/**
 * The latest states of one instance, for people. States never change, so keeping one copies nothing. Steps that leave
 * the agent's own state as it is are not kept: they would only displace the others.
 */
export class StateHistory {
  readonly #context: Context;
  readonly #name: string;
  readonly #state: AgentState;
  /** The step that led to the present state. */
  #latest: ChangingStep | undefined;
  #isFromCreation = false;

  constructor(context: Context, name: string, state: AgentState) {
    this.#context = context;
    this.#name = name;
    this.#state = state;
  }

  /** Whether the instance began with the first state of a new agent. */
  get isFromCreation(): boolean {
    return this.#isFromCreation;
  }

  /** Begins anew with the present state. The steps before may not be part of the agent's history any more. */
  begin({ epoch, sequence }: { epoch: number; sequence: number }, isCreation: boolean): void {
    this.end();
    this.#isFromCreation = isCreation;
    this.#latest = { epoch, sequence, task: '', atMs: this.#context.wallMs };
  }

  /** Keeps the present state, which this step is about to change. */
  beforeChange(epoch: number, sequence: number, task: string): void {
    if (this.#latest === undefined) return;
    this.#context.pastStates.add(this.#name, this.#present(this.#latest));
    this.#latest = { epoch, sequence, task, atMs: this.#context.wallMs };
  }

  /** The history as of now, made on demand. It includes steps that are not durable yet, so the caller has to wait. */
  snapshot(): () => HistoryRead {
    const { pastStates } = this.#context;
    const states = this.#latest === undefined ? [] : [...pastStates.of(this.#name), this.#present(this.#latest)];
    const start = this.#isFromCreation ? 'creation' : 'arrival';
    const begins = pastStates.isCut(this.#name) ? 'limit' : start;
    return () => ({
      begins,
      steps: states
        .map(({ step, bytes, state }) => ({ ...step, bytes, ...(state && { state: joined(state()) }) }))
        .reverse(),
    });
  }

  end(): void {
    this.#latest = undefined;
    this.#context.pastStates.delete(this.#name);
  }

  #present(step: ChangingStep): PastState {
    const bytes = this.#state.ownLength;
    if (bytes > limits.historyStateBytesMax) return { step, bytes, state: undefined, heldBytes: 0 };
    return { step, bytes, state: this.#state.own(), heldBytes: this.#state.all.length };
  }
}
