import { isPaused } from '../../agents/registry/availability.ts';
import type { Controller } from '../../kernel/controller.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { Kernel } from '../../kernel/module.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import { fromBytes } from '../../lib/text.ts';
import type { Answers, Query } from './model/requests.ts';

/** The first look waits as long, so that the calls which were on their way to an agent at its retirement arrive. */
export const lookEveryMs = 10_000;
/** An agent without runs that has other work, such as a dead letter, needs an operator. Each review closes it for a moment. */
const calledOffPauseMs = 3_600_000;
const ttlMs = 5_000;
const question = JSON.stringify({ kind: 'counts' } satisfies Query);

/**
 * Retirement deletes each retired flow agent once its last run has expired or was deleted, on the leader. The agent is
 * asked again while `DeletionGuard` has it closed, since a node that lags may give it a run after its first answer.
 */
export class Retirement implements Controller {
  readonly #kernel: Kernel;
  /** The time of the next look at each agent, by its name. */
  #dueMs = new Map<string, number>();
  #isBusy = false;

  constructor(kernel: Kernel) {
    this.#kernel = kernel;
  }

  reconcile(): void {
    if (this.#isBusy) return;
    const { state, context } = this.#kernel;
    const retired = state.agents.retired();
    if (retired.length + this.#dueMs.size === 0) return;
    const dueMs = new Map(retired.map(({ id }) => [id, this.#dueMs.get(id) ?? context.nowMs + lookEveryMs]));
    this.#dueMs = dueMs;
    // The longest wait comes first, so agents that do not answer keep no other from its turn.
    const [agent] = retired
      .filter((each) => (dueMs.get(each.id) ?? 0) <= context.nowMs && !isPaused(state, each))
      .sort((a, b) => (dueMs.get(a.id) ?? 0) - (dueMs.get(b.id) ?? 0));
    if (agent === undefined) return;
    this.#isBusy = true;
    this.#look(agent, (pauseMs) => {
      this.#dueMs.set(agent.id, context.nowMs + pauseMs);
      this.#isBusy = false;
    });
  }

  /** `done` gets the time until the next look. */
  #look(agent: AgentRecord, done: (pauseMs: number) => void): void {
    const { log, agents } = this.#kernel;
    const draft = { kind: 'agentDelete', agent: agent.id } as const;
    const notNow = refusal(errors.agentNotReady({ agent: agent.id }));
    let pauseMs = lookEveryMs;
    this.#askIfEmpty(agent, (isEmpty) => {
      if (!isEmpty || !log.mayLead()) return done(pauseMs);
      agents.guard.review(draft, {}, () => done(pauseMs), {
        commit: (cleared, end) =>
          this.#askIfEmpty(agent, (isStill) => (isStill ? log.propose({ ...draft, cleared }, end) : end(notNow))),
        callOff({ silent }, end) {
          if (silent.length === 0) pauseMs = calledOffPauseMs;
          end(notNow);
        },
      });
    });
  }

  #askIfEmpty({ id, created }: AgentRecord, done: (isEmpty: boolean) => void): void {
    const { state, ask } = this.#kernel;
    // A user may have deleted the agent, and its group may have given the name to a new one.
    const isSame = (): boolean => state.agents.get(id)?.created === created;
    if (state.agents.get(id)?.active === undefined) return done(isSame());
    ask({ type: 'query', agent: id, question, ttlMs }, (outcome) => {
      const counts = outcome.ok && (JSON.parse(fromBytes(outcome.result as Uint8Array)) as Answers['counts']);
      done(counts && isSame() && Object.values(counts).every((count) => count === 0));
    });
  }
}
