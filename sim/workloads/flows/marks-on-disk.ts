import { spaces } from '../../../node/agents/model/row-spaces.ts';
import type { TaskResult } from '../../../node/kernel/wire/message.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { prefixed, type RowKey, unlessDamaged } from '../../../node/lib/rows/rows.ts';
import { fromBytes, noBytes } from '../../../node/lib/text.ts';
import type { StoredStep } from '../../engine/replica-logs.ts';
import { AcknowledgedByMajority } from '../../invariants/acknowledgements.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { marksIn } from './facts.ts';

/** The marks in the own rows that came with a step, each as the result of a task of that name. */
function marksOfStep({ entries, copied }: StoredStep): TaskResult[] {
  const marks = new Set<string>();
  const put = (key: RowKey, value: Uint8Array): void => {
    if (key[0] === spaces.own) for (const mark of marksIn(fromBytes(value))) marks.add(mark);
  };
  for (const { writes } of entries) applyBatch(writes, { put, delete() {}, deleteRange() {} });
  unlessDamaged(() => copied?.scan(prefixed(spaces.own)).forEach(({ key, value }) => put(key, value)));
  return Array.from(marks, (task) => ({ task, sequence: 0, ok: true, value: noBytes, valueDropped: false }));
}

/** Tells from now on whether a majority of an agent's replicas has a mark on disk. */
export function watchMarks(world: World, ledger: Ledger): Pick<AcknowledgedByMajority, 'isDurable'> {
  const disks = new AcknowledgedByMajority(ledger, marksOfStep);
  world.watch({
    queued: (node, effect) => disks.queued(node, effect),
    reported: (node, report) => disks.reported(node, report),
    replicaChanged: (node, change) => disks.replicaChanged(node, change),
  });
  return disks;
}
