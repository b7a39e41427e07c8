import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { agentView, explanationView } from '../../http/fake-node.ts';
import { run, type Served, serve } from '../run.ts';

let served: Served;
beforeEach(async () => {
  served = await serve();
});
afterEach(() => served.server.close());

const conclave = (...argv: string[]) => run([served.url], ...argv);
const many = Array.from({ length: 20 }, (_, at) => ({ node: `n${at}`, name: `n${at}`, reason: 'is degraded' }));
const hint = 'fits with 200 MB more memory';
const lacking = { node: 'n', name: 'node-9', reason: 'lacks 200 MB of memory', hint };

describe('explain', () => {
  it('explain shows where an agent is and why, the present choice, and what every other node lacks', async () => {
    const { code, out } = await conclave('explain', 'counter');
    expect(code).toBe(0);
    expect(out.split('\n')).toEqual([
      'counter is on node-2 since 2023-11-14T22:13:20.000Z (active). Reason: deployed',
      'node-2 would be chosen now, too.',
      'When it was decided, least_loaded thought of the nodes:',
      '  node-2: cpu 10 % (score 0.90)',
      '  not node-3: it is draining',
      'If it were placed now, by least_loaded:',
      '  node-2: cpu 10 % (score 0.90)',
      '  not node-3: is draining, but fits when it no longer drains',
      '',
    ]);
    expect((await conclave('explain', 'counter', '--json')).json()).toMatchObject({ agent: 'counter', now: {} });
  });

  it('explain shows only current reasons for an agent without a node, and the first of many nodes', async () => {
    const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [lacking, ...many] };
    const nowhere = { host: undefined, hostName: undefined, sinceMs: undefined, status: 'pending' as const };
    const text = 'it waits for a node';
    served.node.answers.explain = ({ agent }) =>
      explanationView(agent, { ...nowhere, reason: 'none', text, decision, now: decision });
    const { out } = await conclave('explain', 'big');
    expect(out).toMatch(
      /^big has no node \(pending\)\. Reason: none\nit waits for a node\.\nIf it were placed now, by least_loaded:\n {2}not node-9: /,
    );
    expect(out).toMatch(/n14: is degraded\n {2}and 0 more that could take it, 5 more that could not\n$/);
  });

  it('explain has examples in its help', async () => {
    expect((await conclave('explain', '--help')).out).toMatch(/conclave explain trading-1/);
  });
});

it('agent also shows what would have to change, and counts nodes that are not listed', async () => {
  const counted = { omitted: { ranked: 3, rejected: 70 }, rejections: { capability: 70 } };
  const decision = { strategy: 'least_loaded', node: 'n1', ranked: [], rejected: [lacking], ...counted };
  served.node.answers.agent = ({ agent }) => agentView(agent, { decision });
  const { out } = await conclave('agent', 'counter');
  expect(out).toMatch(/not node-9: lacks 200 MB of memory, but fits with 200 MB more memory/);
  expect(out).toMatch(/and 3 more that could take it, 70 more that could not: 70 lack a capability/);
});
