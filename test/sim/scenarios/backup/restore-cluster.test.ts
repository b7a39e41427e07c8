import { describe, expect, test } from 'vitest';
import { indexAfterBackup, skippedIndexMax } from '../../../../node/features/backup/restore/restore.ts';
import { declarationOf, declarationsOf } from '../../../../node/features/backup/restore/restore-plan.ts';
import { gatewayOf } from '../../../../node/features/gateway/state.ts';
import { kv } from '../../../../node/features/kv/module.ts';
import { type RestoredTie, tieBatches } from '../../../../node/features/sites/log/ties.ts';
import { allowanceDefault } from '../../../../node/features/sites/model.ts';
import { homeOf } from '../../../../node/features/sites/state.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { ErrorBody } from '../../../../node/kernel/model/errors.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { type AgentRecord, ClusterState, type TypeRecord } from '../../../../node/kernel/state/cluster-state.ts';
import { encodeState, loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import { noRows } from '../../../../node/lib/rows/rows.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { modules } from '../../../../node/modules.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { type Backup, Restorer, type Taken, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { Cluster, deployment } from '../../cluster.ts';

function result<T extends Operation['type']>(cluster: Cluster, operation: Operation & { type: T }): Results[T] {
  const outcome = cluster.ask('n1', operation) as Outcome<T>;
  if (!outcome.ok) throw new Error(outcome.error.message);
  return outcome.result;
}

const usage = { day: '2026-01-01', agentType: 't', agent: 'a', requests: 1, inputTokens: 2, outputTokens: 3, usd: 4 };

/** A backup of a cluster with a counter, a group of two, and some of everything else. */
function oldBackup(): Backup {
  const old = new Cluster('old', { nodes: 1 }, { agents: 1, clients: 1 }).begin();
  const { type: _, name: __, count: ___, ...spec } = deployment('any');
  const token = { id: 'lost', name: 'lost', role: 'read', expiresMs: 2 ** 45, listedBy: 'me' } as const;
  const invitation = { id: 's1', site: 'eu-1', secretHash: '0'.repeat(64), homeKey: 'key', invitedBy: 'me' };
  const operations: Operation[] = [
    { type: 'setGroup', ...spec, group: 'team', replicas: 2 },
    { type: 'kvPut', key: 'colour', value: toBytes('green') },
    { type: 'listToken', token },
    { type: 'revokeToken', token: 'lost', revokedBy: 'me' },
    { type: 'orderRebalance', wish: 'suspend' },
    { type: 'setTimeouts', profile: 'wan' },
    { type: 'setProvider', provider: { name: 'mock', url: 'http://127.0.0.1/v1', secret: 'KEY' } },
    { type: 'putSecret', secret: { name: 'KEY', sealed: 'AAAA', key: { id: 'k1', copies: [['n1', 'AAAA']] } } },
    { type: 'reportUsage', node: 'n1', id: 'b1', rows: [usage] },
    { type: 'siteInvite', invitation, validMs: 60_000 },
    { type: 'siteOrder', site: 'eu-1', order: { kind: 'delete', name: 'any' } },
  ];
  for (const operation of operations) result(old, operation);
  old.progress(5, 10_000);
  return backupFrom(old);
}

function backupFrom({ world }: Cluster): Backup {
  const taken: Taken[] = [];
  takeBackup(world, 'n1', (one) => taken.push(one));
  world.runUntil(() => taken.length > 0, 30_000, 'the backup');
  if (!taken[0]?.ok) throw new Error(JSON.stringify(taken));
  return backupOf(taken[0].backup);
}

const backup = oldBackup();
const { id } = backup.source;

/** A copy of the backup with a changed state. */
function backupWith(change: (state: ClusterState) => void): Backup {
  const state = new ClusterState(modules);
  loadState(state, encodeState(backup.state));
  change(state);
  return { ...backup, state };
}

const withoutProviders = backupWith((state) => {
  gatewayOf(state).providers = [];
});

function newCluster(seed: string, nodes = 1): Cluster {
  const cluster = new Cluster(seed, { nodes });
  awaitSettled(cluster.world, [], 30_000);
  return cluster;
}

function restore({ world }: Cluster, from = backup): ErrorBody | undefined {
  const ends: (ErrorBody | undefined)[] = [];
  const restorer = new Restorer(world, world.random.fork('restorer'));
  const resume = (): void => restorer.endPause('restoreResume', from.source.id, undefined, (error) => ends.push(error));
  restorer.cluster(from, (error) => (error ? ends.push(error) : resume()), 1);
  world.runUntil(() => ends.length > 0, 60_000, 'the end of the restore');
  return ends[0];
}

/** The link of a site to its home, to which these names belong. */
function homeTie(names: Record<'agents' | 'groups' | 'types', string[]>): RestoredTie {
  const contact = { cluster: 'home', site: 'far', siteId: 'a', credentials: 'a', addresses: ['home.invalid:1'] };
  const record = { ...contact, allow: allowanceDefault, cursor: 0, outcomes: [], isConnected: false, sinceMs: 0 };
  return { kind: 'home', record, ...names, eventsFrom: 1 };
}

/** What belongs to home. No query shows its groups and types, but a backup has them. */
const storedHome = (cluster: Cluster) => homeOf(backupFrom(cluster).state).encode();

/** Defines types that nothing uses. */
function leaveTypes(cluster: Cluster, types: readonly string[]): void {
  const { type: _, name: __, count: ___, ...spec } = deployment('any');
  for (const agentType of types) {
    cluster.world.request('n1', { type: 'setGroup', ...spec, agentType, source: 'old', group: agentType, replicas: 0 });
    result(cluster, { type: 'deleteGroup', group: agentType });
  }
}

describe('a restore at the limit of types', () => {
  const full = backupWith(({ types }) => {
    const counter = types.get('counter') as TypeRecord;
    for (let at = 2; at < limits.typesMax; at++) types.set(`type-${at}`, { ...counter, type: `type-${at}` });
  });

  test('replaces the oldest unused types that it does not bring, and keeps the numbers of versions', () => {
    const cluster = newCluster('many types');
    const versionOf = (agentType: string): number | undefined =>
      (cluster.ask('n1', { type: 'agentType', agentType }) as { result?: { version: number } }).result?.version;
    leaveTypes(cluster, ['type-2', 'older', 'newer']);
    expect(restore(cluster, full)).toBeUndefined();
    expect(['type-2', 'older', 'newer', 'type-255'].map(versionOf)).toEqual([1, undefined, 1, 1]);

    const one = declarationOf(backup, backup.state.agents.get('counter') as AgentRecord, 'guest');
    const guest = { ...one, code: { ...one.code, type: 'guest', version: 5 } };
    const twice = cluster.ask('n1', { ...guest, agents: [...one.agents, ...one.agents] });
    expect([twice.ok, versionOf('type-2')]).toEqual([false, 1]);
    result(cluster, guest);
    expect(['type-2', 'newer', 'guest'].map(versionOf)).toEqual([undefined, 1, 5]);
  });
});

describe('the restore of a whole cluster', () => {
  test('brings back groups, keys, tokens, policies and the audit trail, and the sites only on request', () => {
    const cluster = newCluster('whole');
    expect(restore(cluster)).toBeUndefined();
    awaitSettled(cluster.world, ['counter', 'team-1', 'team-2'], 30_000);
    const consistency = 'leader';
    expect(result(cluster, { type: 'groups' })).toMatchObject([{ agents: ['team-1', 'team-2'], outdated: 0 }]);
    const { value, index } = backup.state.of(kv).byKey.get('colour') ?? {};
    expect(result(cluster, { type: 'kvGet', key: 'colour', consistency })).toMatchObject({ value, index });
    expect(result(cluster, { type: 'tokens', consistency })).toMatchObject([{ revokedMs: expect.any(Number) }]);
    expect(result(cluster, { type: 'rebalance', consistency }).phase).toBe('suspended');
    expect(result(cluster, { type: 'timeouts', consistency }).profile).toBe('wan');
    expect(result(cluster, { type: 'providers' })).toMatchObject([{ name: 'mock', secret: 'KEY' }]);
    expect(result(cluster, { type: 'secrets' })).toMatchObject([{ name: 'KEY', isForProvider: true, isLost: true }]);
    expect(result(cluster, { type: 'usage', from: usage.day })).toEqual([usage]);
    const kinds = result(cluster, { type: 'audit', filter: {}, limit: 100 }).entries.map(({ kind }) => kind);
    expect(kinds).toEqual(expect.arrayContaining(['tokenRevoked', 'restoreBegun', 'clusterRestored']));
    expect(result(cluster, { type: 'sites' })).toEqual([]);
    for (const ties of [...tieBatches(backup), ...tieBatches(backup)])
      result(cluster, { type: 'restoreTies', id, ties });
    expect(result(cluster, { type: 'sites' })).toMatchObject([{ name: 'eu-1', pending: 1 }]);
  });

  test.each([
    ['has', undefined],
    ['had', undefined],
    ['had', 'counter'],
  ])('keeps from agents the key that a provider %s, if it was put before for the type %s', (tense, agentType) => {
    const from = tense === 'has' ? backup : withoutProviders;
    const cluster = newCluster('put before');
    const key = { id: 'k2', copies: [['n1', 'AAAA']] as [string, string][] };
    result(cluster, { type: 'putSecret', secret: { name: 'KEY', agentType, sealed: 'AAAA', key } });
    expect(restore(cluster, from)).toBeUndefined();
    expect(result(cluster, { type: 'secrets' }).find(({ isLost }) => !isLost)).toMatchObject({ isForProvider: true });
  });

  test('takes no site over whose agent has the name of one that was deployed since the restore', () => {
    const cluster = newCluster('namesake');
    expect(restore(cluster)).toBeUndefined();
    const named = [{ id: 'web-1', type: 'counter' }];
    const ties = tieBatches(backup)
      .flat()
      .map((tie) => (tie.kind === 'site' ? { ...tie, site: { ...tie.site, named } } : tie));
    const takeOver = () => cluster.ask('n1', { type: 'restoreTies', id, ties });
    result(cluster, deployment('web-1'));
    const outcome = takeOver();
    expect(result(cluster, { type: 'state', agent: 'web-1', ttlMs: 5_000 })).toBeDefined();
    expect(outcome).toMatchObject({ error: { code: 'restoreRefused', message: expect.stringContaining('web-1') } });

    result(cluster, { type: 'delete', agent: 'web-1' });
    cluster.world.runFor(2_000);
    expect([takeOver().ok, takeOver().ok]).toEqual([true, true]);
  });

  test('takes nothing over from a batch that it refuses', () => {
    const cluster = newCluster('refused batch');
    expect(restore(cluster)).toBeUndefined();
    const invitation = { id: 'own', site: 'us-1', secretHash: '0'.repeat(64), homeKey: 'key', invitedBy: 'me' };
    result(cluster, { type: 'siteInvite', invitation, validMs: 60_000 });
    const saved = tieBatches(backup).flat();
    const clashing = saved.flatMap((tie) =>
      tie.kind === 'site' ? [{ ...tie, site: { ...tie.site, id: 's2', name: 'us-1' } }] : [],
    );
    expect(cluster.ask('n1', { type: 'restoreTies', id, ties: [...saved, ...clashing] })).toMatchObject({
      error: { code: 'restoreRefused', message: expect.stringContaining('another site us-1') },
    });
    expect(result(cluster, { type: 'sites' }).map(({ name }) => name)).toEqual(['us-1']);
  });

  test.each(['before', 'after'])('leaves home no group or type that the owner declares %s the take-over', (when) => {
    const cluster = newCluster('declared anew');
    expect(restore(cluster)).toBeUndefined();
    const { type: _, name: __, count: ___, ...spec } = deployment('any');
    const ofHome = { agents: ['counter', 'team-1', 'team-2'], groups: ['team'], types: [spec.agentType] };
    const takeOver = () => result(cluster, { type: 'restoreTies', id, ties: [homeTie(ofHome)] });
    if (when === 'after') takeOver();
    result(cluster, { type: 'setGroup', ...spec, source: 'of the owner', holders: 2, group: 'team', replicas: 2 });
    if (when === 'before') takeOver();
    expect(storedHome(cluster)).toMatchObject({ agents: ['counter'], groups: [], types: [] });
  });

  test('leaves home no group or type whose declaration by the owner is only proposed at the take-over', () => {
    const cluster = newCluster('declared meanwhile', 3);
    expect(restore(cluster)).toBeUndefined();
    const { type: _, name: __, count: ___, ...spec } = deployment('any');
    const ties = [homeTie({ agents: ['counter', 'team-1', 'team-2'], groups: ['team'], types: [spec.agentType] })];
    const group = { ...spec, source: 'of the owner', holders: 2, group: 'team', replicas: 2 };
    const declared = cluster.world.request(cluster.leader, { type: 'setGroup', ...group });
    const takenOver = cluster.ask(cluster.leader, { type: 'restoreTies', id, ties });
    expect([declared.outcome?.ok, takenOver.ok]).toEqual([true, true]);
    expect(storedHome(cluster)).toMatchObject({ agents: ['counter'], groups: [], types: [] });
  });

  test('takes no site over whose agent has the name of one whose deployment is only proposed', () => {
    const cluster = newCluster('namesake meanwhile', 3);
    expect(restore(cluster)).toBeUndefined();
    const named = [{ id: 'web-1', type: 'counter' }];
    const ties = tieBatches(backup)
      .flat()
      .map((tie) => (tie.kind === 'site' ? { ...tie, site: { ...tie.site, named } } : tie));
    cluster.world.request(cluster.leader, deployment('web-1'));
    expect(cluster.ask(cluster.leader, { type: 'restoreTies', id, ties })).toMatchObject({
      error: { code: 'restoreRefused', message: expect.stringContaining('web-1') },
    });
  });

  test('refuses a take-over while deployments arrive without a pause, and accepts it afterwards', () => {
    const cluster = newCluster('busy meanwhile', 3);
    expect(restore(cluster)).toBeUndefined();
    const { world, leader } = cluster;
    let isBusy = true;
    const deploy = (n: number): void => {
      world.request(leader, deployment(`web-${n}`));
      if (isBusy) world.timeline.after(4, () => deploy(n + 1));
    };
    for (const node of world.nodes) world.host(node).disk.syncMsLeast = 10;
    deploy(1);
    const takeOver: Operation = {
      type: 'restoreTies',
      id,
      ties: [homeTie({ agents: ['counter'], groups: [], types: [] })],
    };
    expect(cluster.ask(leader, takeOver)).toMatchObject({
      error: { code: 'restoreRefused', message: expect.stringContaining('without a pause') },
    });
    isBusy = false;
    expect(cluster.ask(leader, takeOver)).toMatchObject({ ok: true });
  });

  test('gives home its groups and types that are as they were restored, and no others', () => {
    const cluster = newCluster('as restored');
    expect(restore(cluster)).toBeUndefined();
    const kept = { agents: ['team-1', 'team-2'], groups: ['team'], types: [deployment('any').agentType] };
    const ties = [homeTie({ ...kept, groups: ['gone', 'team'], types: ['gone', ...kept.types] })];
    result(cluster, { type: 'restoreTies', id, ties });
    expect(storedHome(cluster)).toMatchObject(kept);
  });

  test('gives home the agents that its group has got between the restore and the take-over', () => {
    const cluster = newCluster('group grew');
    const unfilled = backupWith(({ groups }) => {
      for (const [name, group] of groups) groups.set(name, { ...group, replicas: 3 });
    });
    expect(restore(cluster, unfilled)).toBeUndefined();
    awaitSettled(cluster.world, ['counter', 'team-1', 'team-2', 'team-3'], 30_000);
    const ties = [homeTie({ agents: ['team-1', 'team-2'], groups: ['team'], types: [] })];
    result(cluster, { type: 'restoreTies', id, ties });
    expect(storedHome(cluster)?.agents).toEqual(['team-1', 'team-2', 'team-3']);
  });

  test.each([[{}], [[null]]])('refuses a site whose list of agents is %j', (named) => {
    const ties = tieBatches(backup)
      .flat()
      .map((tie) => (tie.kind === 'site' ? { ...tie, site: { ...tie.site, named: named as never } } : tie));
    const outcome = newCluster('malformed').ask('n1', { type: 'restoreTies', id, ties });
    expect(outcome).toMatchObject({ error: { code: 'bodyMalformed' } });
  });

  test('is refused by a cluster that is not empty, whose log neither skips nor changes its version', () => {
    const cluster = newCluster('full');
    result(cluster, { type: 'kvPut', key: 'own', value: toBytes('') });
    expect(restore(cluster)).toMatchObject({ code: 'clusterNotEmpty', details: { contents: '1 key' } });
    const kinds = cluster.world.reports.get('n1')?.map(({ kind }) => kind);
    expect(kinds).not.toContain('indexRaised');
  });

  test('starts no agent while it is interrupted, admits no other backup, and is finished by a repetition', () => {
    const cluster = newCluster('interrupted', 3);
    const checkpoints = new Map(backup.checkpoints);
    checkpoints.set('team-2', { epoch: 0, sequence: 0, rows: noRows });
    expect(
      declarationsOf(backup)
        .flatMap(({ agents }) => agents)
        .at(-1)?.name,
    ).toBe('team-2');
    expect(restore(cluster, { ...backup, checkpoints })?.code).toBe('restoreRefused');
    expect(() => result(cluster, { type: 'restoreEnd', id })).toThrow('of team-2 is missing');
    cluster.world.runFor(5_000);
    expect(cluster.world.instances()).toEqual([]);
    expect(restore(cluster, { ...backup, source: { ...backup.source, id: 'other' } })?.message).toContain(id);
    expect(restore(cluster)).toBeUndefined();
    awaitSettled(cluster.world, ['counter', 'team-1', 'team-2'], 30_000);
  });

  test('tells a backup and a group that it holds up how to finish it', () => {
    const cluster = newCluster('abandoned');
    result(cluster, { type: 'restoreBegin', source: backup.source });
    const { type: _, name: __, count: ___, ...spec } = deployment('any');
    result(cluster, { type: 'setGroup', ...spec, source: '', group: 'own', replicas: 1 });
    const wayOut = expect.stringMatching(new RegExp(`restore of ${id} .*"conclave restore"`));
    const refused = cluster.ask('n1', { type: 'backupBegin', partial: false, ttlMs: 2_000 });
    expect.soft(refused).toMatchObject({ error: { code: 'backupFailed', message: wayOut } });
    expect.soft(result(cluster, { type: 'group', group: 'own' })).toMatchObject({ agents: [], reason: wayOut });
    expect(restore(cluster)).toBeUndefined();
    awaitSettled(cluster.world, ['counter', 'team-1', 'team-2', 'own-1'], 30_000);
    expect(result(cluster, { type: 'group', group: 'own' }).reason).toBeUndefined();
  });

  test('leaves out an agent whose state the backup lacks, and its group does not make an empty one', () => {
    const cluster = newCluster('partial');
    const steps = new Map([...backup.steps].filter(([agent]) => agent !== 'team-1'));
    expect(restore(cluster, { ...backup, steps, missing: new Set(['team-1']) })).toBeUndefined();
    awaitSettled(cluster.world, ['counter', 'team-2'], 30_000);
    expect(result(cluster, { type: 'groups' })).toMatchObject([{ agents: ['team-2'] }]);
  });

  // In CI, a quarter of the fresh seeds do the same.
  test.skipIf(process.env['CI'])('is an operation of the swarm, whose checkers accept it under faults', () => {
    const strikes = [{ atMs: 900, kind: 'crash', lastsMs: 800, draw: 1 }] as const;
    const backups = { everyMsMax: 300, newNodes: 3, losesMinority: true };
    const workload = { agents: 2, clients: 2, sendChance: 0.5 };
    const simulation = new Simulation(
      calmPlan('swarm', { nodes: 3, faultsMs: 2_500, strikes: [...strikes], backups, workload }),
    );
    const seen: string[] = [];
    simulation.world.watch({ acted: ({ text }) => seen.push(text), reported: (_node, { kind }) => seen.push(kind) });
    simulation.run();
    expect(seen).toContain('agentRestored');
    expect(seen).toContainEqual(expect.stringContaining('is restored into a new 3-node cluster'));
  });
});

describe('the index after a restore', () => {
  const dayMs = 86_400_000;
  const takenMs = Date.UTC(2027, 0);

  test('is above an old cluster that went on at any speed, and above an earlier restore of the same file', () => {
    for (const index of [1_000, indexAfterBackup({ index: 0, takenMs }, takenMs) + 10 ** 10]) {
      const [first, second] = [dayMs, dayMs + 1_000].map((ms) => indexAfterBackup({ index, takenMs }, takenMs + ms));
      expect(first).toBeGreaterThan(index + 86_400 * 50_000);
      expect(second).toBeGreaterThan(Number(first) + 50_000);
      expect(indexAfterBackup({ index, takenMs }, 0)).toBe(index + 10 ** 9);
    }
  });

  test('has at most 15 digits after a restore on each day of a century', () => {
    let source = { index: 1_000, takenMs };
    for (let day = 1; day <= 36_500; day++) {
      const nowMs = takenMs + day * dayMs;
      source = { index: indexAfterBackup(source, nowMs), takenMs: nowMs };
    }
    expect(source.index).toBeLessThan(skippedIndexMax(source.takenMs));
    expect(skippedIndexMax(Number.MAX_SAFE_INTEGER)).toBeLessThan(10 ** 15);
  });
});
