import { describe, expect, test } from 'vitest';
import {
  type BranchEntry,
  closedNumber,
  drawBranch,
  instanceName,
  isBranch,
  numberAfter,
  readInstanceName,
  whyNoAncestor,
} from '../../../node/agents/model/branch.ts';
import { idPattern } from '../../../node/kernel/interface/checks.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { createAgent } from '../../kernel/create-agent.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log in which the autonomous agent `a` runs on n1 in its first epoch. */
class Log {
  readonly state = new ClusterState();
  index = 0;
  epoch = 0;

  constructor(partition: 'fenced' | 'autonomous' = 'autonomous') {
    for (const node of ['n1', 'n2', 'n3']) {
      const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 9 };
      this.apply({ kind: 'memberJoin', node, boot: 1, start: `${node}-1`, profile });
    }
    this.apply(createAgent('a', { holders: 3, partition }));
  }

  apply(draft: Draft) {
    this.index += 1;
    this.state.index = this.index;
    return apply(this.state, { ...draft, atMs: 7 }, this.index);
  }

  /** The next epoch, which continues from a step. */
  go(from?: { epoch: number; sequence: number }): number {
    const holders = ['n1', 'n2', 'n3'];
    const placed = { kind: 'agentPlace' as const, agent: 'a', host: 'n1', boot: 1, holders, reason: 'why', decision };
    const isPlaced = this.apply({ ...placed, after: this.epoch }).ok;
    this.epoch = this.index;
    const isActive = this.apply({ kind: 'agentActive', agent: 'a', epoch: this.epoch, ...(from && { from }) }).ok;
    if (!isPlaced || !isActive) throw new Error('the log refused an epoch');
    return this.epoch;
  }

  get agent() {
    return this.state.agents.get('a');
  }

  find(id: string, number = 1, keeper = 'n2', more: Partial<BranchEntry> = {}) {
    const base = { epoch: 5, sequence: 3, checksum: 1 };
    const branch = { id, number, base, sequence: 5, host: 'n2', sinceMs: 1, untilMs: 2, tasks: 2, ...more };
    return this.apply({ kind: 'branchFound', agent: 'a', created: this.agent?.created ?? 0, keeper, branch });
  }

  end(branch: string, outcome: 'merged' | 'forked', number = 1) {
    return this.apply({ kind: 'branchEnd', agent: 'a', branch, number, outcome, reason: 'why', steps: 4 });
  }
}

describe('numbers and names of branches', () => {
  test('a branch number is above the previous one, below the closing one, and hardly ever drawn twice', () => {
    let number = 0;
    for (let i = 0; i < 100; i++) {
      const next = numberAfter(number, () => 0.999_999);
      expect(next).toBeGreaterThan(number);
      number = next;
    }
    expect(number).toBeLessThan(closedNumber);
    expect(numberAfter(7, () => 0.25)).not.toBe(numberAfter(7, () => 0.75));
  });

  test('the name of an instance tells the agent and the branch, and that of a branch is no agent name', () => {
    const id = drawBranch(() => 0.5);
    expect(id).toMatch(idPattern);
    const name = instanceName({ agent: 'a.b-1', branch: id });
    expect(readInstanceName(name)).toEqual({ agent: 'a.b-1', branch: id });
    expect(readInstanceName('a.b-1')).toEqual({ agent: 'a.b-1' });
    expect([isBranch(name), isBranch('a.b-1')]).toEqual([true, false]);
    expect(name).not.toMatch(idPattern);
  });
});

describe("whether the majority's history contains a step", () => {
  const lineage = [
    { epoch: 10 },
    { epoch: 20, from: { epoch: 10, sequence: 7 } },
    { epoch: 30, from: { epoch: 20, sequence: 9 } },
  ];

  test('the history contains a step of an epoch up to where the next epoch continued', () => {
    expect(whyNoAncestor(lineage, { epoch: 10, sequence: 7 }, 12)).toBeUndefined();
    expect(whyNoAncestor(lineage, { epoch: 10, sequence: 8 }, 12)).toMatch(/left epoch 10 at step 7, before step 8/);
    expect(whyNoAncestor(lineage, { epoch: 20, sequence: 9 }, 12)).toBeUndefined();
    expect(whyNoAncestor(lineage, { epoch: 20, sequence: 10 }, 12)).toMatch(/left epoch 20/);
  });

  test('the history contains a step of the current epoch up to its newest one', () => {
    expect(whyNoAncestor(lineage, { epoch: 30, sequence: 12 }, 12)).toBeUndefined();
    expect(whyNoAncestor(lineage, { epoch: 30, sequence: 13 }, 12)).toMatch(/no step 13/);
  });

  test('the history contains the first step of an epoch that never became active', () => {
    expect(whyNoAncestor(lineage, { epoch: 15, sequence: 7 }, 12)).toBeUndefined();
    expect(whyNoAncestor(lineage, { epoch: 25, sequence: 10 }, 12)).toMatch(/left epoch 25/);
  });

  test('the answer is unknown for a forgotten or unknown epoch', () => {
    expect(whyNoAncestor(lineage, { epoch: 5, sequence: 1 }, 12)).toMatch(/no longer known/);
    expect(whyNoAncestor(lineage.slice(1), { epoch: 5, sequence: 1 }, 12)).toMatch(/no longer known/);
    expect(whyNoAncestor(lineage.slice(1), { epoch: 10, sequence: 7 }, 12)).toBeUndefined();
    expect(whyNoAncestor([{ epoch: 10 }, { epoch: 20 }], { epoch: 10, sequence: 1 }, 12)).toMatch(/no longer known/);
  });
});

