import { beforeEach, expect, it } from 'vitest';
import type { Registration } from '../../../node/features/registrants/registrant.ts';
import { type Applied } from '../../../node/kernel/state/applied.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';

let state: ClusterState;
let registrant: string;

function decide(draft: Draft): Applied {
  state.index += 1;
  return apply(state, { ...draft, atMs: state.index } as Command, state.index);
}

function register(more: Partial<Registration> = {}): Applied {
  const said = { protocol: 'conclave', source: 'registered', capabilities: [], metadata: {}, leaseMs: 5_000 } as const;
  const own = { name: 'p', url: 'http://10.0.0.7:8001', resources: { agents: 1 }, secret: 'the first of two secrets' };
  return decide({ kind: 'registrantAdd', registration: { ...said, ...own, ...more }, owner: 'p' });
}

/** Returns why the placement is refused, or an empty text. */
function place(agent: string, host = 'n1', where: { registrant?: string } = { registrant }): string {
  const after = state.agents.get(agent)?.placement?.epoch ?? 0;
  const why = { reason: '', decision: { strategy: 'least_loaded', node: host, ranked: [], rejected: [] } };
  const applied = decide({ kind: 'agentPlace', agent, after, host, boot: 1, holders: [host], ...where, ...why });
  return applied.ok ? '' : applied.error.message;
}

beforeEach(() => {
  state = new ClusterState(modules);
  for (const node of ['n1', 'n2']) {
    const profile = { name: node, addresses: [], site: '', capabilities: [], admin: '', agentsMax: 9 };
    decide({ kind: 'memberJoin', node, boot: 1, start: 's', profile });
    decide({ kind: 'registrantNetworks', node, boot: 1, networks: ['10.0.0.0/24'] });
  }
  register();
  registrant = `p-${state.index}`;
  decide({ kind: 'registrantReach', registrant, node: 'n1' });
  const spec = { agentType: 'a', remote: true, strategy: 'least_loaded', holders: 1, count: 2 } as const;
  decide({ kind: 'agentsCreate', ...spec, capabilities: [], name: undefined, base: 'a' });
});

it('the log refuses a placement unless the registrant is active, has capacity and is reached by the host', () => {
  expect(place('a-1', 'n1', {})).toContain('its container is not registered');
  expect(place('a-1', 'n2')).toContain('n2 does not reach container p');
  expect(place('a-1')).toBe('');
  expect(place('a-2')).toContain('container p has reached its limit of agents (1)');
  expect(place('a-1')).toBe('');
  decide({ kind: 'registrantExpire', registrant });
  expect(place('a-1')).toContain('container p is inactive');
});

it.each<[string, () => Applied]>([
  ['its container p became inactive', () => decide({ kind: 'registrantExpire', registrant })],
  ['its container p deregistered', () => decide({ kind: 'registrantRemove', registrant, owner: 'p' })],
  ['its container p registered again', () => register({ secret: 'the second of two secrets' })],
  [
    'its host n1 no longer reaches its container p',
    () => decide({ kind: 'registrantReach', registrant, node: 'n1', failure: { reason: 'silence' } }),
  ],
])('a placement is lost, and its capacity free, when %s', (lost, end) => {
  place('a-1');
  expect(register({ capabilities: ['gpu'] })).toMatchObject({ agents: [] });
  const applied = end();
  expect(applied).toMatchObject({ agents: ['a-1'] });
  expect(JSON.stringify(applied)).not.toContain('secrets');
  expect(state.agents.get('a-1')?.placement).toMatchObject({ lost });
  expect(state.reservations.onTarget(registrant).agents).toBe(0);
});

it('a snapshot keeps the registrant of an agent, its reservation there, and the protocol that first ran it', () => {
  place('a-1');
  decide({ kind: 'agentActive', agent: 'a-1', epoch: state.index });
  const bytes = encodeState(state);
  state = new ClusterState(modules);
  loadState(state, bytes);
  expect(encodeState(state)).toEqual(bytes);
  expect(place('a-2')).toContain('has reached its limit');
  register({ protocol: 'earlier' });
  expect(place('a-1')).toContain('lacks capability protocol:conclave');
});
