import { expect, test } from 'vitest';
import { sourceIn } from '../../../../node/agents/model/blob-references.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

const idle: Program = {
  start: (_context, state = toBytes('null')) => ({ state, handle: () => ({ ok: true, value: state, state }) }),
};
const hash = 'ab'.repeat(32);
const ofCommandLine = sourceIn(hash);
const ofApi = `//conclave:code {"blob":"0:${hash}"}`;
const ofOtherShard = sourceIn(`1:${hash}`);
const group = { type: 'setGroup', replicas: 0, strategy: 'least_loaded', holders: 3 } as const;

test('large code is the same version whichever reference names its bytes', () => {
  const programs = { first: idle, second: idle };
  const cluster = new Cluster('large-code', { nodes: 3 }, { agents: 1, clients: 0 }, programs).begin();
  const ask = (operation: Operation) => cluster.ask(cluster.leader, operation);
  const unchanged = { error: { code: 'typeUnchanged', details: { version: 1 } } };

  for (const [agentType, kept, source] of [
    ['first', ofCommandLine, ofApi],
    ['second', ofApi, ofOtherShard],
  ] as const) {
    expect(ask(deployment(`${agentType}-1`, { agentType, source: kept }))).toMatchObject({ ok: true });
    expect.soft(ask({ type: 'compareCode', agentType, source })).toMatchObject({ result: { same: true } });
    expect(ask(deployment(`${agentType}-2`, { agentType, source }))).toMatchObject({ ok: true });
    expect(ask({ ...group, group: agentType, capabilities: [], agentType, source })).toMatchObject({ ok: true });
    expect(ask({ type: 'upgrade', agentType, source })).toMatchObject(unchanged);
    expect(ask({ type: 'upgrade', agentType, source: sourceIn('cd'.repeat(32)) })).toMatchObject({ ok: true });
  }
});

test('large code is one version if two references to it are deployed at the same time', () => {
  const cluster = new Cluster('large-code at once', { nodes: 3 }, { agents: 1, clients: 0 }, { first: idle }).begin();
  const { world, leader } = cluster;
  const agentType = 'first';
  world.request(leader, deployment('first-1', { agentType, source: ofCommandLine }));
  expect(cluster.ask(leader, deployment('first-2', { agentType, source: ofApi }))).toMatchObject({ ok: true });
  expect(cluster.ask(leader, { type: 'agentType', agentType })).toMatchObject({ result: { version: 1 } });
});
