import { expect, it } from 'vitest';
import { nodeJson } from '../../node/http/json/views.ts';
import type { NodeView } from '../../node/kernel/interface/views.ts';
import type { AgentSummary, ClusterEvent } from '../../web/client/answers.ts';
import { type Observed, problemsOf } from '../../web/cluster/problems.ts';
import { drainView, nodeView } from '../fixtures/views.ts';

const nowMs = 1_700_000_000_000;
const dead = { membership: 'dead', reachable: false, status: 'inactive' } as const;

/** Three voters; `changes` apply to them in order. */
const nodes = (...changes: Partial<NodeView>[]) =>
  [1, 2, 3].map((n) => nodeJson(nodeView(n, { voter: true, ...changes[n - 1] })));
const problems = (observed: Partial<Observed>) =>
  problemsOf({ nodes: nodes(), agents: [], events: [], deadLetters: [], notReady: undefined, nowMs, ...observed });
const titles = (observed: Partial<Observed>): string[] => problems(observed).map(({ title }) => title);

function agent(id: string, changes: Partial<AgentSummary>): AgentSummary {
  return { id, type: 'counter', status: 'active', host: null, reason: null, stuck: false, moving: false, ...changes };
}

it('a cluster whose nodes and agents answer has no problems, also while an agent moves or a node has left', () => {
  const agents = [agent('a', {}), agent('b', { status: 'recovering', moving: true })];
  const left = { membership: 'left', status: 'left', reachable: false, voter: false } as const;
  expect(titles({ nodes: nodes({}, {}, left), agents })).toEqual([]);
});

it('the most urgent problem comes first', () => {
  const agents = [agent('a', { status: 'pending' }), agent('b', { status: 'recovering', stuck: true })];
  expect(titles({ nodes: nodes({ status: 'draining', drain: drainView() }, dead), agents })).toEqual([
    'node-2 is dead',
    'b is stuck',
    'The loss of one more voter would stop the cluster',
    'a waits for a node',
    'node-1 is draining',
  ]);
});

it('paused agents are listed with the command that resumes them', () => {
  const reason = 'the cluster is paused: "conclave restore --resume" lets it run';
  const agents = ['a', 'b'].map((id) => agent(id, { status: 'paused', reason }));
  expect(problems({ agents })).toMatchObject([
    { title: 'a, b are paused', cause: expect.stringContaining('--resume') },
  ]);
});

it('a lost majority names the voters to bring back', () => {
  const [first] = problems({ nodes: nodes({}, { reachable: false }, { reachable: false }), notReady: 'no leader' });
  expect(first).toMatchObject({ tone: 'bad', cause: '1 of 3 voters can be reached, and a majority needs 2.' });
  expect(first?.advice).toContain('Bring back node-2, node-3');
});

it('thousands of agents with the same problem make one entry', () => {
  const agents = Array.from({ length: 2_000 }, (_, at) =>
    agent(`a-${at}`, { status: 'pending', reason: 'all are full' }),
  );
  expect(problems({ agents })).toMatchObject([
    { title: 'a-0, a-1, a-2 and 1,997 more wait for a node', cause: 'a-0: all are full.' },
  ]);
});

it('a trouble of which only an event tells is listed for 15 minutes', () => {
  const event = (minutesAgo: number): ClusterEvent => ({
    index: 1,
    at_ms: nowMs - minutesAgo * 60_000,
    level: 'warn',
    kind: 'stateNearLimit',
    text: 'the state is large',
    details: { agent: 'a' },
  });
  expect(problems({ events: [event(14)] })).toMatchObject([{ link: { item: 'a', query: { panel: 'state' } } }]);
  expect(problems({ events: [event(16)] })).toEqual([]);
});
