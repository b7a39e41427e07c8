import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runCommandLine } from '../../../node/cli/program.ts';
import type { Report } from '../../../node/cli/verify/run.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { agentView, makeToken, nodeView } from '../../http/fake-node.ts';
import { freePorts } from '../../ports.ts';
import { Printed, type Served, serve } from '../run.ts';

let here: Served;
const ids = [1, 2, 3].map((number) => nodeView(number).id);

/** A cluster in which agents count and move as they should. */
beforeEach(async () => {
  here = await serve({ self: nodeView(1).id });
  const tasks = new Set<string>();
  let host = nodeView(2).id;
  here.node.answers = {
    nodes: () => [1, 2, 3].map((number) => nodeView(number, { admin: here.url, voter: true })),
    agent: ({ agent }) => agentView(agent, { host, holders: ids }),
    task: ({ agent, task }) => ({ agent, task, value: Buffer.from(String(tasks.add(task).size)) }),
    migrate: ({ agent, target }) => {
      host = target ?? host;
      return { agent: agentView(agent, { host }) };
    },
  };
});
afterEach(() => here.server.close());

async function verify({ admin = here.url, token = '' } = {}) {
  const console = { out: new Printed(), err: new Printed() };
  const access = ['--admin', admin, '--token', token || (await makeToken()), '--timeout', '1'];
  const code = await runCommandLine(['verify', '--json', '--with-failures', ...access], console);
  const { ok, phases } = JSON.parse(console.out.text) as Report;
  return { code, ok, phase: Object.fromEntries(phases.map((phase) => [phase.name, phase])) };
}

const asked = (type: string) => here.node.asked.filter((operation) => operation.type === type);
const having = (result: string, text: RegExp, advice?: RegExp) => ({
  result,
  text: expect.stringMatching(text),
  ...(advice && { advice: expect.stringMatching(advice) }),
});

describe('conclave verify with --admin and --token', () => {
  it('phases that need the machine of the nodes are skipped with the reason, and the agent is deleted', async () => {
    const { code, ok, phase } = await verify();
    expect([code, ok]).toEqual([0, true]);
    expect(phase).toMatchObject({
      runtime: having('skipped', /named by its addresses/),
      members: having('warning', /not reached from here: node-2/, /CONCLAVE_ADMIN_URL/),
      confinement: having('ok', /confined by landlock 9$/),
      move: having('ok', /from node-2 to node-1/),
      'lost-node': having('skipped', /"conclave up"/),
    });
    const [{ name }] = asked('deploy') as unknown as [{ name: string }];
    expect(asked('delete')).toMatchObject([{ agent: name }]);
  });

  it('a wrong port fails the phase of the addresses, with exit code 3', async () => {
    const { code, phase } = await verify({ admin: `127.0.0.1:${await freePorts()}` });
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
    expect(asked('deploy')).toEqual([]);
  });

  it('a paused cluster is no failure: the phases that need an agent are skipped with the reason', async () => {
    here.node.answers.deploy = () => errors.clusterPaused({ reason: 'the cluster is paused' });
    const { code, phase } = await verify();
    expect(code).toBe(0);
    expect(phase).toMatchObject({ deployment: having('warning', /paused/), task: having('skipped', /paused/) });
    expect(asked('delete')).toEqual([]);
  });

  it('an address of another cluster fails the phase of the members', async () => {
    const other = await serve({ self: '12D3KooWstranger' });
    other.node.readiness = { ready: false, reason: 'it has not joined' };
    const { phase } = await verify({ admin: `${here.url},${other.url}` }).finally(() => other.server.close());
    expect(phase['members']).toMatchObject(having('failed', new RegExp(other.url)));
  });

  it('without a majority the verdict names the voters to bring back, and nothing is deployed', async () => {
    const nodes = [1, 2, 3].map((n) =>
      nodeView(n, { admin: here.url, voter: true, status: n === 1 ? 'active' : 'inactive' }),
    );
    here.node.answers.nodes = ({ consistency }) => (consistency === 'linearizable' ? errors.leaderUnknown({}) : nodes);
    const { code, phase } = await verify();
    expect(code).toBe(3);
    expect(phase).toMatchObject({
      members: having('failed', /1 of 3 members up/),
      leader: having('failed', /1 of 3 voters/, /Bring back 1 of node-2, node-3/),
    });
    expect(asked('deploy')).toEqual([]);
  });

  it('a member whose confinement has gaps is named in a warning', async () => {
    const confinement = { mechanism: 'seccomp', gaps: ['files', 'signals'] };
    const nodes = [1, 2, 3].map((n) => nodeView(n, { admin: here.url, voter: true, ...(n === 2 && { confinement }) }));
    here.node.answers.nodes = () => nodes;
    const { phase } = await verify();
    const text = /^on node-2, with the confinement "seccomp", .* files and keys, the node by a signal$/;
    expect(phase['confinement']).toMatchObject(having('warning', text, /Landlock/));
  });

  it('a task that takes effect twice fails its phase', async () => {
    here.node.answers.task = ({ agent, task }) => ({ agent, task, value: Buffer.from(String(asked('task').length)) });
    const { code, phase } = await verify();
    expect(code).toBe(1);
    expect(phase).toMatchObject({ task: having('failed', /counted 2 tasks.*sent 1/), cleanup: { result: 'ok' } });
  });

  it('a move that loses the state fails its phase', async () => {
    here.node.answers.task = ({ agent, task }) => ({ agent, task, value: Buffer.from('1') });
    expect((await verify()).phase['move']).toMatchObject(having('failed', /counted 1 tasks.*sent 2/));
  });

  it('a cleanup that fails names the command that deletes the agent', async () => {
    here.node.answers.delete = () => errors.leaderUnknown({});
    const { code, phase } = await verify();
    expect(code).toBe(1);
    expect(phase['cleanup']).toMatchObject(having('failed', /leaderUnknown/, /conclave delete verify-\w{8}/));
  });
});