describe('branches in the log', () => {
  test('the log remembers where the latest epochs of an autonomous agent continued, and nothing for a fenced one', () => {
    const log = new Log();
    const first = log.go();
    const second = log.go({ epoch: first, sequence: 4 });
    expect(log.agent?.lineage).toEqual([{ epoch: first }, { epoch: second, from: { epoch: first, sequence: 4 } }]);
    for (let i = 0; i < limits.lineageMax; i++) log.go({ epoch: log.epoch, sequence: i });
    expect(log.agent?.lineage).toHaveLength(limits.lineageMax);
    const fenced = new Log('fenced');
    fenced.go();
    expect([fenced.agent?.lineage, fenced.agent?.partition]).toEqual([undefined, undefined]);
  });

  test('reports of several keepers about one branch are merged, with the newest step', () => {
    const log = new Log();
    expect(log.find('b1').ok).toBe(true);
    expect(log.find('b1')).toMatchObject({ ok: false });
    expect(log.find('b1', 1, 'n3', { sequence: 6, tasks: 3 }).ok).toBe(true);
    expect(log.agent?.branches).toMatchObject([{ id: 'b1', sequence: 6, tasks: 3, keepers: ['n2', 'n3'] }]);
    expect(log.find('b1', 1, 'n1', { sequence: 4 }).ok).toBe(true);
    expect(log.agent?.branches).toMatchObject([{ sequence: 6, keepers: ['n2', 'n3', 'n1'] }]);
  });

  test('a branch ends once, and the log knows that', () => {
    const log = new Log();
    log.find('b1');
    expect(log.end('b2', 'merged').ok).toBe(false);
    expect(log.end('b1', 'merged').ok).toBe(true);
    expect(log.end('b1', 'forked').ok).toBe(false);
    expect(log.find('b1', 1, 'n3').ok).toBe(false);
    expect(log.agent?.branches?.[0]?.end).toMatchObject({ outcome: 'merged', steps: 4 });
  });

  test('open branches and forks have a limit, which ended ones do not count towards', () => {
    const log = new Log();
    for (let i = 0; i < limits.branchesMax; i++) expect(log.find(`b${i}`).ok).toBe(true);
    expect(log.find('one-more')).toMatchObject({ ok: false });
    for (let i = 0; i < limits.branchesMax; i++) log.end(`b${i}`, i === 0 ? 'forked' : 'merged');
    for (let i = 0; i < 2 * limits.branchesEndedMax; i++) {
      expect(log.find(`c${i}`).ok).toBe(true);
      log.end(`c${i}`, 'merged');
    }
    expect(log.agent?.branches).toHaveLength(1 + limits.branchesEndedMax);
    expect(log.agent?.branches?.[0]).toMatchObject({ id: 'b0', end: { outcome: 'forked' } });
  });

  test('an operator can delete a fork or a lost branch, and nothing that ended otherwise', () => {
    const log = new Log();
    log.find('b1');
    log.find('b2');
    log.find('b3');
    log.end('b1', 'forked');
    log.end('b2', 'merged');
    const gone = (branch: string) => log.apply({ kind: 'forkDelete', agent: 'a', branch, number: 1 });
    expect(gone('b2')).toMatchObject({ ok: false, error: { code: 'forkUnknown' } });
    expect(gone('b1').ok).toBe(true);
    expect(gone('b1').ok).toBe(false);
    expect(gone('b3').ok).toBe(true);
  });

  test('the branch of a deleted agent is not accepted for a new agent of that name', () => {
    const log = new Log();
    const branch = { id: 'b', number: 1, base: { epoch: 1, sequence: 1, checksum: 1 }, sequence: 2, host: 'n1' };
    const found = { ...branch, sinceMs: 1, untilMs: 2, tasks: 1 };
    expect(log.apply({ kind: 'branchFound', agent: 'a', created: 1, keeper: 'n1', branch: found }).ok).toBe(false);
  });

  test('a snapshot contains all branches', () => {
    const log = new Log();
    log.go({ epoch: 1, sequence: 2 });
    log.find('b1');
    log.end('b1', 'forked');
    const loaded = new ClusterState();
    loadState(loaded, encodeState(log.state));
    expect(loaded.agents.get('a')).toEqual(log.agent);
    expect(encodeState(loaded)).toEqual(encodeState(log.state));
  });
});
