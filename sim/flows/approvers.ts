import type { ApprovalView } from '../../node/features/flows/model/views.ts';
import type { UserParts } from './run-user.ts';

const lookEveryMs = 400;

/** The persons who answer the approvals of one agent. Two of them answer each question, at about the same time. */
export class Approvers {
  readonly #parts: UserParts;
  readonly #agent: string;
  /** The approvals with an answer under way. */
  readonly #answering = new Set<string>();
  #isStopped = false;

  constructor(parts: UserParts, agent: string) {
    this.#parts = parts;
    this.#agent = agent;
  }

  look(): void {
    if (this.#isStopped) return;
    const { world, requests } = this.#parts;
    requests.query(this.#agent, { kind: 'approvals', limit: 100 }, (approvals) => {
      for (const approval of approvals) if (!this.#answering.has(approval.id)) this.#answer(approval);
      world.timeline.after(lookEveryMs, () => this.look());
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #answer({ id: approval, run, question }: ApprovalView): void {
    const { world, random, requests, services, note } = this.#parts;
    const isForBudget = !question.startsWith('approval-');
    if (isForBudget) note({ type: 'raised', run, occasion: approval });
    this.#answering.add(approval);
    for (const by of ['ada', 'bob']) {
      const answer = { approved: isForBudget || random.chance(0.5), by, comment: services.mark() };
      world.timeline.after(random.pick([0, 2, 200]), () =>
        requests.command(this.#agent, { kind: 'answer', approval, ...answer }, (result) => {
          this.#answering.delete(approval);
          const isAccepted = result.ok && result.isNew && !isForBudget;
          if (isAccepted) note({ type: 'answerAccepted', action: question, answer: JSON.stringify(answer) });
        }),
      );
    }
  }
}
