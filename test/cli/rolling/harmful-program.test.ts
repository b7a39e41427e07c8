import { expect, onTestFinished, test } from 'vitest';
import { type UpgradeOptions, upgradeNodes } from '../../../node/cli/rolling/program-change.ts';
import { Random } from '../../../sim/engine/random.ts';
import { ImitatedCluster } from './imitated-cluster.ts';

const harms = ['ends', 'lags', 'breaks an agent'] as const;
const seeds = Array.from({ length: 12 }, (_, seed) => String(seed));

/** Makes the build `b` harmful on some nodes: from their start, or once they have agents again. */
function drawHarm(cluster: ImitatedCluster, random: Random) {
  const harm = random.pick(harms);
  const nodes = random.shuffle([...cluster.setups.keys()]).slice(0, 1 + random.below(3));
  const isAtOnce = random.chance(0.5);
  const harmful = new Set<string>();
  const isBad = (name: string): boolean => nodes.includes(name) && cluster.setups.get(name)?.build?.[0] === 'b';
  cluster.onReplace = ({ name }) => {
    harmful.delete(name);
    return !(harm === 'ends' && isBad(name));
  };
  cluster.onRequest = () => {
    for (const name of nodes.filter(isBad)) if (isAtOnce || !cluster.drained.has(name)) harmful.add(name);
    const has = (wanted: typeof harm): boolean => harm === wanted && harmful.size > 0;
    const failures = { holders: 3, reachable: 3, caught_up: has('lags') ? 2 : 3 };
    const status = has('breaks an agent') ? 'crash_looping' : 'active';
    cluster.agents = [{ id: 'a-1', epoch: 1, status, stuck: null, migration: null, failures }];
  };
  return { harm, isAtOnce };
}

test.each(seeds)('a harmful binary is not spread by retries, and --back undoes it (seed %s)', async (seed) => {
  const cluster = await ImitatedCluster.open();
  onTestFinished(() => cluster.close());
  const random = new Random(seed);
  const { harm, isAtOnce } = drawHarm(cluster, random);
  const to = await cluster.program('b');
  const run = (options: Partial<UpgradeOptions>): Promise<string> =>
    upgradeNodes({ fleet: cluster.fleet, home: cluster.home, to, timeoutMs: 1, ...options }).then(
      () => '',
      (error: Error) => error.message,
    );
  const allowPause = random.chance(0.3);
  await run({ allowPause });
  const reached = cluster.builds;
  for (let retries = random.below(3); retries > 0; retries--) await run({ allowPause });
  expect(cluster.builds).toBe(reached);

  const refusal = await run({ back: true });
  // Only the lag of a node that is no longer drained needs the operator's consent.
  if (harm === 'lags' && (allowPause || !isAtOnce) && refusal.includes('--allow-pause'))
    expect(await run({ back: true, allowPause: true })).toBe('');
  else expect(refusal).toBe('');
  expect([cluster.builds, cluster.down.size, cluster.drained.size]).toEqual(['aaa', 0, 0]);
});
