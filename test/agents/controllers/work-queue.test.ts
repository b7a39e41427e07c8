import { describe, expect, test, vi } from 'vitest';
import { LeaderAlone } from '../../../bench/leader-alone.ts';
import { WorkQueue } from '../../../node/agents/controllers/work-queue.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';
import type { Load } from '../../../node/kernel/wire/message.ts';
import { ChangeFeed, Changes } from '../../../node/lib/change-feed.ts';

function leaderOf(nodes: number, agents: number): LeaderAlone {
  const leader = new LeaderAlone(nodes);
  leader.deploy(agents);
  leader.idle(1_000);
  return leader;
}

const isOn = (node: string) => (agent: AgentRecord) => agent.placement?.holders.includes(node) === true;

/** The agents whose records the leader reads during some work. Fails if it goes through all of them. */
function agentsRead({ state: { agents } }: LeaderAlone, work: () => void): Set<string> {
  const get = vi.spyOn(agents, 'get');
  const scans = (['values', 'keys', 'entries', 'forEach', Symbol.iterator] as const).map((scan) =>
    vi.spyOn(agents, scan),
  );
  work();
  for (const scan of scans) expect(scan).not.toHaveBeenCalled();
  const read = new Set(get.mock.calls.map(([id]) => id));
  vi.restoreAllMocks();
  return read;
}

/** How often the leader reads the record of a member during some work. Fails if it goes through all of them. */
function memberReads({ state }: LeaderAlone, work: () => void): number {
  let reads = 0;
  for (const member of state.members.values()) {
    const { node } = member;
    const get = (): string => {
      reads += 1;
      return node;
    };
    Object.defineProperty(member, 'node', { get });
  }
  const get = vi.spyOn(state.members, 'get');
  const scans = (['values', 'keys', 'entries', 'forEach', Symbol.iterator] as const).map((scan) =>
    vi.spyOn(state.members, scan),
  );
  work();
  for (const scan of scans) expect(scan).not.toHaveBeenCalled();
  reads += get.mock.calls.length;
  vi.restoreAllMocks();
  return reads;
}

describe('the work of a leader', () => {
  test.each<[string, (leader: LeaderAlone) => void]>([
    ['while nothing changes', (leader) => leader.idle(10_000)],
    ['when some agents are deployed', (leader) => leader.deploy(3)],
  ])('a leader of 800 reads no more members than a leader of 100 %s', (_, work) => {
    const [few = 0, many] = [100, 800].map((nodes) => {
      const leader = leaderOf(nodes, 20);
      // The last members become learners after a pause.
      leader.idle(5_000);
      return memberReads(leader, () => work(leader));
    });
    expect(many).toBeLessThanOrEqual(1.1 * few);
  });

  test('a leader looks at no agent while nothing changes', () => {
    const leader = leaderOf(20, 200);
    expect(agentsRead(leader, () => leader.idle(10_000)).size).toBe(0);
  });

  test('a leader looks only at the new agents when some are deployed', () => {
    const leader = leaderOf(20, 200);
    expect(agentsRead(leader, () => leader.deploy(3)).size).toBe(3);
    expect(leader.state.agents.unsettled()).toEqual([]);
  });

  test('a leader looks only at the agents of a dead node, and replaces that node for all of them', () => {
    const leader = leaderOf(20, 200);
    const concerned = [...leader.state.agents.values()].filter(isOn('node-2')).map(({ id }) => id);
    expect(concerned.length).toBeGreaterThan(10);
    expect(agentsRead(leader, () => leader.lose('node-2'))).toEqual(new Set(concerned));
    expect([...leader.state.agents.values()].filter(isOn('node-2'))).toEqual([]);
  });

  test('agents with too few holders get a node that joins, although nothing happened to theirs', () => {
    const leader = leaderOf(2, 4);
    leader.join('node-3');
    expect([...leader.state.agents.values()].filter(isOn('node-3'))).toHaveLength(4);
  });

  test('agents get a holder on a site that is new in a large cluster', () => {
    const leader = leaderOf(20, 4);
    leader.join('node-21', 'another site');
    expect(leader.state.agents.on(['node-21'])).toHaveLength(4);
  });
});

test.each(['silence', 'engine'])(
  'the agents of a node are queued when trouble with its %s begins or ends',
  (trouble) => {
    const { state } = leaderOf(10, 20);
    let troubled = '';
    const reports = new ChangeFeed();
    const queue = new WorkQueue(
      state,
      { silent: () => (trouble === 'silence' ? [troubled] : []) },
      {
        of: (node) => ({ engineDown: trouble === 'engine' && node === troubled }) as Load,
        watch: () => new Changes(reports, () => []),
      },
    );
    const takeAll = (): AgentRecord[] => {
      queue.look();
      const agents = queue.agents();
      for (const { id } of agents) queue.remove(id);
      return agents;
    };
    expect(takeAll()).toHaveLength(20);
    for (const now of ['node-4', '']) {
      troubled = now;
      if (trouble === 'engine') reports.add('node-4');
      expect(takeAll()).toEqual([...state.agents.values()].filter(isOn('node-4')));
      expect(takeAll()).toEqual([]);
    }
  },
);

describe('the holders in a large cluster', () => {
  const holdersBy = ({ state }: LeaderAlone, host: string): Set<string> =>
    new Set(state.agents.on([host]).flatMap(({ placement }) => (placement?.host === host ? placement.holders : [])));

  test('all agents of a host have their replicas on its four neighbours', () => {
    const leader = new LeaderAlone(30, (number) => `node-${number + 9}`);
    leader.deploy(600);
    const near = [18, 19, 20, 21, 22].map((number) => `node-${number}`);
    expect(near).toEqual(expect.arrayContaining([...holdersBy(leader, 'node-20')]));
    const counts = [...leader.state.agents.countsByHolder.values()];
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(4);
  });

  test('a node on another site gets a replica from every host, however far away it is on the ring', () => {
    const leader = new LeaderAlone(100);
    leader.join('remote', 'other-site');
    leader.deploy(101);
    expect([...leader.state.agents.values()].every(isOn('remote'))).toBe(true);
  });
});
