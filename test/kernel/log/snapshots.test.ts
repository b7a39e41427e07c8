import { describe, expect, test } from 'vitest';
import { kv } from '../../../node/features/kv/module.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { readLog } from '../../../node/kernel/log/log-records.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { encodeState } from '../../../node/kernel/state/state-snapshot.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';

const settings = {
  ...defaultSettings,
  compactEntries: 40,
  keptEntries: 2,
  snapshotStepAgents: 5,
  snapshotPartBytes: 512,
};
const ignored = {
  applied: () => {},
  snapshotInstalled: () => {},
  leadershipChanged: () => {},
  leaderReady: () => {},
  siteLinked: () => {},
};

/** The only voter of a cluster, on a disk in memory. */
class Voter {
  readonly disk: Map<string, Uint8Array>;
  readonly batches: Write[][] = [];
  readonly log: ReplicatedLog;
  readonly #context: Context;

  constructor(disk = new Map<string, Uint8Array>()) {
    this.disk = disk;
    const context = { self: 'n1', start: 's', settings, out: new Outbox(), random: () => 0.5, nowMs: 0, wallMs: 1 };
    this.#context = context as unknown as Context;
    this.log = new ReplicatedLog(this.#context, readLog(disk), ignored, modules);
    if (disk.size === 0) this.log.foundCluster('c', ['n1'], () => {});
    else this.log.raft.campaign(0);
    this.#write();
  }

  deploy(agents: number): void {
    const spec = { agentType: 't', source: 'code', strategy: 'least_loaded', capabilities: [], holders: 1 };
    for (let n = 0; n < agents; n++) {
      this.log.propose({
        kind: 'agentsCreate',
        ...spec,
        base: 'a',
        count: 1,
        name: undefined,
        request: undefined,
      });
      this.#write();
    }
  }

  /** Deploys agents until a snapshot begins. */
  fillLog(): void {
    while (!this.isCompacting) this.deploy(1);
  }

  get isCompacting(): boolean {
    return this.log.deadlineMs() < this.#context.nowMs + 1_000;
  }

  /** Writes a key, or deletes it. */
  set(key: string, value?: string): void {
    this.log.propose(value === undefined ? { kind: 'kvDelete', key } : { kind: 'kvPut', key, value: toBytes(value) });
    this.#write();
  }

  run(ms: number): void {
    const untilMs = this.#context.nowMs + ms;
    while (this.log.deadlineMs() <= untilMs) this.step();
    this.#context.nowMs = untilMs;
  }

  stores(text: string): boolean {
    return this.disk.values().some((value) => Buffer.from(value).includes(text));
  }

  step(): void {
    this.#context.nowMs = this.log.deadlineMs();
    this.log.tick();
    this.#write();
  }

  finishSnapshot(): void {
    while (this.isCompacting) this.step();
  }

  #write(): void {
    const { out } = this.#context;
    for (let rounds = 0; rounds < 5; rounds++) {
      this.log.flush();
      for (const effect of out.take()) {
        if (effect.type !== 'persist') continue;
        this.batches.push(effect.writes);
        for (const { key, value } of effect.writes)
          if (value === undefined) this.disk.delete(key);
          else this.disk.set(key, value.slice());
        out.persisted(effect.id);
      }
    }
  }
}

const agentsOf = ({ log }: Voter): string[] => [...log.state.agents.keys()];
const partsOn = (disk: Map<string, Uint8Array>): number =>
  [...disk.keys()].filter((key) => key.startsWith(keys.snapshotParts)).length;

describe('the snapshot of a large state', () => {
  test('the snapshot has the state at its index, though the log continued between the steps', () => {
    const voter = new Voter();
    voter.fillLog();
    const { index } = voter.log.state;
    const expected = encodeState(voter.log.state);
    while (voter.log.raft.snapshotIndex === 0) {
      voter.deploy(1);
      voter.step();
    }
    expect(readLog(voter.disk).snapshot).toMatchObject({ index, data: expected });
  });

  test('no batch has more than one part, or removes more than a few entries', () => {
    const voter = new Voter();
    voter.fillLog();
    voter.batches.length = 0;
    voter.finishSnapshot();
    const bytes = voter.batches.map((writes) => writes.reduce((sum, { value }) => sum + (value?.byteLength ?? 0), 0));
    expect(Math.max(...bytes)).toBe(settings.snapshotPartBytes);
    expect(Math.max(...voter.batches.map(({ length }) => length))).toBeLessThanOrEqual(12);
    expect(readLog(voter.disk).entries).toHaveLength(settings.keptEntries);
  });

  test('a node that crashes after any step starts with all agents, and its next snapshot removes unused parts', () => {
    const voter = new Voter();
    voter.fillLog();
    voter.finishSnapshot();
    voter.fillLog();
    const disks = [];
    for (; voter.isCompacting; voter.step()) disks.push(new Map(voter.disk));
    expect(disks.length).toBeGreaterThan(20);
    for (const disk of disks) {
      const restarted = new Voter(disk);
      expect(agentsOf(restarted)).toEqual(agentsOf(voter));
      restarted.fillLog();
      restarted.finishSnapshot();
      expect(partsOn(disk)).toBe(Math.ceil(restarted.log.raft.snapshotBytes / settings.snapshotPartBytes));
    }
  });

  test('the log of a larger state grows longer before the next snapshot', () => {
    const voter = new Voter();
    voter.deploy(400);
    voter.finishSnapshot();
    voter.fillLog();
    voter.finishSnapshot();
    const { snapshotIndex } = voter.log.raft;
    voter.fillLog();
    expect(voter.log.state.index - snapshotIndex).toBeGreaterThan(100);
  });
});

describe('a value that was deleted or replaced', () => {
  test.each([
    { agents: 0, next: undefined },
    { agents: 0, next: 'another' },
    { agents: 50, next: undefined },
  ])('leaves the disk of a quiet cluster with $agents agents, which then rests', ({ agents, next }) => {
    const voter = new Voter();
    voter.set('k', 'erased');
    voter.deploy(agents);
    voter.set('other', 'stays');
    voter.run(60_000);
    voter.set('k', next);
    expect(voter.stores('erased')).toBe(true);
    voter.run(30_000);
    expect([voter.stores('erased'), voter.log.deadlineMs()]).toEqual([false, Number.POSITIVE_INFINITY]);
    expect(new Voter(voter.disk).log.state.of(kv).byKey.has('other')).toBe(true);
  });

  test('leaves it after a restart, also from an entry that the snapshot covers', () => {
    const voter = new Voter();
    while (voter.log.raft.lastIndex < settings.compactEntries - 2) voter.set(`k${voter.log.raft.lastIndex}`, 'stays');
    voter.set('k', 'erased');
    voter.set('k');
    expect([voter.log.raft.snapshotIndex, voter.stores('erased')]).toEqual([settings.compactEntries, true]);
    const restarted = new Voter(voter.disk);
    restarted.run(30_000);
    expect(restarted.stores('erased')).toBe(false);
  });

  test('leaves it while further ones follow, whose entries stay for followers that lag', () => {
    const voter = new Voter();
    for (let n = 0; n < 30; n++) {
      voter.set('k', `value ${n}.`);
      voter.run(1_000);
      expect([voter.stores(`value ${n - 20}.`), voter.log.raft.base.index < voter.log.raft.lastIndex]).toEqual([
        false,
        true,
      ]);
    }
  });
});
