import { describe, expect, it } from 'vitest';
import { registrantView } from '../../../http/registrants/registrant-view.ts';
import { atNode } from '../../run.ts';

const here = atNode();

describe('conclave containers', () => {
  it('lists each container, and says below the table why one is not active', async () => {
    here.node.answers.registrants = () => [
      registrantView({ score: 90, agents: ['a', 'b'] }),
      registrantView({ id: 'late-9', state: 'registering', reason: 'node-1: no answer\u001b[2J' }),
    ];
    const { out } = await here.conclave('containers');
    expect(out).toMatch(/worker-7 +│ active +│ http:\/\/10.0.0.7:8001 │ gpu +│ 4 CPU, 2048.0 MB │ 90 +│ 2 /);
    expect(out).toContain('\nlate-9 is registering: node-1: no answer [2J\n');
  });

  it('shows one container by its name, also as JSON', async () => {
    expect((await here.conclave('containers', 'worker')).out).toContain('reached by    node-1');
    expect((await here.conclave('containers', 'worker', '--json')).json()).toMatchObject({
      id: 'worker-7',
      score: null,
    });
  });

  it('removes the container that a name stands for', async () => {
    expect((await here.conclave('containers', 'remove', 'worker')).code).toBe(0);
    expect(here.node.asked.at(-1)).toMatchObject({ type: 'deregister', registrant: 'worker-7', asAdmin: true });
  });

  it('up refuses a network that is none before it makes any node', async () => {
    const { code, err } = await here.conclave('up', '3', '--registrant-networks', '10.0.0.0/33');
    expect([code, err]).toEqual([2, expect.stringContaining('such as 172.18.0.0/16')]);
  });
});
