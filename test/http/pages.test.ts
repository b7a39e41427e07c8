import { describe, expect, it } from 'vitest';
import { nodeKey, nodesInOrder, pageOf } from '../../node/kernel/rpc/page.ts';
import { agentView, nodeView } from './fake-node.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster');
const agents = Array.from({ length: 25 }, (_, at) => agentView(`a-${at + 1}`));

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
  it('come in pages', async () => {
    served.node.answers.agents = (page) => pageOf(agents, ({ id }) => id, page);
    const found = await pages(10);
    expect(found.map((page) => page.length)).toEqual([10, 10, 5]);
    expect(found.flat()).toEqual(agents.map(({ id }) => id));
    expect((await pages(25)).length).toBe(1);
  });

  it('come whole if the request sets no limit', async () => {
    served.node.answers.agents = () => agents;
    expect((await served.send('GET', '/agents')).json()).toMatchObject({ agents: { length: 25 }, next: null });
    expect(served.node.asked).toEqual([{ type: 'agents' }]);
  });

  it('of nodes come in pages as well', async () => {
    served.node.answers.nodes = (page) => pageOf([nodeView(1), nodeView(2)], nodeKey, page, nodesInOrder);
    const answer = (await served.send('GET', '/nodes?limit=1')).json();
    expect(answer.nodes).toHaveLength(1);
    expect((await served.send('GET', `/nodes?after=${encodeURIComponent('zz/zz')}`)).json().nodes).toEqual([]);
  });

  it('have no pages of 0 or of more than 1,000 items', async () => {
    for (const limit of ['0', '1001', 'x'])
      expect((await served.send('GET', `/agents?limit=${limit}`)).statusCode).toBe(400);
  });
});
