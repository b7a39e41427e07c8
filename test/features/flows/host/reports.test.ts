import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { readReport } from '../../../../node/features/flows/host/reports.ts';

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().heapUsed;
}

test('a shortened error does not retain its whole message', () => {
  const error = { name: 'Error', message: 'x'.repeat(500_000) };
  const line = JSON.stringify({ type: 'threw', execution: 1, key: '1', error });
  const before = heapBytes();
  const reports = Array.from({ length: 100 }, () => readReport(line));
  expect((heapBytes() - before) / reports.length).toBeLessThan(50_000);
});

test('an error of the confinement says once how a path is granted', () => {
  const messageOf = (message: string): string => {
    const report = readReport(JSON.stringify({ type: 'end', execution: 1, error: { name: 'Error', message } }));
    return (report?.type === 'end' && report.error?.message) || '';
  };
  const advised = messageOf("[Errno 13] Permission denied: '/srv/papers'");
  expect(advised).toMatch(/^\[Errno 13].*papers.*CONCLAVE_GRANTS/);
  expect(messageOf(advised)).toBe(advised);
  expect(advised).not.toContain('/dev/shm');
  expect(messageOf('[Errno 13] Permission denied')).toContain('*=/dev/shm:rw');
});
