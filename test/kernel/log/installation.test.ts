import { afterEach, describe, expect, test, vi } from 'vitest';
import type { RaftMessage } from '../../../consensus/message.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import { AgentCensus } from '../../../node/agents/requests/agent-census.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { readLog } from '../../../node/kernel/log/log-records.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { encodeState } from '../../../node/kernel/state/state-snapshot.ts';

const settings = {
  ...defaultSettings,
  compactEntries: 20,
  keptEntries: 0,
  snapshotStepAgents: 5,
  snapshotPartBytes: 1_024,
};
const ignored = {
  applied: () => {},
  snapshotInstalled: () => {},
  leadershipChanged: () => {},
  leaderReady: () => {},
  siteLinked: () => {},
};
const roundsMax = 20_000;

/** The log of one node, on a disk in memory. */
class Member {
  readonly disk: Map<string, Uint8Array>;
  readonly batches: Write[][] = [];
  readonly log: ReplicatedLog;
  readonly #context: Context;

  constructor(self: string, disk = new Map<string, Uint8Array>()) {
    this.disk = disk;
    const context = { self, start: 's', settings: { ...settings }, out: new Outbox(), random: () => 0.5 };
    this.#context = { ...context, nowMs: 0, wallMs: 1 } as unknown as Context;
    this.log = new ReplicatedLog(this.#context, readLog(disk), ignored);
  }

  /** One turn of the event loop. Returns the messages that the node sends. */
  turn(nowMs: number, from: string, messages: readonly RaftMessage[]): RaftMessage[] {
    const { out } = this.#context;
    this.#context.nowMs = nowMs;
    for (const message of messages) this.log.raft.receive(from, message, nowMs);
    this.log.tick();
    this.log.flush();
    return out.take().flatMap((effect) => {
      if (effect.type !== 'persist') return effect.type === 'send' ? [effect.message as RaftMessage] : [];
      this.batches.push(effect.writes);
      for (const { key, value } of effect.writes)
        if (value === undefined) this.disk.delete(key);
        else this.disk.set(key, value.slice());
      out.persisted(effect.id);
      return [];
    });
  }

  get isInstalling(): boolean {
    return this.log.raft.pendingSnapshot !== undefined;
  }

  get parts(): number {
    return [...this.disk.keys()].filter((key) => key.startsWith(keys.snapshotParts)).length;
  }
}

/** A single voter and its learner, which has 10 agents and has missed the deployment of 100 more. */
class Pair {
  readonly leader = new Member('leader');
  follower = new Member('follower');
  isConnected = true;
  nowMs = 0;
  /** What the follower sent in the last round. */
  replies: RaftMessage[] = [];

  constructor() {
    const { log } = this.leader;
    log.foundCluster('c', ['leader'], () => {});
    this.until(() => log.isReady());
    log.changeConfiguration({ voters: ['leader'], learners: ['follower'] });
    this.deploy(10);
    this.catchUp();
    this.until(() => readLog(this.follower.disk).committed?.index === log.raft.lastIndex);
    this.deployUnseen(100);
  }

  deploy(agents: number): void {
    const spec = { agentType: 't', source: 'code', strategy: 'least_loaded', capabilities: [], holders: 1 };
    const { log } = this.leader;
    for (let n = 0; n < agents; n++) {
      const request = `request-${log.raft.lastIndex}`;
      log.propose({ kind: 'agentsCreate', ...spec, base: 'a', count: 1, name: undefined, request });
    }
  }

  /** The leader deploys agents and compacts its log while the follower stands still. */
  deployUnseen(agents: number): void {
    const { raft } = this.leader.log;
    this.isConnected = false;
    this.until(() => raft.progress().get('follower')?.state !== 'snapshot');
    this.deploy(agents);
    this.until(() => raft.base.index === raft.lastIndex);
    this.isConnected = true;
  }

  round(): void {
    this.nowMs += 10;
    const sent = this.leader.turn(this.nowMs, 'follower', this.replies);
    this.replies = this.isConnected ? this.follower.turn(this.nowMs, 'leader', sent) : [];
  }

  until(isDone: () => boolean): void {
    for (let round = 0; !isDone(); round++) {
      if (round === roundsMax) throw new Error('The condition never became true.');
      this.round();
    }
  }

