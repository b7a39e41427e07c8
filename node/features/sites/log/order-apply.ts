import { agentSpecOf, type CodeSpec } from '../../../agents/model/agent-spec.ts';
import { hasCode, runtimeOf } from '../../../agents/model/agent-type.ts';
import { rolloutDefaults } from '../../../agents/model/rollout.ts';
import type { Applied } from '../../../kernel/state/applied.ts';
import { typesMaxOf } from '../../../kernel/state/cluster-limits.ts';
import type { Order, OrderOf } from '../model/intent.ts';
import { homeOf } from '../state.ts';
import { isOnlyOfHome, notAllowed, typeOfOwner, whyNotAllowed, whyNotCode, whyNotType } from './allowance-check.ts';
import { moveOrderAppliers } from './move-orders.ts';
import type { OrderScope } from './order-scope.ts';

const codeOf = (code: CodeSpec): CodeSpec => ({ source: code.source, ...runtimeOf(code) });

/** The same text whether the owner has such an agent or not: home learns nothing of the owner's agents. */
const notOfHome = (name: string): string => `home has no group or agent ${name} at the site`;

/** Each applier returns the result of a command, or why the order is refused. Orders are copied field by field. */
const orderAppliers: { [K in Order['kind']]: (order: OrderOf<K>, scope: OrderScope) => Applied | string } = {
  ...moveOrderAppliers,

  deploy(order, { state, home, builtin, run }) {
    const { group, replicas, ifReplicas, agentType: type } = order;
    if (state.groups.has(group) && !homeOf(state).groups.has(group))
      return `the name ${group} is taken at the site; use another one`;
    const isNew = !state.types.has(type);
    const isOffered = home.allow.types.includes(type) && (!isNew || builtin !== undefined);
    const bringsCode = hasCode(order) && !(order.isFallback === true && (isOffered || !home.allow.code));
    const code = bringsCode ? codeOf(order) : { source: isNew ? builtin : undefined };
    const wanted = { ...order, runtime: hasCode(code) ? code : undefined };
    const refusal = bringsCode ? whyNotCode(state, home, type, code) : whyNotType(state, home, type);
    const reason = refusal ?? whyNotAllowed(state, home, wanted, replicas);
    if (reason !== undefined) return reason;
    // Empty groups count no agents, but would use up the groups and types that the owner can have.
    const { agentsMax } = home.allow;
    if (!state.groups.has(group) && homeOf(state).groups.size >= agentsMax)
      return notAllowed(`more than ${agentsMax} groups`, '--agents');
    // Home may not evict a type of the owner to make room for its own.
    if (isNew && state.types.size >= typesMaxOf(state)) return 'the site has reached its limit of agent types';
    const applied = run({
      kind: 'groupSet',
      ...agentSpecOf(order),
      ...code,
      group,
      replicas,
      ifReplicas,
    });
    if (applied.ok) homeOf(state).groups.add(group);
    if (applied.ok && isNew && bringsCode) homeOf(state).types.add(type);
    return applied;
  },

  scale({ group, replicas, ifReplicas }, { state, home, run }) {
    const known = state.groups.get(group);
    if (known === undefined || !homeOf(state).groups.has(group)) return notOfHome(group);
    // A group may always shrink, also when the owner has since allowed less than it has.
    const reason =
      replicas > known.replicas
        ? (whyNotType(state, home, known.agentType) ?? whyNotAllowed(state, home, known, replicas))
        : undefined;
    return reason ?? run({ kind: 'groupScale', group, replicas, ifReplicas });
  },

  upgrade(order, { state, home, run }) {
    const { agentType: type, maxFailures = rolloutDefaults.maxFailures, settleMs = rolloutDefaults.settleMs } = order;
    const code = codeOf(order);
    if (!hasCode(code)) return 'an upgrade needs code';
    if (!isOnlyOfHome(state, type)) return state.types.has(type) ? typeOfOwner(type) : `the site has no type ${type}`;
    const reason =
      whyNotCode(state, home, type, code) ?? whyNotAllowed(state, home, { agentType: type, runtime: code }, 0);
    return reason ?? run({ kind: 'rolloutBegin', type, ...code, maxFailures, settleMs });
  },

  delete({ name, isAgent }, { state, run }) {
    if (isAgent !== true && homeOf(state).groups.has(name)) return run({ kind: 'groupDelete', group: name });
    return homeOf(state).agents.has(name) ? run({ kind: 'agentDelete', agent: name }) : notOfHome(name);
  },
};

/** Carries out an order of home at a site. Returns the event, or why nothing was changed. */
export function applyOrder(order: Order, scope: OrderScope): Extract<Applied, { ok: true }> | string {
  const result = (orderAppliers[order.kind] as (order: Order, scope: OrderScope) => Applied | string)(order, scope);
  if (typeof result === 'string' || result.ok) return result;
  const { code, details, message } = result.error;
  if (code === 'groupChanged')
    return `the group has ${details.replicas} agents; "conclave scale" deletes some of them with their states`;
  // The rest of an error's message advises the user who has typed the command.
  return code === 'commandInvalid' ? String(details.reason) : (message.split('. Nothing was changed')[0] ?? message);
}
