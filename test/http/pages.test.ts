import { describe, expect, it } from 'vitest';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
const deploy = () => served.cluster.call('POST', '/agents/deploy', { agent_type: 'counter', name: 'a', count: 25 });

interface Listed {
  agents: { id: string }[];
  next: string | null;
}

/** All pages of the list of agents. */
async function pages(limit: number): Promise<string[][]> {
  const found: string[][] = [];
  for (let after: string | null = ''; after !== null;) {
    const more = after === '' ? '' : `&after=${encodeURIComponent(after)}`;
    const listed = (await served.send('GET', `/agents?limit=${limit}${more}`)).json() as Listed;
    found.push(listed.agents.map(({ id }) => id));
    after = listed.next;
  }
  return found;
}

describe('long lists', () => {
  it('agents are paginated', async () => {
    const { agents }: Listed = await deploy();
    const found = await pages(10);
    expect(found.map((page) => page.length)).toEqual([10, 10, 5]);
    expect(found.flat()).toEqual(agents.map(({ id }) => id));
    expect((await pages(25)).length).toBe(1);
  });

  it('a request without a limit gets all agents', async () => {
    await deploy();
    expect((await served.send('GET', '/agents')).json()).toMatchObject({ agents: { length: 25 }, next: null });
  });

  it('nodes are paginated', async () => {
    await served.cluster.add({});
    const answer = (await served.send('GET', '/nodes?limit=1')).json();
    expect(answer.nodes).toHaveLength(1);
    expect((await served.send('GET', `/nodes?after=${encodeURIComponent('zz/zz')}`)).json().nodes).toEqual([]);
  });

  it('a limit of 0 or above 1,000 is refused', async () => {
    for (const limit of ['0', '1001', 'x'])
      expect((await served.send('GET', `/agents?limit=${limit}`)).statusCode).toBe(400);
  });
});
