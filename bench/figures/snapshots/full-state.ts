import { limits, logVersion } from '../../../node/kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { NodeId, Profile } from '../../../node/kernel/wire/message.ts';

export const profileOf = (name: string): Profile => ({
  name,
  addresses: [],
  site: 'default',
  capabilities: [],
  admin: '',
  agentsMax: limits.agentsMax,
  logVersion,
});

/** Ids as long as those of real nodes, since they are most of an agent's record. */
export const idOf = (number: number): NodeId => `node-${number}`.padEnd(52, '.');

/** All of a record that the agents of one host have in common, as a deployment leaves it. */
function recordOn(host: number): Omit<AgentRecord, 'id'> {
  const numbers = [0, 1, 2].map((next) => (host + next) % limits.membersMax);
  const strategy = 'least_loaded';
  const placement = { epoch: 1, host: idOf(host), boot: 1, holders: numbers.map(idOf) };
  const ranked = numbers.map((n) => ({ node: idOf(n), score: 99.9998999999, name: `node-${n}`, why: '' }));
  const omitted = { ranked: limits.membersMax - ranked.length, rejected: 0 };
  const decision = { strategy, node: placement.host, ranked, rejected: [], rejections: {}, omitted };
  const spec = { type: 'type', strategy, capabilities: [], holdersWanted: 3, created: 1 };
  return { ...spec, placement, active: placement, reason: 'deployed', decision, sinceMs: 0 };
}

/** Fills a state with as many members as the limit allows, and with active agents from named requests. */
export function fillState(state: ClusterState, agents: number): void {
  state.logVersion = logVersion;
  const records = Array.from({ length: limits.membersMax }, (_, number) => {
    const node = idOf(number);
    const profile = profileOf(`node-${number}`);
    state.members.set(node, { node, boot: 1, start: 'start', profile, membership: 'alive', since: 1 });
    return recordOn(number);
  });
  for (let first = 0; first < agents; first += limits.deployCountMax) {
    const ids = Array.from({ length: Math.min(limits.deployCountMax, agents - first) }, (_, n) => `agent-${first + n}`);
    for (const [n, id] of ids.entries())
      state.agents.set(id, { id, ...(records[(first + n) % records.length] as Omit<AgentRecord, 'id'>) });
    state.rememberRequest({ request: `request-${first}`, contentHash: first }, ids);
  }
}
