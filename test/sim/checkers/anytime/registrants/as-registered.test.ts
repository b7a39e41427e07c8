import { describe, expect, test } from 'vitest';
import type { RemoteSpec } from '../../../../../node/agents/model/remote-spec.ts';
import type { Effect } from '../../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../../../node/kernel/interface/operation.ts';
import { AsRegistered } from '../../../../../sim/checkers/anytime/registrants/as-registered.ts';
import { plainOffer } from '../../../../../sim/clients/registrants/variety.ts';
import { report } from '../../planted.ts';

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
  test('its room in the registrant is free for one other agent', () => {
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
