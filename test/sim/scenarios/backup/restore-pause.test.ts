import { assert, describe, expect, test } from 'vitest';
import { accounts } from '../../../../node/features/accounts/module.ts';
import { accessBatches, declarationOf, recordBatches } from '../../../../node/features/backup/restore/restore-plan.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { ErrorBody } from '../../../../node/kernel/model/errors.ts';
import type { AgentRecord } from '../../../../node/kernel/state/cluster-state.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { type Backup, Restorer, type Taken, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { Cluster, deployment } from '../../cluster.ts';

const consistency = 'linearizable';

/** A cluster and its operator. The checker `anytime-paused` watches it. */
class Scene extends Cluster {
  #serial = 0;

  constructor(seed: string, nodes = 3) {
    super(seed, { nodes });
    awaitSettled(this.world, [], 30_000);
  }

  outcome<T extends Operation['type']>(operation: Operation & { type: T }): Outcome<T> {
    return this.ask(this.world.running[0] ?? '', operation) as Outcome<T>;
  }

  result<T extends Operation['type']>(operation: Operation & { type: T }): Results[T] {
    const outcome = this.outcome<T>(operation);
    if (!outcome.ok) throw new Error(`${outcome.error.code}: ${outcome.error.message}`);
    return outcome.result;
  }

  operate(work: (restorer: Restorer, ended: (error?: ErrorBody) => void) => void): string | undefined {
    const ends: (ErrorBody | undefined)[] = [];
    work(new Restorer(this.world, this.world.random.fork(`restorer ${this.#serial++}`)), (error) => ends.push(error));
    this.world.runUntil(() => ends.length > 0, 60_000, 'the operator');
    return ends[0]?.message;
  }

  restore(from: Backup): void {
    assert.equal(
      this.operate((restorer, ended) => restorer.cluster(from, ended)),
      undefined,
    );
  }

  /** Returns the id of the restore. */
  copy(from: Backup, agent: string, name: string): string {
    const declared = declarationOf(from, from.state.agents.get(agent) as AgentRecord, name);
    assert.equal(
      this.operate((restorer, ended) => restorer.agents(declared, () => from.checkpoints.get(agent)?.rows, ended)),
      undefined,
    );
    return declared.id;
  }

  end(how: 'restoreResume' | 'restoreAbandon', id: string, agent?: string): string | undefined {
    return this.operate((restorer, ended) => restorer.endPause(how, id, agent, ended));
  }

  backup(): Backup {
    const taken: Taken[] = [];
    takeBackup(this.world, this.world.running[0] ?? '', (one) => taken.push(one));
    this.world.runUntil(() => taken.length > 0, 60_000, 'the backup');
    if (!taken[0]?.ok) throw new Error(JSON.stringify(taken));
    return backupOf(taken[0].backup);
  }

  task(agent: string, more: object = {}): void {
    const serial = 1_000 * this.world.nodes.length + ++this.#serial;
    const payload = toBytes(JSON.stringify({ serial, ...more }));
    this.result({ type: 'task', agent, task: `task-${serial}`, payload, ttlMs: 10_000 });
  }

  total(agent: string): number {
    return JSON.parse(fromBytes(this.result({ type: 'state', agent, ttlMs: 20_000 }).state)).total;
  }

  view(agent: string) {
    return this.result({ type: 'agent', agent, consistency });
  }
}

const { type: _, name: __, count: ___, ...spec } = deployment('any');
const verifier = { salt: 'a'.repeat(16), publicKey: 'b'.repeat(16), stamp: 'c'.repeat(16) };
const secret = { name: 'PLACE', sealed: 'AAAA', key: { id: 'k1', copies: [['n1', 'AAAA']] as [string, string][] } };

/** `clock` has counted 1, and its timer is about to count again. `unborn` has never had a node. */
function oldBackup(...more: Operation[]): Backup {
  const old = new Scene('old', 1);
  old.result(deployment('clock', { source: 'first', partition: 'autonomous' }));
  old.result(deployment('unborn', { capabilities: ['gpu'] }));
  old.result({ type: 'setGroup', ...spec, group: 'team', replicas: 1 });
  old.result({ type: 'kvPut', key: 'colour', value: toBytes('green') });
  old.result({ type: 'setProvider', provider: { name: 'mock', url: 'http://127.0.0.1/v1', secret: 'KEY' } });
  for (const operation of more) old.result(operation);
  old.total('team-1');
  old.task('clock', { timer: { serial: 1, afterMs: 1_000 } });
  const backup = old.backup();
  backup.state.of(accounts).set('ann', { name: 'ann', login: 'ann', role: 'admin', verifier, changedMs: 0 });
  const unborn = backup.state.agents.get('unborn') as AgentRecord;
  backup.state.changeAgent(unborn, { capabilities: [] });
  return backup;
}

const backup = oldBackup();
const { id } = backup.source;

