import { agentSpecOf, type CodeSpec } from '../../../agents/model/agent-spec.ts';
import { hasCode, isSameCode, isSameRuntime, isThread, runtimeOf } from '../../../agents/model/agent-type.ts';
import { originOf } from '../../../agents/model/federation.ts';
import { rolloutDefaults } from '../../../agents/model/rollout.ts';
import { typesMaxOf } from '../../../agents/registry/cluster-limits.ts';
import { versionWith } from '../../../agents/registry/type-version.ts';
import { type Applied, accepted } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import type { Home, Mover, Order, OrderOf } from '../model.ts';
import { homeOf } from '../state.ts';
import { isOnlyOfHome, notAllowed, typeOfOwner, whyNotAllowed, whyNotCode, whyNotType } from './allowance-check.ts';
import { unseal, whyImmovable } from './move-apply.ts';

/** What an order is applied to. */
interface OrderScope {
  state: ClusterState;
  home: Home;
  /** The site's built-in code of the type that the order names. */
  builtin: string | undefined;
  /** Applies an ordinary command within the directive's log entry. */
  run(command: Draft): Applied;
}

/** An agent of home at this site. The owner's agents do not exist for home. */
export const agentOfHome = (state: ClusterState, name: string): AgentRecord | undefined =>
  homeOf(state).agents.has(name) ? state.agents.get(name) : undefined;

/** Whether the site offers the type, and has the very code that the agent brings. */
function isCodeOfSite({ state, home, builtin }: Omit<OrderScope, 'run'>, { code }: Mover): boolean {
  const known = state.types.get(code.type);
  if (!home.allow.types.includes(code.type) || homeOf(state).types.has(code.type)) return false;
  if (known === undefined) return isThread(code) && code.source === builtin;
  return versionWith(known, (other) => isSameCode(other, code) && isSameRuntime(other, code)) !== undefined;
}

/** Why an agent of home may not move to this site; undefined when it may. */
export function whyNotArrive(scope: Omit<OrderScope, 'run'>, mover: Mover): string | undefined {
  const { state, home } = scope;
  const { agent, code } = mover;
  if (!home.allow.movesIn) return notAllowed('agents to move in', '--moves-in');
  if (state.isNameTaken(agent.name)) return `the name ${agent.name} is taken at the site`;
  const refusal = isCodeOfSite(scope, mover) ? undefined : whyNotCode(state, home, code.type, code);
  // The agent gets the limits that the site has for its image, whatever its own code says.
  const known = state.types.get(code.type);
  const runtime = known?.container !== undefined && isSameRuntime(known, code) ? known : code;
  return refusal ?? whyNotAllowed(state, home, { ...agentSpecOf({ ...agent, agentType: code.type }), runtime }, 1);
}

/** The agent that home wants back; otherwise why it may not leave this site. */
export function leaving(state: ClusterState, { allow }: Home, name: string): AgentRecord | string {
  if (!allow.movesOut) return notAllowed('agents to move out', '--moves-out');
  const agent = agentOfHome(state, name);
  return agent === undefined ? `home has no agent ${name} at the site` : (whyImmovable(state, agent) ?? agent);
}

/**
 * A site's part in a move. Directives take effect in order, so no step of an earlier move can follow one of a later
 * move.
 */
const moveOrderAppliers = {
  moveSeal({ name, move }: OrderOf<'moveSeal'>, { state, home }: OrderScope): Applied | string {
    const agent = leaving(state, home, name);
    if (typeof agent === 'string') return agent;
    state.changeAgent(agent, { sealedFor: move });
    return accepted('agentSealed', `${name} is sealed, to move home`, { agent: name, move }, [name]);
  },

  moveArrive(order: OrderOf<'moveArrive'>, scope: OrderScope): Applied | string {
    const { state, run } = scope;
    const { move, agent, code } = order;
    const reason = whyNotArrive(scope, order);
    if (reason !== undefined) return reason;
    const bringsType = !state.types.has(code.type) && !isCodeOfSite(scope, order);
    const above = agent.step?.epoch ?? 0;
    // The agent is created by this entry, whose index thus has to be above its last epoch already.
    if (above >= state.index) run({ kind: 'indexRaise', above: above + 1 });
    const agents = [{ ...agent, marks: { sealedFor: move } }];
    const applied = run({ kind: 'agentsRestore', id: originOf(move), above, code, agents });
    if (applied.ok) homeOf(state).agents.add(agent.name);
    if (applied.ok && bringsType) homeOf(state).types.add(code.type);
    return applied;
  },

  /** The owner's setting is not asked again: home has decided the move by now. */
  moveEnd({ name, move, runs }: OrderOf<'moveEnd'>, { state, run }: OrderScope): Applied | string {
    const agent = agentOfHome(state, name);
    // Home repeats the directive if it no longer knows its outcome.
    const isRepeated = runs && agent?.sealedFor === undefined && agent?.origin?.id === originOf(move);
    if (agent === undefined || (agent.sealedFor !== move && !isRepeated))
      return `the site has no copy of ${name} that is sealed for this move`;
    return runs ? unseal(state, agent, 'home has ended its move') : run({ kind: 'agentDelete', agent: name });
  },
};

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
    // Home may not evict a type of the owner to add its own.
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
