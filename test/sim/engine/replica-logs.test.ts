import { expect, test } from 'vitest';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { ReplicaHead } from '../../../node/kernel/wire/messages.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { ReplicaLogs } from '../../../sim/engine/replica-logs.ts';
import { at, putReplica, putStep } from '../invariants/planted.ts';

const empty = (): ReplicaLogs => new ReplicaLogs(() => new MemoryRows());
const putHead = (head: ReplicaHead): Write => ({ key: keys.replica('a'), value: ReplicaHead.encode(head) });

test('a step counts only with its last entry', () => {
  const logs = empty();
  logs.add([putReplica('a', 2, 2, 7)]);
  expect(logs.add([putStep('a', 2, 8, { previous: at(2, 7), continues: true }, 1)])).toEqual([]);
  expect(logs.get('a')).toMatchObject(at(2, 7));
  const [change] = logs.add([putStep('a', 2, 8, { previous: at(2, 8) }, 2)]);
  expect(change?.step?.entries.map(({ previous }) => previous?.sequence)).toEqual([7, 8]);
  expect(logs.get('a')).toMatchObject(at(2, 8));
});

test('a step below the seal is late, and a dropped tail no longer counts', () => {
  const logs = empty();
  const step = putStep('a', 2, 8, { previous: at(2, 7) });
  expect(logs.add([putReplica('a', 3, 2, 7), step]).at(-1)?.step?.isLate).toBe(true);
  logs.add([{ key: step.key, value: undefined }]);
  expect(logs.get('a')).toEqual({ ...at(2, 7), sealedEpoch: 3, isComplete: true });
});

test('a replica that is being copied keeps its promise, and the end of the copy is a step', () => {
  const logs = empty();
  logs.add([putHead({ sealedEpoch: 2, promised: at(2, 7), isIncomplete: true })]);
  expect(logs.get('a')).toMatchObject({ ...at(2, 7), isComplete: false });
  const [change] = logs.add([putHead({ sealedEpoch: 2, promised: at(2, 7), start: at(2, 5) })]);
  expect(change).toMatchObject({ replica: { ...at(2, 7), isComplete: false }, step: { ...at(2, 5), entries: [] } });
});
