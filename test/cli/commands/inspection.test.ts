import { describe, expect, it } from 'vitest';
import { nodesTable } from '../../../node/cli/commands/status.ts';
import { nodeJson } from '../../../node/http/json/views.ts';
import { agentView, nodeView } from '../../fixtures/views.ts';
import { atNode } from '../run.ts';

type AgentView = ReturnType<typeof agentView>;

describe('the table of nodes', () => {
  it('nodes shows the health of the nodes, and why one is degraded', () => {
    const health = { score: 40, degradedSinceMs: 0, reason: 'its disk takes 280 ms' };
    const text = nodesTable([nodeView(1), nodeView(2, { health }), nodeView(3, { health: undefined })].map(nodeJson));
    expect(text).toMatch(/health/);
    expect(text.split('\n').at(-1)).toMatch(
      /node-2 is degraded since 1970-01-01T00:00:00.000Z and gets no new agents: its disk takes 280 ms/,
    );
  });
});

describe('the status of a large cluster', () => {
  const here = atNode();

  async function statusOf(agents: AgentView[], ...argv: string[]) {
    here.node.intercepts.status = async (_, real) => ({ ...(await real()), agents });
    return here.conclave('status', ...argv);
  }
  const well = (count: number) => Array.from({ length: count }, (_, at) => agentView(`counter-${at + 1}`));

  it('status lists twenty agents, and counts more', async () => {
    expect((await statusOf(well(20))).out).toContain('counter-20');
    const { out } = await statusOf(well(21));
    expect(out).not.toContain('counter-');
    expect(out).toContain('No agent needs attention.\n"conclave agents" lists all 21 agents.\n');
  });

  it('status counts by type and status, shows the most urgent agents, and has all of them in JSON', async () => {
    const waiting = well(30).map(({ id }) => agentView(`waiting-${id}`, { type: 'desk', status: 'pending' }));
    const crashLoop = {
      failures: 3,
      reason: 'it throws',
      since: 1,
      sinceMs: 0,
      nextMs: 0,
      earlier: 0,
      epoch: 1,
      placements: 1,
    };
    const agents = [...well(500), ...waiting, agentView('broken', { status: 'crash_looping', crashLoop })];
    const { out } = await statusOf(agents);
    expect(out).toMatch(/│ type +│ agents │ active │ crash_looping │ pending │\n│ counter │ 501 +│ 500 +│ 1 +│ 0 +│/);
    expect(out).toMatch(/│ desk +│ 30 +│ 0 +│ 0 +│ 30 +│/);
    expect(out).toMatch(/31 agents need attention, these 10 most urgently:\n.*\n.*\n│ broken .*it throws/);
    expect(out.match(/│ waiting-/g)).toHaveLength(9);
    expect((await statusOf(agents, '--json')).json()).toHaveProperty('agents.length', 531);
  });

  it('status counts the rarest of many types in one row', async () => {
    const { out } = await statusOf(well(50).map((agent) => ({ ...agent, type: agent.id })));
    expect(out).toMatch(/│ 30 other types │ 30 +│ 30 +│/);
  });
});

describe('placement', () => {
  const here = atNode({ nodes: [{ CONCLAVE_CAPABILITIES: 'gpu' }, {}] });

  const { conclave } = here;
  const many = Array.from({ length: 20 }, (_, at) => ({ node: `n${at}`, name: `n${at}`, reason: 'is degraded' }));
  const hint = 'fits with 200 MB more memory';
  const lacking = { node: 'n', name: 'node-9', reason: 'lacks 200 MB of memory', hint };

  describe('explain', () => {
    it('explain shows where an agent is and why, the present choice, and what every other node lacks', async () => {
      await here.cluster.deploy('counter', { capabilities: ['gpu'] });
      const chosen = expect.stringMatching(/^ {2}node-1: .*cpu.* \(score \d+\.\d\d\)$/);
      const rejected = expect.stringMatching(/^ {2}not node-2: lacks .*gpu.*, but fits .*gpu/);
      const { code, out } = await conclave('explain', 'counter');
      expect(code).toBe(0);
      expect(out.split('\n')).toEqual([
        expect.stringMatching(/^counter is on node-1 since [\d-]+T[\d:.]+Z \(active\)\. Reason: deployed$/),
        'node-1 would be chosen now, too.',
        'When it was decided, least_loaded thought of the nodes:',
        chosen,
        rejected,
        'If it were placed now, by least_loaded:',
        chosen,
        rejected,
        '',
      ]);
      expect((await conclave('explain', 'counter', '--json')).json()).toMatchObject({ agent: 'counter', now: {} });
    });

    it('explain shows only current reasons for an agent without a node, and the first of many nodes', async () => {
      const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [lacking, ...many] };
      const nowhere = { host: undefined, hostName: undefined, sinceMs: undefined, status: 'pending' as const };
      const text = 'it waits for a node';
      await here.cluster.deploy('big');
      here.node.intercepts.explain = async (_, real) => ({
        ...(await real()),
        ...nowhere,
        reason: 'none',
        text,
        decision,
        now: decision,
      });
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
    await here.cluster.deploy('counter');
    here.node.intercepts.agent = async (_, real) => ({ ...(await real()), decision });
    const { out } = await conclave('agent', 'counter');
    expect(out).toMatch(/not node-9: lacks 200 MB of memory, but fits with 200 MB more memory/);
    expect(out).toMatch(/and 3 more that could take it, 70 more that could not: 70 lack a capability/);
  });
});

describe('history and logs', () => {
  const here = atNode({ nodes: 2, agents: ['counter'] });

  it('state --history prints what each step changed, oldest first', async () => {
    await here.cluster.task('counter', { add: 2 });
    await here.conclave('migrate', 'counter', 'node-2', '--wait');
    await here.conclave('task', 'counter', '{"add":1}', '--id', 'order-5');
    const { epoch } = await here.cluster.agent('counter');
    const { code, out } = await here.conclave('state', 'counter', '--history');
    expect(code).toBe(0);
    expect(out.trimEnd().split('\n')).toEqual([
      'The history begins where the agent was moved to node-2 or restarted there.',
      expect.stringMatching(/^step 1 {2}[\d-]+T[\d:.]+Z {2}epoch \d+$/),
      '  {"totalCount":2}',
      expect.stringMatching(new RegExp(`^step 2  \\S+Z  epoch ${epoch}  task order-5$`)),
      '  ~ totalCount: 2 → 3',
    ]);
  });

  it('logs with --admin prints the last lines from the host, without control characters', async () => {
    await here.conclave('migrate', 'counter', 'node-2', '--wait');
    for (const line of ['old', '\u001b[32mgreen\u001b[0m\rline']) here.cluster.node(2).print('counter', line);
    expect(await here.conclave('logs', 'counter', '--lines', '1')).toMatchObject({
      code: 0,
      out: '1970-01-01T00:00:01.000Z  node-2  green line\n',
      err: '',
    });
    expect((await here.conclave('logs', 'counter')).err).toContain('Lines from before a move');
  });

  it("logs with --admin says that a node's log is on its machine", async () => {
    const { code, err } = await here.conclave('logs', 'node-2', '--name', 'not-on-this-machine');
    expect([code, err]).toEqual([1, expect.stringContaining('"node-2" is a node')]);
  });
});
