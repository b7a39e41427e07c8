import { describe, expect, test } from 'vitest';
import type { RemoteSpec } from '../../../../node/agents/model/placement-target.ts';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import {
  ActiveRegistrant,
  AsRegistered,
  Leased,
  SameRegistrant,
} from '../../../../sim/workloads/registrants/checkers.ts';
import { plainOffer } from '../../../../sim/workloads/registrants/programs.ts';
import { hostChangeReason, namedTargetReason } from '../../../../sim/workloads/registrants/remote-counters.ts';
import { registrantView } from '../../../fixtures/views.ts';
import { report } from '../../invariants/planted.ts';

describe('anytime-leased', () => {
  /** A healthy cluster with a registrant whose lease of 6 s was renewed at 1 s. */
  function watching() {
    let nowMs = 0;
    const checker = new Leased({ nowMs: () => nowMs, proposedMs: () => nowMs });
    const view = registrantView({ leaseMs: 6_000, since: 8 });
    const heartbeat: Operation = { type: 'heartbeat', registrant: view.id, score: 100, load: {}, owner: 'a' };
    const beat = (): void => {
      checker.asked('n1', 'q', heartbeat);
      checker.answered('n1', 'q', heartbeat, { ok: true, result: view });
    };
    checker.acted({ kind: 'phase', node: 'world', text: 'everything heals' });
    nowMs = 1_000;
    beat();
    return {
      beat,
      at: (ms: number) => (nowMs = ms),
      say: (kind: string) => checker.reported('n1', report(9, kind, { registrant: view.id })),
      list: () =>
        checker.answered('n1', 'l', { type: 'registrants', consistency: 'leader' }, { ok: true, result: [view] }),
    };
  }

  test('an expiry soon after a confirmed renewal is a violation', () => {
    const { at, say } = watching();
    at(5_000);
    expect(() => say('registrantInactive')).toThrow(/expired 4000 ms after a renewal/);
  });

  test('a lease may expire after its time, but a deposed leader must not confirm a renewal then', () => {
    const { at, say, beat } = watching();
    at(7_000);
    say('registrantInactive');
    expect(beat).toThrow(/expired 0 ms after a renewal/);
  });

  test('a registrant that stays active long after its lease is a violation, counted from the last election', () => {
    const { at, say, list } = watching();
    at(6_000);
    say('leaderElected');
    at(14_000);
    list();
    at(16_000);
    expect(list).toThrow(/is active after 10000 ms of silence/);
  });
});

describe('anytime-active-registrant', () => {
  const task: Effect = { type: 'runTask', agent: 'a', epoch: 6, task: 't', payload: new Uint8Array(), deadlineMs: 0 };
  const placed = (index: number, host: string) => report(index, 'agentPlaced', { agent: 'a', host, container: 'p' });
  const expired = report(7, 'registrantInactive', { registrant: 'p', state: 'inactive', via: [] });

  function watching(): ActiveRegistrant {
    const checker = new ActiveRegistrant();
    checker.reported('n1', report(5, 'registrantActive', { registrant: 'p', state: 'active', via: ['n1'] }));
    checker.reported('n1', placed(6, 'n1'));
    return checker;
  }

  test('a placement in an inactive registrant is a violation, even if the expiry is reported later', () => {
    const checker = watching();
    checker.reported('n1', placed(8, 'n1'));
    checker.finish();
    checker.reported('n2', expired);
    expect(() => checker.finish()).toThrow('entry 8 places a in p: it is inactive');
  });

  test('a host that does not reach the registrant is a violation', () => {
    const checker = watching();
    checker.reported('n1', placed(8, 'n2'));
    expect(() => checker.finish()).toThrow('its host n2 does not reach it');
  });

  test('a call is a violation once the host itself has applied the expiry', () => {
    const checker = watching();
    checker.reported('n2', expired);
    checker.did('n1', task);
    checker.reported('n1', expired);
    expect(() => checker.did('n1', task)).toThrow('n1 calls p for a of epoch 6 after entry 7');
  });
});

