import type { Context } from '../../kernel/interface/context.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';

interface Waiter {
  agents: string[];
  /** Each agent has to become active in an epoch above this one. */
  after: number;
  deadlineMs: number;
  done: () => void;
}

const waitersMax = 1_000;
const waitersOfDeletionMax = 16;

/** Holds the answer to a committed command back until its agents run, or are gone. */
export class Waiters {
  readonly #context: Context;
  readonly #state: ClusterState;
  #unsettled: Waiter[] = [];
  readonly #deletions = new Map<string, { index: number; callbacks: (() => void)[] }>();
  /** The log index up to which `#deletions` were compared with the state. */
  #index = 0;

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  whenSettled(agents: string[], after: number, withinMs: number, done: () => void): void {
    const { nowMs, settings } = this.#context;
    // The entry node gives up after its own time limit, which began with its first attempt.
    const deadlineMs = nowMs + Math.min(withinMs, (2 * settings.operationTimeoutMs) / 3);
    const waiter = { agents, after, deadlineMs, done };
    if (this.#unsettled.length >= waitersMax || this.#isSettled(waiter)) done();
    else this.#unsettled.push(waiter);
  }

  #isSettled({ agents, after }: Waiter): boolean {
    return agents.every((id) => {
      const agent = this.#state.agents.get(id);
      // A migration that ended without a move is settled, too.
      if (agent === undefined || (agent.migrationEnd?.since ?? 0) > after) return true;
      const epoch = agent.active?.epoch ?? 0;
      return epoch > after || (agent.placement === undefined && agent.reason !== 'deployed');
    });
  }

  /** `index`: that of the deletion. There is no time limit, since each request has its own and can be repeated. */
  whenGone(agent: string, index: number, done: () => void): void {
    const known = this.#deletions.get(agent)?.callbacks ?? [];
    this.#deletions.set(agent, { index, callbacks: [...known.slice(-waitersOfDeletionMax), done] });
  }

  /** Answers the requests whose agents are settled or gone by now, or whose time is up. */
  reconcile(): void {
    if (this.#index !== this.#state.index) this.#answerDeletions();
    if (this.#unsettled.length === 0) return;
    const { nowMs } = this.#context;
    const ready = this.#unsettled.filter((waiter) => nowMs >= waiter.deadlineMs || this.#isSettled(waiter));
    if (ready.length === 0) return;
    this.#unsettled = this.#unsettled.filter((waiter) => !ready.includes(waiter));
    for (const { done } of ready) done();
  }

  #answerDeletions(): void {
    this.#index = this.#state.index;
    for (const [agent, { index, callbacks }] of this.#deletions) {
      if (this.#state.deletedAgents.get(agent)?.index === index) continue;
      this.#deletions.delete(agent);
      for (const done of callbacks) done();
    }
  }
}
