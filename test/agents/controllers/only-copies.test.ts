import { describe, expect, test } from 'vitest';
import { drainsProgress } from '../../../node/agents/controllers/drain-progress.ts';
import { type BranchesAt, onlyCopies } from '../../../node/agents/controllers/only-copies.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import type { BranchHere } from '../../../node/kernel/wire/message.ts';
import { createAgent } from '../../kernel/create-agent.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log of four nodes in which the autonomous agent `a` runs on n1, and n4 drains. */
class Log {
  readonly state = new ClusterState();
  #index = 0;

  constructor() {
    for (const node of ['n1', 'n2', 'n3', 'n4']) {
      const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 9 };
      this.apply({ kind: 'memberJoin', node, boot: 1, start: `${node}-1`, profile });
    }
    this.apply(createAgent('a', { holders: 3, partition: 'autonomous' }));
    const holders = ['n1', 'n2', 'n3'];
    const place = { agent: 'a', after: 0, host: 'n1', boot: 1, holders, reason: 'why', decision };
    this.apply({ kind: 'agentPlace', ...place });
    this.apply({ kind: 'agentActive', agent: 'a', epoch: this.#index });
    this.drain('n4');
  }

  apply(draft: Draft): void {
    this.#index += 1;
    this.state.index = this.#index;
    const { ok } = apply(this.state, { ...draft, atMs: 0 }, this.#index);
    if (!ok) throw new Error(`the log refused ${draft.kind}`);
  }

  drain(node: string): void {
    this.apply({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined });
  }

  /** A keeper reports a branch of `a` with this number of steps. */
  find(id: string, keeper: string, steps = 2): void {
    const base = { epoch: 5, sequence: 3, checksum: 1 };
    const branch = { id, number: 7, base, sequence: 3 + steps, host: keeper, sinceMs: 1, untilMs: 2, tasks: steps };
    const created = this.state.agents.get('a')?.created ?? 0;
    this.apply({ kind: 'branchFound', agent: 'a', created, keeper, branch });
  }

  end(branch: string, outcome: 'merged' | 'forked'): void {
    this.apply({ kind: 'branchEnd', agent: 'a', branch, number: 7, outcome, reason: 'why', steps: 4 });
  }

  copies(node = 'n4', branchesAt: BranchesAt = () => []) {
    return onlyCopies(this.state, [node], branchesAt).get(node);
  }

  progress(node = 'n4') {
    const preview = () => ({ strategy: '', node: undefined, ranked: [], rejected: [] });
    return drainsProgress(this.state, preview, { leader: 'n1', voters: ['n1'] }, [node]).get(node);
  }
}

const none = { waitsFor: [], kept: [] };

describe('a drain and a branch that is to be reconciled', () => {
  test('a drain waits for a branch that no other node keeps, also after the drain was done', () => {
    const log = new Log();
    expect(log.progress()).toMatchObject(none);
    const since = log.state.members.get('n4')?.drain?.since ?? 0;
    log.apply({ kind: 'drainDone', node: 'n4', since, kept: [] });
    expect(log.progress()?.done).toBe(true);
    log.find('b1', 'n4');
    const waitsFor = ['branch b1.7 of a, whose last copy would be lost: a is about to merge it'];
    expect(log.progress()).toMatchObject({ done: false, waitsFor });
    log.end('b1', 'merged');
    expect(log.progress()).toMatchObject({ done: true, ...none });
  });

  test('a drain does not wait for a branch that another living, undrained node keeps', () => {
    const log = new Log();
    log.find('b1', 'n4');
    log.find('b1', 'n3', 3);
    expect(log.copies()).toEqual(none);
    log.drain('n3');
    expect([log.copies('n3'), log.copies()].map((copies) => copies?.waitsFor.length)).toEqual([1, 1]);
    log.apply({ kind: 'drainUndo', node: 'n3' });
    log.apply({ kind: 'memberDead', node: 'n3', boot: 1, accusers: ['n1'] });
    expect(log.copies()?.waitsFor).toHaveLength(1);
  });

  test('a drain does not wait for a branch without work', () => {
    const log = new Log();
    log.find('b1', 'n4', 0);
    expect(log.copies()).toEqual(none);
  });

  test('a drain gives the reason why a branch may take long', () => {
    const log = new Log();
    log.find('b1', 'n4');
    const epoch = log.state.agents.get('a')?.placement?.epoch ?? 0;
    const what = { failures: 3, earlier: 2, placements: 1, reason: 'no code', retryInMs: 500 };
    log.apply({ kind: 'agentCrashLooping', agent: 'a', epoch, ...what });
    expect(log.copies()?.waitsFor.join()).toMatch(/a merges it once it answers again$/);
    log.apply({ kind: 'memberDead', node: 'n4', boot: 1, accusers: ['n1'] });
    expect(log.copies()?.waitsFor.join()).toMatch(/n4 has to run .* "conclave forks a --delete b1.7" gives it up$/);
    expect(log.copies()?.kept.join()).toMatch(/may have run since it was last heard/);
  });

  test('a drain also waits for a branch for which the log has no capacity', () => {
    const log = new Log();
    for (let i = 0; i < limits.branchesMax; i++) {
      log.find(`b${i}`, 'n3');
      log.end(`b${i}`, 'forked');
    }
    const here: BranchHere = {
      agent: 'a',
      created: 1,
      branch: 'more',
      number: 7,
      sequence: 5,
      baseSequence: 3,
      numbers: [],
      tasks: 0,
      runs: false,
      closed: true,
      active: false,
      keepers: ['n3', 'n4'],
    };
    const told = (...nodes: string[]) => log.copies('n4', (node) => (nodes.includes(node) ? [here] : []));
    expect(told('n4')?.waitsFor).toEqual([
      'branch more.7 of a, whose last copy would be lost: there is room for it only when forks are deleted: "conclave forks a"',
    ]);
    expect(told('n3', 'n4')).toEqual(none);
  });
});

test('a drain names forks whose only copy is on the node, and does not wait for them', () => {
  const log = new Log();
  for (const id of ['b1', 'b2']) log.find(id, 'n4');
  log.find('b2', 'n3', 3);
  for (const id of ['b1', 'b2']) log.end(id, 'forked');
  const { waitsFor, kept = [] } = log.progress() ?? {};
  expect(waitsFor).toEqual([]);
  expect(kept).toEqual([expect.stringMatching(/^the only copies of these forks; .*conclave forks.*: b1.7 of a$/)]);
});
