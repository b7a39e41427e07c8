import type { Mutant } from '../mutant.ts';

const area = 'messaging';

/** Defects in the way of tasks, requests and effects: answered too early, twice, or wrongly. */
export const messaging: readonly Mutant[] = [
  {
    name: 'messages-sent-before-fsync',
    area,
    what: 'Messages that depend on a write are sent before it, such as votes, and a power loss breaks their promise.',
    file: 'node/core/interface/outbox.ts',
    edits: [{ from: 'message, urgent: false,', to: 'message, urgent: true,' }],
    foundAfter: 1,
  },
  {
    name: 'duplicate-in-the-queue-runs-twice',
    area,
    what: 'A task that is queued twice runs twice: whether it is done is checked when it arrives, not when it begins.',
    file: 'node/core/tasks/agent-tasks.ts',
    edits: [
      {
        from: 'if (known !== undefined && isAnswered(task, known)) {',
        to: 'if (known !== undefined && task.retry) {',
      },
    ],
    foundAfter: 2,
  },
  {
    name: 'indefinite-error-reported-as-failure',
    area,
    what: 'The refusal "not now" counts as a failure although the task may have taken effect, which Jepsen calls an indefinite error.',
    file: 'node/core/requests/requests.ts',
    edits: [
      {
        from: 'pending.sentTo = undefined;\n    }\n  }\n\n  onTaskProgress',
        to: 'this.#end(pending, refusal(errors.taskFailed({ agent, task, reason: code })));\n    }\n  }\n\n  onTaskProgress',
      },
    ],
    foundAfter: 2,
  },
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
