import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import { keyFiles } from '../../../node/cli/local-cluster/home.ts';
import { noteInJournal, restoreInterrupted } from '../../../node/cli/local-cluster/upgrade-journal.ts';
import { type UpgradeOptions, upgradeNodes } from '../../../node/cli/rolling/program-change.ts';
import { rollSettings } from '../../../node/cli/rolling/settings-change.ts';
import { type Status, wellnessCheck } from '../../../node/cli/rolling/wellness.ts';
import { ImitatedCluster, ownFormats } from './imitated-cluster.ts';

let cluster: ImitatedCluster;
let to: string;

beforeEach(async () => {
  cluster = await ImitatedCluster.open();
  to = await cluster.program('b');
});
afterEach(() => cluster.close());

const upgrade = (options: Partial<UpgradeOptions> = {}) =>
  upgradeNodes({ fleet: cluster.fleet, home: cluster.home, to, ...options });
/** For waits that are meant to run out. */
const impatient = { timeoutMs: 1 };
const stepsOf = (...numbers: number[]): string[] =>
  numbers.flatMap((number) => ['drain', 'replace', 'undo'].map((what) => `${what} node-${number}`));
const agent = (changes: object = {}) => {
  const failures = { holders: 3, reachable: 3, caught_up: 3 };
  return { id: 'a-1', epoch: 1, status: 'active', stuck: null, migration: null, failures, ...changes };
};

