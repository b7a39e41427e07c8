import { describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { GoneMembers } from '../../../node/kernel/membership/removed-nodes.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { proposals } from '../proposals.ts';

const { memberForgetMs } = defaultSettings;
const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A cluster of `a`, `b` and `c`, as its leader sees it. */
class Log {
  readonly state = new ClusterState();
  isLeading = true;
  readonly #context = { nowMs: 0, settings: defaultSettings } as Context;
  readonly #gone: GoneMembers;

  constructor() {
    const proposing = proposals((draft, done: () => void) => {
      this.apply(draft);
      done();
    });
    const log = { state: this.state, isReady: () => this.isLeading, ...proposing };
    this.#gone = new GoneMembers(this.#context, log as unknown as ReplicatedLog);
    for (const node of ['a', 'b', 'c']) this.join(node);
  }

  apply(draft: Draft) {
    this.state.index += 1;
    return apply(this.state, { ...draft, atMs: 0 }, this.state.index);
  }

  join(node: string, boot = 1) {
    const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 10 };
    return this.apply({ kind: 'memberJoin', node, boot, start: `${node}-${boot}`, profile });
  }

  die(node: string) {
    return this.apply({ kind: 'memberDead', node, boot: 1, accusers: ['a'] });
  }

  /** Agent x runs on the first of its replicas. */
  deploy(...holders: string[]): void {
    const wanted = { request: undefined, agentType: 't', source: 's', name: 'x', base: 'x', count: 1, holders: 2 };
    this.apply({ kind: 'agentsCreate', ...wanted, strategy: 'least_loaded', capabilities: [] });
    const [host = ''] = holders;
    this.apply({ kind: 'agentPlace', agent: 'x', after: 0, host, boot: 1, holders, reason: 'why', decision });
    this.apply({ kind: 'agentActive', agent: 'x', epoch: this.state.index });
  }

  later(ms: number): string[] {
    this.#context.nowMs += ms;
    this.#gone.look();
    return [...this.state.members.keys()];
  }
}

describe('a member that is gone', () => {
  test('a member that is gone for a day is removed, even if the leader changed, and can join again', () => {
    const log = new Log();
    log.die('c');
    log.isLeading = false;
    expect(log.later(0)).toContain('c');
    log.isLeading = true;
    expect(log.later(memberForgetMs - 1)).toContain('c');
    expect(log.later(1)).toEqual(['a', 'b']);
    // The node was disconnected and never stopped.
    expect(log.join('c')).toMatchObject({ ok: true });
    expect(log.state.sessionOf('c', 'c-1')).toBe(String(log.state.index));
    expect(log.later(memberForgetMs)).toContain('c');
  });

  test('the time starts again for a member that came back in between', () => {
    const log = new Log();
    log.die('c');
    log.later(memberForgetMs - 1);
    log.join('c');
    log.die('c');
    expect(log.later(1)).toContain('c');
    expect(log.later(memberForgetMs)).not.toContain('c');
  });

  test('gone members are removed at once when the cluster is nearly full', () => {
    const log = new Log();
    const membersMax = 500;
    log.state.quotas = { ...log.state.quotas, membersMax };
    for (let i = 0; i < 2 * membersMax; i++) {
      expect(log.join(`n${i}`), `n${i}`).toMatchObject({ ok: true });
      log.die(`n${i}`);
      log.later(0);
    }
    const members = log.later(0);
    expect(members).toHaveLength(membersMax - limits.membersSpare);
    expect(members).toEqual(expect.arrayContaining(['a', 'b', 'c', `n${2 * membersMax - 1}`]));
  });

  test('a gone member stays listed while an agent, even a deleted one, may need its disk', () => {
    const log = new Log();
    log.deploy('a', 'c');
    log.die('c');
    log.later(0);
    expect(log.later(memberForgetMs)).toContain('c');
    log.apply({ kind: 'agentDelete', agent: 'x' });
    expect(log.later(memberForgetMs)).toContain('c');
    log.apply({ kind: 'agentGone', agent: 'x', index: log.state.deletedAgents.get('x')?.index ?? 0 });
    expect(log.later(0)).toEqual(['a', 'b']);
  });

  test.each<[string, (log: Log) => void, (log: Log) => void]>([
    ['it votes', ({ state }) => state.configure(['a', 'c'], 4), ({ state }) => state.configure(['a', 'b'], 5)],
    [
      'it is being drained',
      (log) => log.apply({ kind: 'drainBegin', node: 'c', boot: undefined, deadlineMs: undefined }),
      (log) => log.apply({ kind: 'drainUndo', node: 'c' }),
    ],
  ])('a gone member stays listed while %s', (_why, begin, end) => {
    const log = new Log();
    begin(log);
    log.die('c');
    log.later(0);
    expect(log.later(memberForgetMs)).toContain('c');
    end(log);
    expect(log.later(0)).toEqual(['a', 'b']);
  });

  test('a member that came back after its removal was proposed stays', () => {
    const log = new Log();
    log.die('c');
    const since = log.state.members.get('c')?.since ?? 0;
    log.join('c', 2);
    const late: Draft = { kind: 'membersForget', members: [{ node: 'c', since }] };
    expect(log.apply(late)).toMatchObject({ ok: false });
    expect(log.state.isAlive('c')).toBe(true);
  });
});