describe('anytime-same-registrant', () => {
  const placed = (index: number, container: string) => report(index, 'agentPlaced', { agent: 'a', container });
  const begun = (index: number, container: string, reason = hostChangeReason) =>
    report(index, 'migrationBegun', { agent: 'a', container, reason });

  function judge(...reports: ReturnType<typeof report>[]): void {
    const checker = new SameRegistrant();
    for (const each of reports) checker.reported('n1', each);
    checker.finish();
  }

  test('a change of the host into another registrant is a violation', () => {
    expect(() => judge(placed(1, 'p'), begun(2, 'q'))).toThrow('entry 2 moves a from p to q');
  });

  test('other moves may change the registrant, also if their placement is reported late', () => {
    expect(() => judge(placed(1, 'p'), begun(2, 'q', 'rebalanced'), begun(4, 'q'), placed(3, 'q'))).not.toThrow();
  });

  test('a move that names a registrant and goes to another one is a violation', () => {
    expect(() => judge(begun(2, 'p-7', `${namedTargetReason}p`))).not.toThrow();
    expect(() => judge(begun(2, 'q-7', `${namedTargetReason}p`))).toThrow('entry 2 moves a to q-7, not p');
  });
});

describe('anytime-as-registered', () => {
  /** The programs `p` and `q` have registered, as `p-1` and `q-2`. */
  function watching(wanted: Partial<RemoteSpec>, p: object = {}, q: object = {}, ownerOfQ = 'one') {
    const checker = new AsRegistered({ capabilities: [], ...wanted });
    const register = (name: string, said: object, owner: string): Operation => {
      const registration = { ...plainOffer, name, url: name, source: 'registered', ...said };
      const operation = { type: 'register', registration, owner } as Operation;
      checker.asked('n1', name, operation);
      return operation;
    };
    register('p', p, 'one');
    const claim = register('q', q, ownerOfQ);
    let index = 0;
    const log = (kind: Parameters<typeof report>[1], details: Record<string, unknown>): void => {
      checker.reported('n1', report(++index, kind, details));
      checker.finish();
    };
    const place = (agent: string, container: string, ...ranked: string[]): void =>
      log('agentPlaced', { agent, container, decision: { containers: { ranked: ranked.map((node) => ({ node })) } } });
    const refuse = (): void =>
      checker.answered('n1', 'q', claim, { ok: false, error: { code: 'addressTaken' } } as Outcome);
    /** Starts an instance of the agent `a`, and runs a task in it. */
    const run = (epoch: number, protocol: string, config?: string): void => {
      const target = { registrant: { protocol }, config };
      checker.did('n1', { type: 'startAgent', agent: 'a', epoch, target } as Effect);
      checker.did('n1', { type: 'runTask', agent: 'a', epoch } as Effect);
      checker.finish();
    };
    return { checker, log, place, refuse, run };
  }

  const requiring = (kind: 'label' | 'site', to: string, weight: number) => ({
    constraints: { affinities: [{ kind, to, weight, required: true }] },
  });

  test.each([
    [{ protocol: 'earlier' as const }, {}, 'the protocol earlier'],
    [{ capabilities: ['gpu'] }, {}, 'gpu'],
    [{}, { capabilities: ['type:other'] }, 'its type'],
    [{}, { resources: { agents: 1 } }, 'room for 2 agents'],
    [{ constraints: { resources: { cpu: 500 } } }, { resources: { cpu_count: 0.5 } }, '1000 of cpu'],
    [{ constraints: { resources: { memory: 100 } } }, { resources: { memory_limit: 2e8 - 1 } }, '200 MB of memory'],
    [requiring('label', 'tier=1', 100), { metadata: { tier: 1 } }, 'the label tier=1'],
    [requiring('site', 'west', -100), { metadata: { site: 'west' } }, 'the absence of the site west'],
  ])('agents that want %j are found in a registrant with %j', (wanted, offer, lack) => {
    const { place } = watching(wanted, offer);
    expect(() => {
      for (const agent of ['a', 'b']) place(agent, 'p-1');
    }).toThrow(`which lacks ${lack}`);
  });

  test('an agent gets its preferred registrant, unless it only changes its host', () => {
    const { log, place } = watching({ preferredContainer: 'q' });
    place('a', 'p-1', 'p-1');
    log('registrantViaChanged', { registrant: 'p-1', via: ['n2'], agents: ['a'] });
    place('a', 'p-1', 'p-1', 'q-2');
    expect(() => place('b', 'p-1', 'p-1', 'q-2')).toThrow('its preferred container q-2 can take it');
  });

  test('an agent may pass over its preferred registrant once that has reported a low score', () => {
    const { checker, place } = watching({ preferredContainer: 'q' });
    checker.asked('n1', 'beat', { type: 'heartbeat', registrant: 'q-2', score: 50 } as Operation);
    expect(() => place('a', 'p-1', 'p-1', 'q-2')).not.toThrow();
  });

  test('a preference by id is for that registration only, and is judged if only one id can have been deployed', () => {
    const { checker, place } = watching({ preferredContainer: 'q' });
    const deploy = (preferredContainer: string) => ({ type: 'deploy', preferredContainer }) as Operation;
    for (const id of ['q-0', 'q-2']) checker.asked('n1', id, deploy(id));
    place('a', 'p-1', 'p-1', 'q-3');
    place('b', 'p-1', 'p-1', 'q-2');
    checker.answered('n1', 'q-0', deploy('q-0'), { ok: false, error: { code: 'registrantUnknown' } } as Outcome);
    expect(() => checker.finish()).toThrow('places b in p-1, though its preferred container q-2');
  });

  test('an operator may move an agent out of its preferred registrant, and a rebalance may not', () => {
    const { log, place } = watching({ preferredContainer: 'q' });
    place('a', 'q-2');
    const move = { agent: 'a', container: 'p-1' };
    log('migrationBegun', move);
    expect(() => log('migrationBegun', { ...move, rebalances: true })).toThrow('rebalances a out of');
  });

  test('a start without the config is found, and so is a task under another protocol', () => {
    const { run } = watching({ config: '1' });
    run(1, 'earlier', '1');
    expect(() => run(2, 'earlier')).toThrow('with the config undefined');
    expect(() => run(3, 'conclave', '1')).toThrow('with the protocol conclave, after earlier');
  });

  test.each([
    ['earlier', 'one', 'q is refused p, which it may share'],
    ['earlier', 'two', 'makes q-2 active at the address of p-1'],
    ['conclave', 'one', 'makes q-2 active at the address of p-1'],
  ])('a second claim with the protocol %s by owner %s is judged', (protocol, owner, what) => {
    const { log, refuse } = watching({}, { protocol: 'earlier' }, { protocol, url: 'p' }, owner);
    const activate = (): void => {
      for (const registrant of ['p-1', 'q-2']) log('registrantActive', { registrant, via: ['n1'] });
    };
    const [right, wrong] = what.includes('refused') ? [activate, refuse] : [refuse, activate];
    right();
    expect(wrong).toThrow(what);
  });

  describe.each([
    ['deleted', 'agentDeleted', { agent: 'a' }],
    ['replaced by a restore', 'agentsRestoring', { agents: ['a'], replaced: ['a'] }],
  ])('an agent that is %s', (_how, kind, details) => {
    test('its capacity in the registrant is free for one other agent', () => {
      const { log, place } = watching({}, { resources: { agents: 1 } });
      place('a', 'p-1');
      log(kind, details);
      place('b', 'p-1');
      expect(() => place('a', 'p-1')).toThrow('places a in p-1, which lacks room for 2 agents');
    });

    test.each(['p-1', 'q-2'])('its time in %s does not let a namesake pass over the preferred registrant', (before) => {
      const { log, place } = watching({ preferredContainer: 'q' });
      place('a', before);
      log(kind, details);
      expect(() => place('a', 'p-1', 'p-1', 'q-2')).toThrow('its preferred container q-2 can take it');
    });

    test('a namesake may have another protocol, and has to keep that one', () => {
      const { log, place, run } = watching({});
      place('a', 'p-1');
      log(kind, details);
      run(3, 'conclave');
      // The host of the first agent has not learned of its end.
      run(1, 'earlier');
      expect(() => run(4, 'earlier')).toThrow('in epoch 4 with the protocol earlier, after conclave');
    });
  });
});
