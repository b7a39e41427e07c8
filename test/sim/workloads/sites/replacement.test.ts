import { expect, test } from 'vitest';
import { restoredAgentOf, restoredCodeOf } from '../../../../node/features/backup/restore/restore-plan.ts';
import type { OperationOf } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { backupOf } from '../../../../sim/workloads/backup/backup-operator.ts';
import { Restorer, takeBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { needs } from '../../../features/sites/pair.ts';
import { deployAt, Roaming, roamer, said, task } from './roaming.ts';

/** Takes a backup at the site. Returns the operation that replaces the agent by its copy there, and the checkpoint. */
function backUp({ site, sites }: Roaming, agent: string) {
  const taken: ReturnType<typeof backupOf>[] = [];
  takeBackup(site.world, 'a1', (end) => end.ok && taken.push(backupOf(end.backup)));
  sites.runUntil(() => taken.length > 0);
  const { state, checkpoints } = taken[0] as ReturnType<typeof backupOf>;
  const [record, checkpoint] = [state.agents.get(agent), checkpoints.get(agent)];
  const code = record && restoredCodeOf(state, record);
  if (record === undefined || checkpoint === undefined || code === undefined) throw new Error(`no copy of ${agent}`);
  const operation: OperationOf<'restoreAgents'> = {
    type: 'restoreAgents',
    id: 'single',
    above: checkpoint.epoch,
    code,
    agents: [restoredAgentOf(record, checkpoint)],
    replaces: record.created,
  };
  return { operation, rows: checkpoint.rows };
}

test.each([roamer, 'envoy-1'])("%s stays home's, and confined, when a restore at the site replaces it", (agent) => {
  const roaming = new Roaming('replaced', { nodes: 1 });
  const { home, site, sites } = roaming;
  if (agent === roamer) expect(roaming.move('eu-1')).toBe('ok');
  else deployAt(roaming, 'eu-1');
  home.result(task(agent, 1));
  const { operation, rows } = backUp(roaming, agent);
  home.result(task(agent, 2));
  const ends: unknown[] = [];
  const restorer = new Restorer(site.world, site.world.random.fork('restorer'));
  restorer.running(
    operation,
    () => rows,
    (end) => ends.push(end),
  );
  sites.runUntil(() => ends.length > 0);
  expect(said(home.ask(task(agent, 3, { send: { to: 'counter', serial: 4, reply: 5, countsError: true } })))).toBe(
    'ok',
  );
  sites.poll(() => roaming.state(agent).counts[5] === 1);
  expect(roaming.state(agent)).toMatchObject({ errors: { 5: 'agentUnknown' }, total: 3 });
  if (agent === roamer) expect(roaming.move(undefined)).toBe('ok');
});

test('a site does not replace an agent whose seal for a move home is proposed', () => {
  const roaming = new Roaming('replaced at the seal');
  const { home, site, sites } = roaming;
  expect(roaming.move('eu-1')).toBe('ok');
  const { operation } = backUp(roaming, roamer);
  let isProposed = false;
  site.world.watch({
    sent(_node, _cluster, { type, body }) {
      isProposed ||= type === 'appendRequest' && body.entries.some(({ data }) => fromBytes(data).includes('moveSeal'));
    },
  });
  home.world.request(home.leader, { type: 'siteMove', agent: roamer, site: undefined });
  sites.runUntil(() => isProposed);
  expect(said(site.ask(operation, site.leader))).toMatch(/^agentSealed/);
  sites.runUntil(() => roaming.runsOn().some((node) => home.world.nodes.includes(node)));
});

test('an agent at a site is neither deleted nor replaced while it has work, unless that is forced', () => {
  const roaming = new Roaming('guarded', { nodes: 1 });
  const { home, site, sites } = roaming;
  deployAt(roaming, 'eu-1');
  const { operation } = backUp(roaming, 'envoy-1');
  const stuck = { kind: 'deploy', ...needs, agentType: 'envoy', replicas: 1 } as const;
  home.result({ type: 'siteOrder', site: 'eu-1', order: { ...stuck, group: 'stuck', capabilities: ['missing'] } });
  sites.poll(() => site.ask({ type: 'agent', agent: 'stuck-1' }).ok);
  home.result(task('envoy-1', 1, { send: { to: 'stuck-1', serial: 2 } }));
  const refusal = expect.stringContaining('workUnfinished: The deletion would lose 1 undelivered message.');
  expect(home.result({ type: 'unfinishedWork', agent: 'eu-1:envoy-1', ttlMs: 5_000 })).toMatchObject({ messages: 1 });
  expect(said(site.ask(operation))).toEqual(refusal);
  expect(said(home.ask({ type: 'delete', agent: 'eu-1:envoy-1' }))).toEqual(refusal);
  home.result({ type: 'siteOrder', site: 'eu-1', order: { kind: 'scale', group: 'envoy', replicas: 0 } });
  home.result({ type: 'siteOrder', site: 'eu-1', order: { kind: 'delete', name: 'stuck' } });
  sites.poll(() => !site.ask({ type: 'agent', agent: 'stuck-1' }).ok);
  expect(site.result({ type: 'group', group: 'envoy', consistency: 'leader' }).replicas).toBe(1);
  expect(said(home.ask({ type: 'delete', agent: 'eu-1:envoy-1', force: true }))).toBe('ok');
});
