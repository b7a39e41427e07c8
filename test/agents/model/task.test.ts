import { expect, test } from 'vitest';
import {
  commandTaskId,
  kindOf,
  lateAnswerIdOf,
  mergeTaskOf,
  messageId,
  replyIdOf,
  timerTaskId,
} from '../../../node/agents/model/task.ts';

const message = messageId('my-agent:7', 31, 0, 2);

test.each([
  ['order-r', 'order-r', { type: 'client' }],
  ['~h:1', commandTaskId('1'), { type: 'command', isFlush: false }],
  ['~h:flush:1', commandTaskId('flush:1'), { type: 'command', isFlush: true }],
  ['~t:a:7-1-0', timerTaskId('a:7', '1-0'), { type: 'timer' }],
  ['~b:b1-2', mergeTaskOf('b1', 2), { type: 'merge' }],
  ['~m:my-agent:7-31-0-2', message, { type: 'message', sender: 'my-agent:7', step: 31 }],
  ['~m:my-agent:7-31-0-2-r', replyIdOf(message), { type: 'reply', message }],
  ['~m:my-agent:7-31-0-2-l', lateAnswerIdOf(message), { type: 'lateAnswer', message }],
  ['~m:a-1', '~m:a-1', { type: 'unknown' }],
  ['~x:a-r', '~x:a-r', { type: 'unknown' }],
])('the stored id %s keeps its format and its kind', (stored, made, kind) => {
  expect(made).toBe(stored);
  expect(kindOf(stored)).toEqual(kind);
});
