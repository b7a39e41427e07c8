import { expect, test } from 'vitest';
import type { Context } from '../../../node/core/interface/context.ts';
import { Outbox } from '../../../node/core/interface/outbox.ts';
import { Decisions } from '../../../node/core/log/decisions.ts';
import { defaultSettings } from '../../../node/core/model/settings.ts';
import type { Draft } from '../../../node/core/state-machine/command.ts';

const nothingStored = {
  hardState: { term: 0, vote: '' },
  entries: [],
  base: undefined,
  snapshot: undefined,
  committed: undefined,
  snapshotKeys: [],
};
const ignored = { applied: () => {}, snapshotInstalled: () => {}, leadershipChanged: () => {} };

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
  readonly decisions = new Decisions(this.#context, nothingStored, ignored);

  constructor() {
    this.decisions.foundCluster('c', ['n1'], () => {});
    this.write();
  }

  /** Ends all writes, and applies what they commit. */
  write(): void {
    for (let rounds = 0; rounds < 10; rounds++) {
      this.decisions.flush();
      for (const effect of this.#out.take()) if (effect.type === 'persist') this.#out.persisted(effect.id);
    }
    this.decisions.flush();
  }
}

const drainDone: Draft = { kind: 'drainDone', node: 'n9', since: 1, kept: [] };

test('proposeOnce proposes a command again only after the log has applied the one with the same name', () => {
  const leader = new Leader();
  const { decisions } = leader;
  let applied = 0;
  const propose = (topic: string, name: string): void =>
    decisions.proposeOnce(topic, name, drainDone, () => (applied += 1));
  const before = decisions.raft.lastIndex;
  for (const name of ['a', 'a', 'b']) propose('drain', name);
  propose('join', 'a');
  expect(decisions.raft.lastIndex - before).toBe(3);
  expect([decisions.isProposed('drain', 'a'), decisions.isProposed('drain', 'c')]).toEqual([true, false]);
  expect(decisions.countProposed('drain')).toBe(2);
  leader.write();
  expect(applied).toBe(3);
  expect([decisions.isProposed('drain', 'a'), decisions.countProposed('drain')]).toEqual([false, 0]);
  propose('drain', 'a');
  expect(decisions.raft.lastIndex - before).toBe(4);
});

test('a command that was refused at once may be proposed again', () => {
  const decisions = new Leader().decisions;
  const outcomes: boolean[] = [];
  const tooLarge: Draft = { ...drainDone, kept: ['x'.repeat(4 * 1024 * 1024)] };
  for (const draft of [tooLarge, drainDone]) decisions.proposeOnce('drain', 'a', draft, ({ ok }) => outcomes.push(ok));
  expect(outcomes).toEqual([false]);
  expect(decisions.isProposed('drain', 'a')).toBe(true);
});

test('a command whose term is over may be proposed again', () => {
  const leader = new Leader();
  const { decisions } = leader;
  decisions.proposeOnce('drain', 'a', drainDone);
  const newer = { term: decisions.raft.term + 1, pre: false, lastIndex: 0, lastTerm: 0, transfer: true };
  decisions.raft.receive('n2', { type: 'voteRequest', body: newer }, 0);
  expect(decisions.isProposed('drain', 'a')).toBe(false);
  decisions.raft.campaign(0);
  leader.write();
  expect(decisions.isReady()).toBe(true);
  decisions.proposeOnce('drain', 'a', drainDone);
  expect([decisions.isProposed('drain', 'a'), decisions.countProposed('drain')]).toEqual([true, 1]);
});
