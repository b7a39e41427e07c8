import { expect, test } from 'vitest';
import type { Configuration } from '../../../consensus/configuration.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Decisions } from '../../../node/kernel/log/decisions.ts';
import type { Detector } from '../../../node/kernel/membership/detector.ts';
import { VoterChanges } from '../../../node/kernel/membership/voter-changes.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';

/** The leader is n1. Of the founders n1, n2 and n3 the last one was lost before it became a member; n4 joined later. */
class Cluster {
  readonly state = new ClusterState();
  readonly refused: string[] = [];
  /** The time since n4's last reply to the leader. */
  readonly #answeredMs: number;
  readonly #context = { self: 'n1', nowMs: 0, settings: defaultSettings };
  #configuration: Configuration = { voters: ['n1', 'n2', 'n3'], learners: [] };

  constructor(answeredMs = 0) {
    this.#answeredMs = answeredMs;
    for (const node of ['n1', 'n2', 'n4']) {
      const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 9 };
      this.#commit({ kind: 'memberJoin', node, boot: 1, start: node, profile });
    }
  }

  #commit(draft: Draft): void {
    this.state.index += 1;
    const applied = apply(this.state, { ...draft, atMs: 0 }, this.state.index);
    if (!applied.ok) this.refused.push(applied.error.message);
  }

  /** Advances the time until the leader proposes no more changes; every node but n3 replies. */
  settle(forMs: number): Configuration {
    const answering = (node: string) => ({
      matchIndex: this.state.index,
      lastAckMs: node === 'n3' ? -1e9 : this.#context.nowMs - (node === 'n4' ? this.#answeredMs : 0),
    });
    const raft = {
      configuration: () => this.#configuration,
      learnerReplyDelayMs: 0,
      progress: () => new Map(['n2', 'n3', 'n4'].map((node) => [node, answering(node)])),
      lastIndex: 10,
    };
    const decisions = {
      state: this.state,
      raft,
      isReady: () => true,
      proposeOnce: (_topic: string, _name: string, draft: Draft) => this.#commit(draft),
      changeConfiguration: (configuration: Configuration) => {
        this.#configuration = configuration;
      },
    };
    const detector = { isSuspect: () => false, accusers: () => [], suspected: () => [] };
    const changes = new VoterChanges(
      this.#context as unknown as Context,
      decisions as unknown as Decisions,
      detector as unknown as Detector,
      () => 0,
    );
    for (const end = this.#context.nowMs + forMs; this.#context.nowMs < end; this.#context.nowMs += 100) changes.tick();
    return this.#configuration;
  }
}

test('a founder that was lost before it became a member is replaced as a voter, in a few entries', () => {
  const cluster = new Cluster();
  const { voters } = cluster.settle(60_000);
  expect([...voters].sort()).toEqual(['n1', 'n2', 'n4']);
  expect(cluster.refused).toEqual([]);
  expect(cluster.state.index).toBeLessThan(10);
});

test('a learner behind a relay, which replies four times less often than a voter, becomes a voter', () => {
  const { voters } = new Cluster(400).settle(60_000);
  expect([...voters].sort()).toEqual(['n1', 'n2', 'n4']);
});
