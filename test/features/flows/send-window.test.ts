import { expect, test } from 'vitest';
import { SendWindow } from '../../../node/features/flows/journal/send-window.ts';

test('a step sends one window of messages, and the receivers that it has left come first in the next', () => {
  const window = new SendWindow();
  const waiting = new Map([...'abcde'].map((receiver) => [receiver, 60 * 1024]));
  const messagesFor = (receiver: string) => [{ run: receiver, bytes: waiting.get(receiver) ?? 0 }];
  const step = (): string => {
    let sent = '';
    for (const { run: receiver, bytes } of window.sendable(waiting, messagesFor)) {
      window.count(receiver, bytes, 1);
      sent += receiver;
    }
    return window.wantsStep ? `${sent}+` : sent;
  };
  expect(Array.from({ length: 6 }, step)).toEqual(['abc+', 'dea+', 'bcd+', 'eab+', 'cde', '']);
  window.count('d', 60 * 1024, -1);
  expect(step()).toBe('d');
});
