import { expect, test } from 'vitest';
import { MemoryReturn } from '../../node/host/load-probe.ts';

const megabyte = 1024 * 1024;

/** A process whose memory usage the test sets, with the flags that were set. */
function makeProcess(random = 0) {
  const flags: string[] = [];
  const memory = { mb: 130 };
  const back = new MemoryReturn({
    residentBytes: () => memory.mb * megabyte,
    setFlag: (flag) => void flags.push(flag),
    random: () => random,
  });
  const pass = (seconds: number, cpu: number): void => {
    for (let second = 0; second < seconds; second++) back.sample(cpu);
  };
  return { flags, memory, pass };
}

test('the memory of a burst is returned when the node is idle, and the flag for that is reset', () => {
  const { flags, memory, pass } = makeProcess();
  pass(60, 0.05);
  // The memory after the start.
  expect(flags.splice(0)).toEqual(['--optimize-for-size', '--no-optimize-for-size']);
  memory.mb = 215;
  pass(60, 0.9);
  expect(flags).toEqual([]);
  pass(30, 0.05);
  expect(flags).toEqual(['--optimize-for-size']);
  memory.mb = 135;
  pass(30, 0.05);
  expect(flags).toEqual(['--optimize-for-size', '--no-optimize-for-size']);
  pass(600, 0.05);
  expect(flags).toHaveLength(2);
});

test('memory that is in use is not requested back again and again', () => {
  const { flags, memory, pass } = makeProcess();
  pass(60, 0.05);
  flags.splice(0);
  memory.mb = 300;
  pass(3_600, 0.05);
  expect(flags).toHaveLength(2);
});

test('nodes that start together return their memory one after the other', () => {
  const [first, last] = [makeProcess(0), makeProcess(0.99)];
  for (const { pass } of [first, last]) pass(60, 0.05);
  expect([first.flags.length, last.flags.length]).toEqual([2, 0]);
  last.pass(60, 0.05);
  expect(last.flags).toHaveLength(2);
});
