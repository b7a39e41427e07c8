import { describe, expect, test, vi } from 'vitest';
import { LeaderAlone } from '../../../bench/leader-alone.ts';
import { LossDelay, WorkQueue } from '../../../node/agents/controllers/work-queue.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import type { Load, NodeId } from '../../../node/kernel/wire/message.ts';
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

  test('agents with too few replicas get a node that joins, although nothing happened to theirs', () => {
    const leader = leaderOf(2, 4);
    leader.join('node-3');
    expect([...leader.state.agents.values()].filter(isOn('node-3'))).toHaveLength(4);
  });

  test('agents get a replica on a site that is new in a large cluster', () => {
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

describe('the replicas in a large cluster', () => {
  const holdersBy = ({ state }: LeaderAlone, host: string): Set<string> =>
    new Set(state.agents.on([host]).flatMap(({ placement }) => (placement?.host === host ? placement.holders : [])));

  test('all agents of a host have their replicas on its four neighbours', () => {
    const leader = new LeaderAlone(30, (number) => `node-${number + 9}`);
    leader.deploy(600);
    const near = [18, 19, 20, 21, 22].map((number) => `node-${number}`);
    expect(near).toEqual(expect.arrayContaining([...holdersBy(leader, 'node-20')]));
    const counts = [...leader.state.agents.replicaCounts.values()];
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(4);
  });

  test('a node on another site gets a replica from every host, however far away it is on the ring', () => {
    const leader = new LeaderAlone(100);
    leader.join('remote', 'other-site');
    leader.deploy(101);
    expect([...leader.state.agents.values()].every(isOn('remote'))).toBe(true);
  });
});

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };
const { fenceMs } = defaultSettings;

/** Nodes a, b and c. Node a was the host of agent `x`, which is now placed on b and does not answer there. */
class Scene {
  readonly state = new ClusterState();
  readonly asked: NodeId[] = [];
  fences: LossDelay;
  readonly context: Context;
  readonly #clock = { nowMs: 100 };
  index = 0;

  /** The leader is c by default. */
  constructor(self: NodeId = 'c') {
    const out = { sendUrgent: (node: NodeId) => void this.asked.push(node), report: () => {} };
    const context = { self, settings: defaultSettings, out };
    Object.defineProperty(context, 'nowMs', { get: () => this.#clock.nowMs });
    this.context = context as unknown as Context;
    this.fences = new LossDelay(this.context, this.state);
    for (const node of ['a', 'b', 'c']) this.join(node, 1);
    const wanted = {
      source: 's',
      name: 'x',
      base: 'x',
      count: 1,
      strategy: 'least_loaded',
      capabilities: [],
      holders: 2,
    };
    this.apply({ kind: 'agentsCreate', request: undefined, agentType: 't', ...wanted });
    this.place('a', ['a', 'b']);
    this.apply({ kind: 'agentActive', agent: 'x', epoch: this.index });
    this.place('b', ['b', 'c']);
  }

  apply(draft: Draft) {
    this.index += 1;
    this.state.index = this.index;
    return apply(this.state, { ...draft, atMs: 7 }, this.index);
  }

  join(node: NodeId, boot: number): void {
    const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 100 };
    this.apply({ kind: 'memberJoin', node, boot, start: `${node}${boot}`, profile });
  }

  get agent() {
    const agent = this.state.agents.get('x');
    if (agent === undefined) throw new Error('there is no x');
    return agent;
  }

  place(host: NodeId, holders: NodeId[], more: { loss?: number } = {}) {
    const after = this.agent.placement?.epoch ?? 0;
    const named = { agent: 'x', after, host, boot: 1, holders, reason: 'why', decision };
    return this.apply({ kind: 'agentPlace', ...named, ...more });
  }

  recover(after?: number) {
    const { active } = this.agent;
    const step = { active: active?.epoch ?? 0, from: 'b', epoch: active?.epoch ?? 0, sequence: 3 };
    return this.apply({
      kind: 'agentRecover',
      agent: 'x',
      ...step,
      missing: ['a'],
      lost: undefined,
      after,
    });
  }

  pass(ms: number): void {
    this.#clock.nowMs += ms;
    this.fences.tick();
  }

  get isOver(): boolean {
    return this.fences.isOver(this.agent);
  }
}

describe('an agent after an accepted loss', () => {
  test("the agent is not placed before its former host must have stopped, by the leader's clock since the decision", () => {
    const scene = new Scene();
    expect(scene.isOver).toBe(true);
    scene.pass(60_000);
    scene.recover();
    expect([scene.isOver, scene.fences.of(scene.agent)?.text]).toEqual([
      false,
      'it waits at most 8 s until its previous host, a, has certainly stopped',
    ]);
    scene.pass(fenceMs - 1);
    expect([scene.isOver, scene.fences.of(scene.agent)?.leftMs]).toEqual([false, 1]);
    scene.pass(1);
    expect([scene.isOver, scene.fences.of(scene.agent)]).toEqual([true, undefined]);
  });

  test('the next leader waits anew', () => {
    const scene = new Scene();
    scene.recover();
    scene.pass(fenceMs - 1);
    expect(scene.isOver).toBe(false);
    scene.fences = new LossDelay(scene.context, scene.state);
    scene.pass(fenceMs - 1);
    expect(scene.isOver).toBe(false);
    scene.pass(fenceMs);
    expect(scene.isOver).toBe(true);
  });

  test('the agent continues at once when its former host confirms the decision, and only then', () => {
    const scene = new Scene();
    scene.recover();
    const { index } = scene;
    scene.pass(0);
    scene.pass(600);
    expect(scene.asked).toEqual(['a', 'a']);
    scene.fences.onOver('b', { agent: 'x', index });
    scene.fences.onOver('a', { agent: 'x', index: index - 1 });
    scene.fences.onOver('a', { agent: 'y', index });
    expect(scene.isOver).toBe(false);
    scene.fences.onOver('a', { agent: 'x', index });
    expect(scene.isOver).toBe(true);
  });

  test('the agent continues at once when its former host has restarted, also if that is the leader', () => {
    const scene = new Scene();
    scene.recover();
    expect(scene.isOver).toBe(false);
    scene.join('a', 2);
    expect(scene.isOver).toBe(true);
    const own = new Scene('a');
    own.recover();
    expect(own.isOver).toBe(true);
  });

  test('the agent waits for every accepted loss, and a decision that ignored an earlier one is refused', () => {
    const scene = new Scene();
    scene.recover();
    const { index } = scene;
    expect(scene.isOver).toBe(false);
    scene.pass(fenceMs);
    expect(scene.recover()).toMatchObject({ ok: false, error: { code: 'agentNotStuck' } });
    expect(scene.isOver).toBe(true);
    expect(scene.recover(index)).toMatchObject({ ok: true });
    expect(scene.isOver).toBe(false);
  });

  test('placements and epochs from before the accepted loss are refused', () => {
    const scene = new Scene();
    const { placement } = scene.agent;
    scene.recover();
    const { index } = scene;
    expect(scene.place('c', ['c'])).toMatchObject({ ok: false });
    expect(scene.apply({ kind: 'agentActive', agent: 'x', epoch: placement?.epoch ?? 0 })).toMatchObject({ ok: false });
    expect(scene.place('c', ['c'], { loss: index - 1 })).toMatchObject({ ok: false });
    expect(scene.place('c', ['c'], { loss: index })).toMatchObject({ ok: true });
    expect(scene.apply({ kind: 'agentActive', agent: 'x', epoch: scene.index })).toMatchObject({ ok: true });
    expect(scene.agent.active?.holders).toEqual(['c']);
  });
});

describe('the deletion of an agent after an accepted loss', () => {
  test('the deletion awaits the former host, also after a snapshot and when the replacement is deleted in turn', () => {
    const scene = new Scene();
    scene.recover();
    const replacement = { ...scene.agent, placement: undefined, active: undefined, loss: undefined };
    scene.apply({ kind: 'agentDelete', agent: 'x' });
    const loaded = new ClusterState();
    loadState(loaded, encodeState(scene.state));
    expect(loaded.deletedAgents.get('x')).toEqual({ index: scene.index, holders: ['b'], awaitsFormerHost: true });
    loaded.changeAgent(replacement, {});
    loaded.deleteAgent(replacement, 99);
    expect(loaded.deletedAgents.get('x')).toEqual({ index: 99, holders: ['b'], awaitsFormerHost: true });
  });

  test('the deletion does not await the former host once the agent was placed again', () => {
    const scene = new Scene();
    scene.recover();
    scene.place('c', ['c'], { loss: scene.index });
    scene.apply({ kind: 'agentDelete', agent: 'x' });
    expect(scene.state.deletedAgents.get('x')).toEqual({ index: scene.index, holders: ['b'] });
  });
});