describe('an upgrade of the nodes', () => {
  test('takes one node after the other, the leader last, and goes back the same way', async () => {
    await upgrade();
    expect([cluster.builds, cluster.done]).toEqual(['bbb', stepsOf(2, 3, 1)]);
    expect((await upgrade()).nodes).toEqual([]);
    for (const _twice of [1, 2]) await upgrade({ back: true });
    expect([cluster.builds, cluster.done]).toEqual(['aaa', stepsOf(2, 3, 1, 2, 3, 1)]);
  });

  test('keeps the base of containers, also on the way back, unless a base is given', async () => {
    const bases = () => new Set([...cluster.setups.values()].map(({ container }) => container?.base));
    for (const setup of cluster.setups.values())
      Object.assign(setup, {
        lacking: ['--base'],
        container: { base: 'own:1', secrets: {}, expect: 3, portFirst: 8000 },
      });
    cluster.given.container = { base: 'own:2', secrets: {} };
    cluster.onReplace = (setup) => Boolean((setup.lacking = []));
    expect((await upgrade()).notes).toEqual(['The base image changes to own:2.']);
    cluster.given.container = { base: undefined, secrets: {} };
    expect((await upgrade({ back: true })).notes).toEqual([]);
    expect([cluster.builds, bases()]).toEqual(['aaa', new Set(['own:2'])]);
  });

  test('keeps only the present and the previous binary, and finds a stored one by its build', async () => {
    await upgrade();
    await upgrade({ to: await cluster.program('c') });
    expect((await new KeptPrograms(cluster.home.directory).builds()).map(([digit]) => digit)).toEqual(['b', 'c']);
    await expect(upgrade({ to: 'aaaa' })).rejects.toThrow(
      'neither a directory with a built program nor one kept build',
    );
    expect((await upgrade({ to: 'bbbb' })).previous).toBe('c'.repeat(12));
  });

  const stopAll = (): void => {
    for (const name of cluster.setups.keys()) cluster.down.add(name);
  };

  test('starts stopped nodes with the binary, also with the previous one', async () => {
    stopAll();
    expect((await upgrade({ dryRun: true })).nodes).toHaveLength(3);
    expect(cluster.done).toEqual([]);
    expect(await upgrade()).toMatchObject({ previous: 'a'.repeat(12), were_stopped: true });
    expect([cluster.builds, cluster.done]).toEqual(['bbb', ['replace node-1', 'replace node-2', 'replace node-3']]);
    stopAll();
    await upgrade({ back: true });
    expect([cluster.builds, cluster.down.size]).toEqual(['aaa', 0]);
  });

  test('needs no token for the stopped node of a host that has joined', async () => {
    stopAll();
    for (const file of Object.values(keyFiles)) await cluster.home.removeSecret(file);
    await upgrade();
    expect(cluster.builds).toBe('bbb');
  });

  test('starts the other stopped nodes when one ends, and reports that one', async () => {
    stopAll();
    cluster.onReplace = ({ name }) => name !== 'node-2';
    await expect(upgrade()).rejects.toThrow(/node-2 ended.*it does not like this.*Down: node-2\..*--back/s);
    expect([cluster.builds, [...cluster.down]]).toEqual(['bbb', ['node-2']]);
  });

  test('goes on with the stopped nodes after a replacement that failed', async () => {
    stopAll();
    cluster.onReplace = ({ name }) => {
      if (name !== 'node-2') return true;
      cluster.setups.delete(name);
      throw new Error('the engine is gone');
    };
    await expect(upgrade()).rejects.toThrow('the engine is gone');
    cluster.onReplace = () => true;
    await upgrade();
    expect([cluster.builds, cluster.down.size]).toEqual(['bbb', 0]);
  });

  test('changes nothing in a dry run, and names the order', async () => {
    expect((await upgrade({ dryRun: true })).nodes.map(({ name }) => name)).toEqual(['node-2', 'node-3', 'node-1']);
    expect(cluster.done).toEqual([]);
    await expect(upgrade({ back: true })).rejects.toThrow('has no previous program');
  });

  test('does not begin while a node is down, an agent recovers, or an agent has no other node', async () => {
    cluster.down.add('node-3');
    await expect(upgrade()).rejects.toThrow('Not all nodes run (node-3)');
    cluster.down.clear();
    cluster.agents = [agent({ status: 'recovering' })];
    await expect(upgrade(impatient)).rejects.toThrow('not well: the recovery is not over for a-1. Nothing was changed');
    cluster.agents = [agent()];
    cluster.unplaced = [{ agent: 'a-1', reason: 'it needs a gpu' }];
    await expect(upgrade()).rejects.toThrow(/a-1 cannot leave node-\d \(it needs a gpu\).*--allow-pause/);
    expect(cluster.done).toEqual([]);
    await upgrade({ allowPause: true });
    expect(cluster.builds).toBe('bbb');
  });

  test.each([
    [{ ...ownFormats, log: 11 }, 'it reads the log up to version 11'],
    [{ ...ownFormats, disk: 2 }, 'it reads stores up to version 2'],
    [{ ...ownFormats, wire: ownFormats.wire - 1 }, 'speaks an older protocol'],
    [null, 'speaks an older protocol'],
    [{ ...ownFormats, wire: ownFormats.wire + 1 }, 'speaks a newer protocol'],
  ])('refuses a binary with the formats %j, for running and for stopped nodes', async (formats, reason) => {
    const other = await cluster.program('c', formats);
    await expect(upgrade({ to: other })).rejects.toThrow(reason);
    stopAll();
    await expect(upgrade({ to: other })).rejects.toThrow(reason);
    expect(cluster.done).toEqual([]);
  });

  test('refuses --back once the cluster version has risen, also for stopped nodes', async () => {
    await upgrade({ to: await cluster.program('c', { ...ownFormats, log: 15 }) });
    cluster.logVersion = 15;
    await expect(upgrade({ back: true })).rejects.toThrow('the log has version 15');
    stopAll();
    await expect(upgrade({ back: true })).rejects.toThrow('may have version 15');
  });

  test('stops no further node when the log gets a version that the binary cannot read', async () => {
    cluster.onReplace = () => Boolean(cluster.logVersion++);
    const older = await cluster.program('c', { ...ownFormats, log: 12 });
    await expect(upgrade({ to: older })).rejects.toThrow('the log has version 13');
    expect(cluster.done).toEqual([...stepsOf(2), 'drain node-3', 'undo node-3']);
  });

  test('undoes a drain that does not end', async () => {
    cluster.drainWaitsFor = ['agent a-1: it moves next'];
    await expect(upgrade(impatient)).rejects.toMatchObject({
      exitCode: 124,
      message: expect.stringContaining('waits for agent a-1'),
    });
    expect(cluster.done).toEqual(['drain node-2', 'undo node-2']);
  });

  test('puts a node back that ends, and says where the cluster stands', async () => {
    cluster.onReplace = ({ name, build }) => name !== 'node-3' || build === 'a'.repeat(12);
    await expect(upgrade()).rejects.toThrow(
      /node-3 ended.*does not like this\nnode-3 was put back.*With \S+b{12}: node-2\. Not yet: node-1, node-3\..*--back/s,
    );
    expect([cluster.builds, cluster.down.size, cluster.drained.size]).toEqual(['aba', 0, 0]);
  });

  test('that changed no node leaves nothing for --back to undo, and keeps the binary before', async () => {
    await upgrade();
    cluster.onReplace = ({ build }) => build !== 'c'.repeat(12);
    await expect(upgrade({ to: await cluster.program('c') })).rejects.toThrow('was put back');
    expect((await upgrade({ back: true })).nodes).toEqual([]);
    await upgrade({ to: 'aaaa' });
    expect(cluster.builds).toBe('aaa');
  });

  test('stops for an agent that fails since it began, and not for one that failed before', async () => {
    cluster.agents = [agent({ id: 'old', status: 'crash_looping' }), agent()];
    cluster.onReplace = () => Boolean(cluster.agents.splice(1, 1, agent({ status: 'crash_looping' })));
    await expect(upgrade(impatient)).rejects.toThrow(/keeps failing in a-1\.\n.*Still drained: node-2/);
    await upgrade({ back: true });
    expect([cluster.builds, cluster.drained.size]).toEqual(['aaa', 0]);
  });

  test.each([
    ['at its start', 'node-2'],
    ['when the next drain moves the agent there', 'node-3'],
  ])('does not go on in a second run after the new binary broke an agent %s', async (_when, drained) => {
    const old = agent({ id: 'old', status: 'crash_looping' });
    cluster.agents = [old, agent()];
    cluster.onRequest = () => {
      if (cluster.builds === 'aba' && cluster.drained.has(drained))
        cluster.agents[1] = agent({ status: 'crash_looping' });
    };
    for (const _twice of [1, 2]) await expect(upgrade(impatient)).rejects.toThrow(/keeps failing in a-1\..*--back/s);
    expect(cluster.builds).toBe('aba');
    cluster.onRequest = () => {};
    cluster.agents = [old, agent()];
    await upgrade(impatient);
    expect(cluster.builds).toBe('bbb');
  });

  test('excuses the agents that fail by then when it begins anew after --back', async () => {
    cluster.onReplace = () => Boolean(cluster.agents.splice(0, 1, agent({ status: 'crash_looping' })));
    await expect(upgrade(impatient)).rejects.toThrow('keeps failing in a-1');
    await upgrade({ back: true, ...impatient });
    await upgrade(impatient);
    expect(cluster.builds).toBe('bbb');
  });

  /** Makes a holder lag for as long as a node has the new program and `when` holds. */
  function lagWithNewProgram(when = () => true): void {
    const lagging = agent({ failures: { holders: 3, reachable: 3, caught_up: 2 } });
    cluster.onRequest = () => {
      cluster.agents = [cluster.builds.includes('b') && when() ? lagging : agent()];
    };
  }

  test('takes back the node that makes the cluster unwell, which stays drained until then', async () => {
    lagWithNewProgram();
    await expect(upgrade(impatient)).rejects.toThrow(/a holder is behind.*Still drained: node-2/s);
    cluster.drainWaitsFor = ['agent a-1: it moves next'];
    await expect(upgrade({ back: true, ...impatient })).rejects.toThrow(/not drained in time.*Still drained: node-2/s);
    cluster.drainWaitsFor = [];
    await upgrade({ back: true, ...impatient });
    expect([cluster.builds, cluster.drained.size]).toEqual(['aaa', 0]);
  });

  test('does not take that node back while another voter is away', async () => {
    lagWithNewProgram();
    await expect(upgrade(impatient)).rejects.toThrow('a holder is behind');
    cluster.onRequest = () => void cluster.down.add('node-3');
    await expect(upgrade({ back: true, ...impatient })).rejects.toThrow('no answer comes from node-3');
    expect([cluster.builds, [...cluster.drained]]).toEqual(['aba', ['node-2']]);
  });

  test('goes back from the trouble of a node whose step is over only if a pause is accepted', async () => {
    lagWithNewProgram(() => !cluster.drained.has('node-2'));
    await expect(upgrade(impatient)).rejects.toThrow('a holder is behind');
    await expect(upgrade({ back: true, ...impatient })).rejects.toThrow(/not well.*--allow-pause/s);
    await upgrade({ back: true, allowPause: true, ...impatient });
    expect([cluster.builds, cluster.drained.size]).toEqual(['aaa', 0]);
  });

  test('leaves a node drained that an operator had drained', async () => {
    cluster.drained.add('node-3');
    await upgrade({ allowPause: true });
    expect([cluster.done[0], [...cluster.drained]]).toEqual(['drain node-3', ['node-3']]);
  });

  test.each(['upgrade-nodes', 'up'])('leaves a removed container to the next %s, with its settings', async (next) => {
    const before = { ...cluster.setups.get('node-3'), settings: { CONCLAVE_LABELS: 'disk=ssd' } } as never;
    await noteInJournal(cluster.home, { step: { before, wasDrained: false } });
    cluster.setups.delete('node-3');
    cluster.drained.add('node-3');
    if (next === 'up') await restoreInterrupted(cluster.fleet, cluster.home);
    await upgrade();
    expect([cluster.done[0], cluster.builds, cluster.drained.size]).toEqual(['replace node-3', 'bbb', 0]);
    expect(cluster.setups.get('node-3')?.settings).toEqual({ CONCLAVE_LABELS: 'disk=ssd' });
  });
});

