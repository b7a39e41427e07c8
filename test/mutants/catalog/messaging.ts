import type { Mutant } from '../mutant.ts';

const area = 'messaging';

/** Defects in the way of tasks, requests and effects: answered too early, twice, or wrongly. */
export const messaging: readonly Mutant[] = [
  {
    name: 'unsettled-messages-reported-as-settled',
    area,
    what: 'A sender reports all messages before its newest one as settled, so one that was overtaken counts as done and is lost.',
    file: 'node/agents/tasks/delivery.ts',
    edits: [
      { from: 'Math.min(step, lowest.get(message.to) ?? step)', to: 'Math.max(step, lowest.get(message.to) ?? step)' },
    ],
    foundAfter: 11,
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
];
