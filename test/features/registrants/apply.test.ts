import { beforeEach, describe, expect, it } from 'vitest';
import { type Registration, registrantLimits } from '../../../node/features/registrants/registrant.ts';
import { registrantsOf } from '../../../node/features/registrants/state.ts';
import { ownerOf } from '../../../node/kernel/model/requester.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';

const url = 'http://10.0.0.7:8001';
let state: ClusterState;

/** Returns the code of the event, or of the error. */
function decide(draft: Draft): string {
  state.index += 1;
  const applied = apply(state, { ...draft, atMs: state.index } as Command, state.index);
  return applied.ok ? applied.kind : applied.error.code;
}

function add(name: string, more: Partial<Registration> = {}, owner = name): string {
  const said = { protocol: 'conclave', source: 'registered', capabilities: [], resources: {}, metadata: {} } as const;
  const registration = { ...said, name, url, leaseMs: 5_000, ...more };
  return decide({ kind: 'registrantAdd', registration, owner, asAdmin: registration.source !== 'registered' });
}

const idOf = (name: string): string => registrantsOf(state).named(name)[0]?.id ?? '';
const reach = (name: string, reason?: string, isOutside = false): string =>
  decide({
    kind: 'registrantReach',
    registrant: idOf(name),
    node: 'n1',
    failure: reason === undefined ? undefined : { reason, isOutside },
  });
const states = (): string[] => [...registrantsOf(state).values()].map((one) => `${one.name} ${one.state}`);

beforeEach(() => {
  state = new ClusterState(modules);
  const profile = { name: 'node-1', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };
  decide({ kind: 'memberJoin', node: 'n1', boot: 1, start: 's', profile });
  decide({ kind: 'registrantNetworks', node: 'n1', boot: 1, networks: ['10.0.0.0/24'] });
});

describe('registrants in the log', () => {
  it('the same name and address are the same registrant, with what it says now', () => {
    add('a');
    reach('a');
    const id = idOf('a');
    add('a', { resources: { cpu_count: 2 } });
    expect([...registrantsOf(state).values()]).toMatchObject([{ id, state: 'active', resources: { cpu_count: 2 } }]);
  });

  it("an active registrant's address is refused to others, also under its name", () => {
    add('a');
    reach('a');
    expect([add('b'), add('b', {}, 'a'), add('a', {}, 'b')]).toEqual(Array(3).fill('addressTaken'));
    decide({ kind: 'registrantExpire', registrant: idOf('a') });
    expect(add('b')).toBe('registrantAdded');
  });

  it('a container that is stored under a name belongs to the first token of that name that registers it again', () => {
    add('a');
    reach('a');
    const [first, second] = [ownerOf({ name: 'a', id: '1' }), ownerOf({ name: 'a', id: '2' })];
    expect([add('a', {}, first), add('a', {}, second)]).toEqual(['registrantAdded', 'addressTaken']);
    const remove = (owner: string): string => decide({ kind: 'registrantRemove', registrant: idOf('a'), owner });
    expect([second, ownerOf({ name: 'a' }), first].map(remove)).toEqual([
      'ownerForbids',
      'ownerForbids',
      'registrantRemoved',
    ]);
  });

  it('a false claim does not keep the real program from its address, and cannot become active beside it', () => {
    add('liar');
    add('real');
    reach('real');
    reach('liar');
    expect(states()).toEqual(['liar registering', 'real active']);
  });

  it('one owner may register an address under several names with the earlier protocol', () => {
    const earlier = { protocol: 'earlier' } as const;
    add('a', earlier, 'demo');
    reach('a');
    expect([add('b', earlier, 'demo'), reach('b'), add('c', earlier)]).toEqual([
      'registrantAdded',
      'registrantActive',
      'addressTaken',
    ]);
  });

  it('a registration replaces a discovered record only once it is confirmed', () => {
    add('found', { source: 'discovered' }, 'discovery');
    reach('found');
    expect(decide({ kind: 'registrantRemove', registrant: idOf('found'), owner: 'discovery' })).toBe('ownerForbids');
    add('a');
    expect(states()).toEqual(['found active', 'a registering']);
    reach('a');
    expect(add('found', { source: 'discovered' }, 'discovery')).toBe('addressTaken');
    expect(states()).toEqual(['a active']);
  });

  it('only the owner or an admin removes a registrant', () => {
    add('a');
    const remove = { kind: 'registrantRemove', registrant: idOf('a'), owner: 'b' } as const;
    expect([decide(remove), decide({ ...remove, asAdmin: true }), decide(remove)]).toEqual([
      'ownerForbids',
      'registrantRemoved',
      'registrantUnknown',
    ]);
  });

  it('the reason is that of a node that tried the address, and outlasts the expiry', () => {
    add('a');
    reach('a', 'refused');
    reach('a', 'outside', true);
    decide({ kind: 'registrantExpire', registrant: idOf('a') });
    reach('a');
    expect(registrantsOf(state).named('a')).toMatchObject([
      { state: 'inactive', reason: 'no heartbeat for 5000 ms; before that, node-1: refused' },
    ]);
  });

  it('a full table frees a slot only by forgetting an inactive registrant', () => {
    for (let i = 0; i < registrantLimits.registrantsMax; i++) add(`r${i}`, { url: `${url}/${i}` });
    expect(add('late')).toBe('registrantsTooMany');
    decide({ kind: 'registrantExpire', registrant: idOf('r7') });
    expect([add('late'), idOf('r7')]).toEqual(['registrantAdded', '']);
  });

  it('a snapshot has the registrants and the networks', () => {
    add('a');
    reach('a');
    const copy = new ClusterState(modules);
    loadState(copy, encodeState(state));
    expect([[...registrantsOf(copy)], registrantsOf(copy).networks]).toEqual([
      [...registrantsOf(state)],
      registrantsOf(state).networks,
    ]);
    loadState(copy, encodeState(new ClusterState(modules)));
    expect(registrantsOf(copy).encode()).toBeUndefined();
  });
});