  catchUp(): void {
    this.until(() => this.follower.log.state.index === this.leader.log.raft.lastIndex);
  }
}

const stateOf = ({ log }: Member): string => new TextDecoder().decode(encodeState(log.state));
const sum = (numbers: readonly number[]): number => numbers.reduce((all, number) => all + number, 0);

afterEach(() => void vi.restoreAllMocks());

describe('a large snapshot from the leader', () => {
  test('no turn parses, indexes or writes more than one step of the snapshot', () => {
    const pair = new Pair();
    const parse = vi.spyOn(JSON, 'parse');
    const set = vi.spyOn(AgentTable.prototype, 'set');
    const turns: { parsed: number; indexed: number; written: number }[] = [];
    pair.follower.batches.length = 0;
    pair.until(() => {
      const parsed = sum(parse.mock.calls.map(([json]) => json.length));
      const writes = pair.follower.batches.splice(0).flat();
      turns.push({
        parsed,
        indexed: set.mock.calls.length,
        written: sum(writes.map(({ value }) => value?.length ?? 0)),
      });
      vi.clearAllMocks();
      return pair.follower.log.state.agents.size === 110;
    });
    expect(sum(turns.map(({ parsed }) => parsed))).toBeGreaterThan(15 * settings.snapshotPartBytes);
    expect(Math.max(...turns.map(({ parsed }) => parsed))).toBeLessThan(2 * settings.snapshotPartBytes);
    expect(Math.max(...turns.map(({ indexed }) => indexed))).toBe(settings.snapshotStepAgents);
    expect(Math.max(...turns.map(({ written }) => written))).toBe(settings.snapshotPartBytes);
    expect(stateOf(pair.follower)).toBe(stateOf(pair.leader));
    expect(stateOf(new Member('follower', pair.follower.disk))).toBe(stateOf(pair.leader));
  });

  test('the node answers heartbeats from its old state, and applies later entries after the switch', () => {
    const pair = new Pair();
    const { follower } = pair;
    pair.until(() => follower.isInstalling);
    pair.deploy(3);
    const replies = new Set<string>();
    for (; follower.isInstalling; pair.round()) {
      expect(follower.log.state.agents.size).toBe(10);
      for (const { type } of pair.replies) replies.add(type);
    }
    expect([...replies]).toEqual(['appendReply']);
    pair.catchUp();
    expect(follower.log.state.agents.size).toBe(113);
  });

  test('a node that crashes after any step starts with its old state', () => {
    const pair = new Pair();
    pair.until(() => pair.follower.isInstalling);
    const disks = [];
    for (; pair.follower.isInstalling; pair.round()) disks.push(new Map(pair.follower.disk));
    expect(disks.length).toBeGreaterThan(30);
    for (const disk of disks) {
      const restarted = new Member('follower', disk);
      restarted.turn(0, 'leader', []);
      expect(restarted.log.state.agents.size).toBe(10);
    }
  });

  test('the leader sends the snapshot again to a node that restarts unnoticed between two steps', () => {
    const pair = new Pair();
    pair.until(() => pair.follower.parts > 2);
    pair.follower = new Member('follower', pair.follower.disk);
    pair.catchUp();
    expect(stateOf(new Member('follower', pair.follower.disk))).toBe(stateOf(pair.leader));
  });

  test('a newer snapshot replaces the one in progress, and removes its parts', () => {
    const pair = new Pair();
    const { follower } = pair;
    pair.until(() => follower.parts > 10);
    pair.deployUnseen(100);
    const { snapshotIndex } = pair.leader.log.raft;
    // The older snapshot must not be installed before the newer one has arrived.
    vi.spyOn(follower.log.raft, 'installSnapshot').mockReturnValue(false);
    pair.until(() => follower.disk.has(keys.snapshotPartAhead(snapshotIndex, 0)));
    expect(follower.parts).toBe(1);
    vi.restoreAllMocks();
    pair.catchUp();
    expect(stateOf(new Member('follower', follower.disk))).toBe(stateOf(pair.leader));
  });

  test('the snapshot waits while the node is in a later term than its sender', () => {
    const pair = new Pair();
    const { follower } = pair;
    pair.until(() => follower.isInstalling);
    const empty = {
      previousIndex: 0,
      previousTerm: 0,
      entries: [],
      commitIndex: 0,
      leader: '',
      ageMs: 0,
      answersMs: 0,
    };
    const heartbeat: RaftMessage = { type: 'appendRequest', body: { ...empty, term: 9, round: 1 } };
    for (let round = 0; round < 200; round++) follower.turn(pair.nowMs + 10 * round, 'other', [heartbeat]);
    expect(follower.parts).toBe(Math.ceil(pair.leader.log.raft.snapshotBytes / settings.snapshotPartBytes));
    expect(follower.log.state.agents.size).toBe(10);
  });

  test('unchanged records are shared with the old state, and readers of the agents continue with the new one', () => {
    const pair = new Pair();
    const { state } = pair.follower.log;
    const record = state.agents.get('a-1');
    const census = new AgentCensus(state);
    const reader = {};
    state.agents.takeChanges(reader);
    expect(census.byStatus(() => 'pending').pending).toBe(10);
    pair.catchUp();
    expect(state.agents.get('a-1')).toBe(record);
    const walk = vi.spyOn(state.agents, Symbol.iterator);
    expect(census.byStatus(() => 'pending').pending).toBe(110);
    expect(walk).not.toHaveBeenCalled();
    expect(state.agents.takeChanges(reader)).toBeUndefined();
    pair.deploy(1);
    pair.catchUp();
    expect(state.agents.takeChanges(reader)).toEqual(new Set(['a-111']));
  });
});