describe('a restored cluster', () => {
  test('stays paused through a move, a partition, failovers, restarts and a backup, and then fires its timer once', () => {
    const scene = new Scene('paused');
    const { world } = scene;
    scene.restore(backup);
    expect(scene.total('clock')).toBe(1);
    expect(() => scene.task('clock')).toThrow(/agentPaused.*"conclave restore --resume" lets it run/);
    expect(() => scene.result(deployment('new'))).toThrow('clusterPaused');
    scene.result({ type: 'scaleGroup', group: 'team', replicas: 2 });
    const target = world.nodes.find((node) => node !== scene.view('clock').host) as string;
    scene.result({ type: 'migrate', agent: 'clock', target });
    world.runFor(3_000);
    expect(scene.view('clock')).toMatchObject({ status: 'paused', host: target });
    world.partition([[target], world.nodes.filter((node) => node !== target)]);
    world.runFor(15_000);
    world.heal();
    for (const node of world.nodes) {
      world.crash(node);
      world.runFor(3_000);
      world.restart(node);
      world.runFor(3_000);
    }
    expect(scene.total('clock')).toBe(1);
    const { agents, paused } = scene.result({ type: 'status', consistency });
    expect(paused).toContain('conclave restore --resume');
    expect(agents.map((agent) => `${agent.id} ${agent.status}`)).toEqual([
      'clock paused',
      'team-1 paused',
      'unborn paused',
    ]);

    const second = scene.backup();
    const third = new Scene('third', 1);
    third.restore(second);
    expect(third.total('clock')).toBe(1);
    expect(third.end('restoreResume', second.source.id)).toBeUndefined();
    awaitSettled(third.world, ['clock', 'team-1', 'team-2', 'unborn'], 30_000);
    third.world.runFor(3_000);
    expect(third.total('clock')).toBe(2);
    expect(third.end('restoreAbandon', second.source.id)).toContain('cannot be abandoned');
  });

  test.each(['finished', 'interrupted'])(
    'is empty again when a restore that is %s is abandoned, also if the leader dies',
    (how) => {
      const scene = new Scene(`abandoned ${how}`);
      const { world } = scene;
      if (how === 'finished') {
        scene.restore(backup);
        expect(scene.result({ type: 'accounts', consistency: 'leader' })).toEqual([]);
        for (const records of accessBatches(backup)) scene.result({ type: 'restoreAccess', id, records });
        expect(scene.result({ type: 'accounts', consistency: 'leader' })).toMatchObject([{ name: 'ann' }]);
      } else {
        scene.result({ type: 'restoreBegin', source: backup.source });
        scene.result({ type: 'restoreRecords', id, batch: 0, records: recordBatches(backup).flat() });
        scene.result({ ...declarationOf(backup, backup.state.agents.get('clock') as AgentRecord, 'clock'), id });
      }
      scene.result({ type: 'restoreAbandon', id });
      const { leader } = scene;
      world.crash(leader);
      world.runFor(3_000);
      world.restart(leader);
      world.runFor(10_000);
      expect(scene.result({ type: 'restoreStatus', consistency })).toEqual({ cluster: expect.any(String) });
      for (const type of ['agentTypes', 'providers', 'accounts'] as const)
        expect(scene.result({ type, consistency: 'leader' })).toEqual([]);
      scene.result(deployment('own', { source: 'first' }));
      scene.task('own');
    },
  );

  test('starts an agent only when its secret is put, and shows its state meanwhile', () => {
    const withSecret = oldBackup({ type: 'putSecret', secret });
    const scene = new Scene('secret', 1);
    scene.restore(withSecret);
    scene.end('restoreResume', withSecret.source.id);
    expect(() => scene.task('clock')).toThrow(/agentPaused.*conclave secret put PLACE --all-types/);
    expect([scene.world.instances(), scene.total('clock')]).toEqual([[], 1]);
    scene.result({ type: 'putSecret', secret });
    awaitSettled(scene.world, ['clock', 'team-1', 'unborn'], 30_000);
    scene.task('unborn');
    scene.world.runFor(3_000);
    expect(scene.total('clock')).toBe(2);
  });
});

describe('a paused copy', () => {
  function withCopy(seed: string) {
    const scene = new Scene(seed);
    scene.result(deployment('own', { source: 'first' }));
    const copied = scene.copy(backup, 'clock', 'copy');
    expect(scene.total('copy')).toBe(1);
    return { scene, copied };
  }

  test('refuses an upgrade, and stays paused when a backup of its cluster is restored and resumed', () => {
    const { scene, copied } = withCopy('copy');
    expect(() => scene.result({ type: 'upgrade', agentType: 'counter', source: 'new' })).toThrow('agentPaused');
    const second = scene.backup();
    const third = new Scene('with a copy', 1);
    third.restore(second);
    third.end('restoreResume', second.source.id);
    third.task('own');
    expect(() => third.task('copy')).toThrow('"conclave restore --resume --agent copy" lets it run');
    expect(scene.end('restoreResume', copied, 'copy')).toBeUndefined();
    scene.world.runFor(3_000);
    expect(scene.total('copy')).toBe(2);
    expect(scene.end('restoreAbandon', copied, 'copy')).toContain('"conclave delete copy" deletes it');
  });

  test('tells the guard of deletions that it has no work', () => {
    const { scene } = withCopy('deleted copy');
    scene.result({ type: 'delete', agent: 'copy' });
  });
});