describe('a rolling change of settings', () => {
  const roll = () => rollSettings({ fleet: cluster.fleet, home: cluster.home });

  test('replaces only the nodes that differ, which keep their binary and their other settings', async () => {
    Object.assign(cluster.setups.get('node-1') ?? {}, { settings: { CONCLAVE_CAPABILITIES: 'gpu' } });
    Object.assign(cluster.setups.get('node-2') ?? {}, { programs: { interpreters: ['sh=/bin/sh'] } });
    cluster.given = { programs: { interpreters: ['sh=/bin/sh'] }, settings: {} };
    for (const _twice of [1, 2]) await roll();
    expect([cluster.builds, cluster.done]).toEqual(['aaa', stepsOf(3, 1)]);
    expect(cluster.setups.get('node-1')).toMatchObject({
      ...cluster.given,
      settings: { CONCLAVE_CAPABILITIES: 'gpu' },
    });
  });
});

test('the replicas of each agent have to catch up once during a wait, and to answer at its end', () => {
  const check = wellnessCheck(() => false);
  const look = (...counts: [number, number][]): string[] => {
    const agents = counts.map(([reachable, caught], at) =>
      agent({ id: `a-${at}`, failures: { holders: 3, reachable, caught_up: caught } }),
    );
    return check({ mode: 'quorum', leader: {}, nodes: [], agents } as unknown as Status);
  };
  expect(look([3, 3], [3, 2])).toEqual(['a holder is behind for a-1']);
  expect(look([3, 2], [3, 3])).toEqual([]);
  expect(look([2, 2], [3, 3])).toEqual(['a holder is away for a-0']);
});
