import { expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { waitersPerEntryMax } from '../../../node/kernel/log/proposals.ts';
import { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';

const nothingStored = {
  hardState: { term: 0, vote: '' },
  entries: [],
  base: undefined,
  snapshot: undefined,
  committed: undefined,
  snapshotKeys: [],
};
const ignored = {
  applied: () => {},
  snapshotInstalled: () => {},
  leadershipChanged: () => {},
  leaderReady: () => {},
  siteLinked: () => {},
};

/** The only voter of a cluster, with a disk that writes when `write` is called. */
class Leader {
  readonly #out = new Outbox();
  readonly #context = {
    self: 'n1',
    start: 's1',
    settings: defaultSettings,
    out: this.#out,
    random: () => 0.5,
    nowMs: 0,
    wallMs: 1_000,
  } as unknown as Context;
  readonly log = new ReplicatedLog(this.#context, nothingStored, ignored);

  constructor() {
    this.log.foundCluster('c', ['n1'], () => {});
    this.write();
    this.log.state.sessions.open('s', 1);
  }

  /** Ends all writes, and applies what they commit. */
  write(): void {
    for (let rounds = 0; rounds < 10; rounds++) {
      this.log.flush();
      for (const effect of this.#out.take()) if (effect.type === 'persist') this.#out.persisted(effect.id);
    }
    this.log.flush();
  }
}

const drainDone: Draft = { kind: 'drainDone', node: 'n9', since: 1, kept: [] };

test('proposeOnce proposes a command again only after the log has applied the one with the same name', () => {
  const leader = new Leader();
  const { log } = leader;
  let applied = 0;
  const propose = (topic: string, name: string): void => log.proposeOnce(topic, name, drainDone, () => (applied += 1));
  const before = log.raft.lastIndex;
  for (const name of ['a', 'a', 'b']) propose('drain', name);
  propose('join', 'a');
  expect(log.raft.lastIndex - before).toBe(3);
  expect([log.isProposed('drain', 'a'), log.isProposed('drain', 'c')]).toEqual([true, false]);
  expect(log.countProposed('drain')).toBe(2);
  leader.write();
  expect(applied).toBe(3);
  expect([log.isProposed('drain', 'a'), log.countProposed('drain')]).toEqual([false, 0]);
  propose('drain', 'a');
  expect(log.raft.lastIndex - before).toBe(4);
});

test('a command that was refused at once may be proposed again', () => {
  const log = new Leader().log;
  const outcomes: boolean[] = [];
  const tooLarge: Draft = { ...drainDone, kept: ['x'.repeat(4 * 1024 * 1024)] };
  for (const draft of [tooLarge, drainDone]) log.proposeOnce('drain', 'a', draft, ({ ok }) => outcomes.push(ok));
  expect(outcomes).toEqual([false]);
  expect(log.isProposed('drain', 'a')).toBe(true);
});

test('a command whose term is over may be proposed again', () => {
  const leader = new Leader();
  const { log } = leader;
  log.proposeOnce('drain', 'a', drainDone);
  const newer = { term: log.raft.term + 1, pre: false, lastIndex: 0, lastTerm: 0, transfer: true };
  log.raft.receive('n2', { type: 'voteRequest', body: newer }, 0);
  expect(log.isProposed('drain', 'a')).toBe(false);
  log.raft.campaign(0);
  leader.write();
  expect(log.isReady()).toBe(true);
  log.proposeOnce('drain', 'a', drainDone);
  expect([log.isProposed('drain', 'a'), log.countProposed('drain')]).toEqual([true, 1]);
});

/** Proposes a command of a session that is open, and returns the number of new entries. */
function attempt({ log }: Leader, serial: number, outcomes: (number | string)[] = []): number {
  const before = log.raft.lastIndex;
  log.propose({ kind: 'outcome', error: undefined, by: { session: 's', serial, lowest: 1 } }, (result) =>
    outcomes.push(result.ok ? result.index : result.error.code),
  );
  return log.raft.lastIndex - before;
}

test('a retry waits for the entry of its first attempt, and gets its result', () => {
  const leader = new Leader();
  const index = leader.log.raft.lastIndex + 1;
  const outcomes: number[] = [];
  expect([1, 2, 1].map((serial) => attempt(leader, serial, outcomes))).toEqual([1, 1, 0]);
  leader.write();
  expect(attempt(leader, 1, outcomes)).toBe(1);
  leader.write();
  expect(outcomes).toEqual([index, index, index + 1, index]);
});

test('the number of retries that wait for one entry is limited', () => {
  const leader = new Leader();
  const entries = Array.from({ length: waitersPerEntryMax + 2 }, () => attempt(leader, 1));
  expect(entries.slice(-3)).toEqual([0, 1, 0]);
});

test('a deposed leader answers the retries that wait, and refuses further ones', () => {
  const leader = new Leader();
  const { raft } = leader.log;
  const outcomes: string[] = [];
  attempt(leader, 1, outcomes);
  attempt(leader, 1, outcomes);
  const newer = { term: raft.term + 1, pre: false, lastIndex: 0, lastTerm: 0, transfer: true };
  raft.receive('n2', { type: 'voteRequest', body: newer }, 0);
  attempt(leader, 1, outcomes);
  leader.log.flush();
  expect(outcomes).toEqual(['notLeader', 'leaderUnknown', 'leaderUnknown']);
});
