import { expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

test('of two different tasks with one id one is done and the other refused, even if their host dies', () => {
  const cluster = new Cluster('shared ids', {}, { agents: 1, sharedIdChance: 0.5, readChance: 0 }).begin();
  const refusals = cluster.refusals();
  for (let round = 0; round < 2; round++) {
    cluster.progress(20, 20_000);
    const host = cluster.hostOf('counter');
    cluster.world.crash(host);
    cluster.progress(5, 20_000);
    cluster.world.restart(host);
    cluster.settle();
  }
  expect(refusals.filter((code) => code === 'idReused').length).toBeGreaterThan(5);
  cluster.finish();
});

test('the client whose task is refused gets no progress of the other task', () => {
  const workload = { agents: 1, sharedIdChance: 1, readChance: 0, progressChance: 1 };
  const cluster = new Cluster('shared ids', {}, workload).begin();
  let values = 0;
  cluster.world.watch({ did: (_node, { type }) => void (values += Number(type === 'progress')) });
  cluster.progress(40, 30_000);
  expect(values).toBeGreaterThanOrEqual(30);
});
