import type { Mutant } from '../mutant.ts';

const area = 'messaging';

/** Defects in the way of tasks, requests and effects: answered too early, twice, or wrongly. */
export const messaging: readonly Mutant[] = [
  {
    name: 'unsettled-messages-reported-as-settled',
    area,
    what: 'A sender reports all messages before its newest one as settled, so one that was overtaken counts as done and is lost.',
    file: 'node/core/tasks/message-marks.ts',
    edits: [{ from: 'Math.min(step, lowest.get(key) ?? step)', to: 'Math.max(step, lowest.get(key) ?? step)' }],
    foundAfter: 11,
  },
  {
    name: 'published-message-has-one-id',
    area,
    what: 'A published message has one id for all subscribers, so the first answer settles it for all of them.',
    file: 'node/core/tasks/mail.ts',
    edits: [
      { from: 'messageId(this.#sender, sequence, place, i)', to: 'messageId(this.#sender, sequence, place, 0 * i)' },
    ],
    foundAfter: 1,
  },
];
