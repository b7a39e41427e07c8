import { describe, expect, it } from 'vitest';
import { atNode } from '../../../cli/run.ts';
import { register, registrantNetworks } from '../../../fixtures/container.ts';
import { tokenWith } from '../../../fixtures/tokens.ts';
import { registrantView } from '../../../fixtures/views.ts';

const here = atNode({ variables: registrantNetworks });

describe('conclave containers', () => {
  it('lists each container, and says below the table why one is not active', async () => {
    const resources = { cpu_count: 4, memory_limit: 2 * 1024 ** 3 };
    const { id, url } = await register(here.cluster, 'worker', {
      protocol: 'earlier',
      capabilities: ['gpu'],
      resources,
    });
    await here.cluster.deploy('a', { agent_type: 'far', runtime: 'remote', protocol: 'earlier', count: 2 });
    await here.cluster.call('POST', `/registrants/${id}/heartbeat`, { score: 90 });
    here.node.intercepts.registrants = async (_, real) => [
      ...(await real()),
      registrantView({ id: 'late-9', state: 'registering', reason: 'node-1: no answer\u001b[2J' }),
    ];
    const { out } = await here.conclave('containers');
    expect(out).toMatch(new RegExp(`${id} +│ active +│ ${url} +│ gpu +│ 4 CPU, 2048.0 MB │ 90 +│ 2 `));
    expect(out).toContain('\nlate-9 is registering: node-1: no answer [2J\n');
  });

  it('shows one container by its name, also as JSON', async () => {
    const { id } = await register(here.cluster, 'worker');
    expect((await here.conclave('containers', 'worker')).out).toContain('reached by    node-1');
    expect((await here.conclave('containers', 'worker', '--json')).json()).toMatchObject({ id, score: null });
  });

  it("removes the container that a name stands for, also another token's", async () => {
    here.cluster.token = await tokenWith({ role: 'operate', sub: 'other' });
    await register(here.cluster, 'worker');
    expect((await here.conclave('containers', 'remove', 'worker')).code).toBe(0);
    expect((await here.cluster.call('GET', '/registrants')).registrants).toEqual([]);
  });

  it('up refuses a network that is none before it makes any node', async () => {
    const { code, err } = await here.conclave('up', '3', '--registrant-networks', '10.0.0.0/33');
    expect([code, err]).toEqual([2, expect.stringContaining('such as 172.18.0.0/16')]);
  });
});
