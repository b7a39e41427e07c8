import { expect, test } from 'vitest';
import { SendWindow } from '../../../node/features/flows/journal/send-window.ts';

test('a large message gets its turn among receivers that always have a next one', () => {
  const window = new SendWindow();
  const waiting = new Map([...'abcd'].map((receiver) => [receiver, 45 * 1024]));
  const messagesFor = (receiver: string) => [{ run: receiver, bytes: waiting.get(receiver) ?? 0 }];
  const send = (): void => {
    for (const { run: receiver, bytes } of window.sendable(waiting, messagesFor)) {
      waiting.delete(receiver);
      window.count(receiver, bytes, 1);
    }
  };
  send();
  waiting.set('e', 60 * 1024);
  send();
  expect(waiting.has('e')).toBe(true);
  for (const receiver of 'ab') {
    window.count(receiver, 45 * 1024, -1);
    waiting.set(receiver, 45 * 1024);
    send();
  }
  expect(waiting.has('e')).toBe(false);
});
