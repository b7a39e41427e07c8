import { expect, test } from 'vitest';
import { Restored } from '../../../../sim/checkers/anytime/backup/restored.ts';
import { SoundBackup } from '../../../../sim/checkers/anytime/backup/sound-backup.ts';
import { BackupOperator } from '../../../../sim/clients/backup/backup-operator.ts';
import { Cluster } from '../../cluster.ts';

// Found by seed 37410338: a host waited longer for a flooded agent than the backup waited for that host.
test.each([
  [15_000, true],
  [2_000, false],
])('with a timeout of %i ms for operations, a bare majority owes a backup: %s', (operationTimeoutMs, isOwed) => {
  const { world, simulation } = new Cluster('owed backup').begin();
  const logs = { backups: new SoundBackup(() => false), restores: new Restored() };
  const operator = new BackupOperator(world, simulation.ledger, { everyMsMax: 500 }, logs, { operationTimeoutMs });
  const [demand] = operator.demands({ nodes: world.nodes, canRun: () => true });
  expect(demand?.isMet()).toBe(!isOwed);
});
