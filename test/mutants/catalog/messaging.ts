import type { Mutant } from '../mutant.ts';

const area = 'messaging';

/** Defects in the way of tasks, requests and effects: answered too early, twice, or wrongly. */
export const messaging: readonly Mutant[] = [
  {
    name: 'unsettled-messages-reported-as-settled',
    area,
    what: 'A sender reports all messages before its newest one as settled, so one that was overtaken counts as done and is lost.',
    file: 'node/agents/tasks/courier.ts',
    edits: [{ from: 'Math.min(entry.step, firstSteps.get(', to: 'Math.max(entry.step, firstSteps.get(' }],
    foundAfter: 6,
  },
  {
    name: 'repeated-message-answered-before-durable',
    area,
    what: 'A repeated message is answered before its step is durable, so a failover of the receiver loses a settled message.',
    file: 'node/agents/tasks/agent-tasks.ts',
    edits: [
      {
        from: "    if (task.kind.type !== 'client' || sequence > this.#instance.durableSequence())",
        to: "    if (task.settledBelow !== undefined) return this.#answers.answer(task, known);\n    if (task.kind.type !== 'client' || sequence > this.#instance.durableSequence())",
      },
    ],
    foundAfter: 1,
  },
  {
    name: 'chosen-id-forgotten-early',
    area,
    what: 'The result of an id that a caller chose goes after a moment, not after a day, so a repeated task takes effect again.',
    file: 'node/agents/tasks/result-table.ts',
    edits: [
      {
        from: 'this.#sweepSpace(spaces.chosenId, chosenIdsKeptMs,',
        to: 'this.#sweepSpace(spaces.chosenId, Math.min(chosenIdsKeptMs, 200),',
      },
    ],
    checker: 'anytime-done-once',
    foundAfter: 1,
  },
  {
    name: 'timed-id-forgotten-without-a-trace',
    area,
    what: 'The results of timed ids are deleted, but the horizon stays, so a late repetition is done again.',
    file: 'node/agents/tasks/result-table.ts',
    edits: [
      { from: 'expired.to > this.#stored.horizon ? expired.to : this.#stored.horizon', to: 'this.#stored.horizon' },
    ],
    checker: 'anytime-ids-kept',
    needs: (plan) => plan.lateIds !== undefined,
    foundAfter: 22,
  },
  {
    name: 'chosen-ids-swept-once',
    area,
    what: 'A sweep that has reached the end of its space is never due again, so results pile up.',
    file: 'node/agents/tasks/result-table.ts',
    edits: [{ from: 'dueMs: clockMs + keptMs / sweepsPerRetention', to: 'dueMs: Number.POSITIVE_INFINITY' }],
    checker: 'eventually-ids-forgotten',
    needs: (plan) => plan.lateIds !== undefined,
    foundAfter: 22,
  },
];
