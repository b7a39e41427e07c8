import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { onInterrupt } from '../../../node/cli/output/interrupt.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it('a Ctrl-C that npm forwards counts once, and a later one ends the command', () => {
  const exit = vi.spyOn(process, 'exit').mockReturnValue(undefined as never);
  const interrupt = vi.fn<() => void>();
  const listening = onInterrupt(interrupt);
  process.emit('SIGINT');
  vi.advanceTimersByTime(20);
  process.emit('SIGINT');
  expect(interrupt).toHaveBeenCalledTimes(1);
  expect(exit).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1_000);
  process.emit('SIGINT');
  expect(exit).toHaveBeenCalledWith(130);
  listening.dispose();
});

it('a forwarded Ctrl-C after the work is caught, and nothing after that', () => {
  const before = process.listenerCount('SIGINT');
  onInterrupt(() => {}).dispose();
  expect(process.listenerCount('SIGINT')).toBe(before);
  const listening = onInterrupt(() => {});
  process.emit('SIGINT');
  listening.dispose();
  expect(process.listenerCount('SIGINT')).toBe(before + 1);
  vi.advanceTimersByTime(1_000);
  expect(process.listenerCount('SIGINT')).toBe(before);
});
