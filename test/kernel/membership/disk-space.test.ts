import { expect, test } from 'vitest';
import { DiskSpace } from '../../../node/kernel/membership/disk-space.ts';
import { nodeContext } from '../node-context.ts';

test('a disk is full below its reserve, and until a quarter more is free; each change is reported once', () => {
  const context = nodeContext();
  const space = new DiskSpace(context);
  const seen = [150, 100, 99, 110, 124, 125, 110].map((freeBytes) => {
    const { roomBytes, diskFull } = space.sample({ freeBytes, reserveBytes: 100 });
    const reports = context.out.take().flatMap((effect) => (effect.type === 'report' ? [effect.report.kind] : []));
    return [roomBytes, diskFull === true, ...reports];
  });
  expect(seen).toEqual([
    [50, false],
    [0, false],
    [0, true, 'diskNearlyFull'],
    [0, true],
    [0, true],
    [25, false, 'diskHasRoom'],
    [10, false],
  ]);
});

test('a disk that cannot be measured refuses nothing', () => {
  expect(new DiskSpace(nodeContext()).sample(undefined)).toEqual({});
});
