import { describe, expect, it } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { runCommandLine } from '../../../node/cli/program.ts';
import type { Report } from '../../../node/cli/verify/run.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { freePorts } from '../../ports.ts';
import { atNode, Printed } from '../run.ts';

const here = atNode({ nodes: 3 });

async function verify({ admin = here.url, token = '', timeout = '60' } = {}) {
  const console = { out: new Printed(), err: new Printed() };
  const access = ['--admin', admin, '--token', token || (await makeToken()), '--timeout', timeout];
  const code = await runCommandLine(['verify', '--json', '--with-failures', ...access], console);
  const { ok, phases } = JSON.parse(console.out.text) as Report;
  return { code, ok, phase: Object.fromEntries(phases.map((phase) => [phase.name, phase])) };
}

const having = (result: string, text: RegExp, advice?: RegExp) => ({
  result,
  text: expect.stringMatching(text),
  ...(advice && { advice: expect.stringMatching(advice) }),
});

describe('conclave verify with --admin and --token', () => {
  it('phases that need the machine of the nodes are skipped with the reason, and the agent is deleted', async () => {
    await here.cluster.node(2).api.close();
    const { code, ok, phase } = await verify();
    expect([code, ok]).toEqual([0, true]);
    expect(phase).toMatchObject({
      runtime: having('skipped', /named by its addresses/),
      members: having('warning', /not reached from here: node-2/, /CONCLAVE_ADMIN_URL/),
      confinement: having('ok', /confined by landlock 9$/),
      move: having('ok', /from node-1 to node-\d/),
      'lost-node': having('skipped', /"conclave up"/),
    });
    expect((await here.cluster.call('GET', '/agents')).agents).toEqual([]);
  });

  it('a wrong port fails the phase of the addresses, with exit code 3', async () => {
    const { code, phase } = await verify({ admin: `127.0.0.1:${await freePorts()}`, timeout: '1' });
    expect(code).toBe(3);
    expect(phase).toMatchObject({
      addresses: having('failed', /refuses the connection/, /Check the port/),
      members: having('skipped', /"addresses" has failed/),
    });
  });

  it('a wrong token fails its phase, and a token that may only read deploys nothing', async () => {
    const wrong = await verify({ token: await makeToken({ issuer: 'other' }) });
    expect([wrong.code, wrong.phase['token']]).toMatchObject([1, having('failed', /tokenInvalid/, /conclave token/)]);
    const reader = await verify({ token: await makeToken({ audience: 'conclave', claims: { role: 'read' } }) });
    expect([reader.code, reader.phase['task']]).toMatchObject([0, having('skipped', /role read/)]);
    expect(here.node.askedFor('deploy')).toEqual([]);
  });

  it('a paused cluster is no failure: the phases that need an agent are skipped with the reason', async () => {
    here.node.intercepts.deploy = () => agentErrors.clusterPaused({ reason: 'the cluster is paused' });
    const { code, phase } = await verify();
    expect(code).toBe(0);
    expect(phase).toMatchObject({ deployment: having('warning', /paused/), task: having('skipped', /paused/) });
    expect(here.node.askedFor('delete')).toEqual([]);
  });

  it('an address of another cluster fails the phase of the members', async () => {
    const other = (await MemoryCluster.start()).node();
    other.readiness = { ready: false, reason: 'it has not joined' };
    const { phase } = await verify({ admin: `${here.url},${other.url}` });
    expect(phase['members']).toMatchObject(having('failed', new RegExp(other.url)));
  });

  it('without a majority the verdict names the voters to bring back, and nothing is deployed', async () => {
    for (const number of [2, 3]) await here.cluster.node(number).kill();
    await here.cluster.pass(10_000);
    const { code, phase } = await verify({ timeout: '1' });
    expect(code).toBe(3);
    expect(phase).toMatchObject({
      members: having('failed', /1 of 3 members up/),
      leader: having('failed', /1 of 3 voters/, /Bring back 1 of node-2, node-3/),
    });
    expect(here.node.askedFor('deploy')).toEqual([]);
  });

  it('a member whose confinement has gaps is named in a warning', async () => {
    const confinement = { mechanism: 'seccomp', gaps: ['files', 'signals'] };
    here.node.intercepts.nodes = async (_, real) =>
      (await real()).map((node) => (node.name === 'node-2' ? { ...node, confinement } : node));
    const { phase } = await verify();
    const text = /^on node-2, with the confinement "seccomp", .* files and keys, the node by a signal$/;
    expect(phase['confinement']).toMatchObject(having('warning', text, /Landlock/));
  });

  it('a task that takes effect twice fails its phase', async () => {
    here.node.intercepts.task = async (_, real) => ({ ...(await real()), value: Buffer.from('2') });
    const { code, phase } = await verify();
    expect(code).toBe(1);
    expect(phase).toMatchObject({ task: having('failed', /counted 2 tasks.*sent 1/), cleanup: { result: 'ok' } });
  });

  it('a move that loses the state fails its phase', async () => {
    here.node.intercepts.migrate = (_, real) => {
      for (const node of here.cluster.nodes)
        node.intercepts.task = async (_task, run) => ({ ...(await run()), value: Buffer.from('1') });
      return real();
    };
    expect((await verify()).phase['move']).toMatchObject(having('failed', /counted 1 tasks.*sent 4/));
  });

  it('a cleanup that fails names the command that deletes the agent', async () => {
    here.node.intercepts.delete = () => errors.leaderUnknown({});
    const { code, phase } = await verify({ timeout: '3' });
    expect(code).toBe(1);
    expect(phase['cleanup']).toMatchObject(having('failed', /leaderUnknown/, /conclave delete verify-\w{8}/));
  });
});
