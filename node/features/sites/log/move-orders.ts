import { agentSpecOf } from '../../../agents/model/agent-spec.ts';
import { isSameCode, isSameRuntime, isThread } from '../../../agents/model/agent-type.ts';
import { originOf } from '../../../agents/model/federation.ts';
import { versionWith } from '../../../agents/registry/type-version.ts';
import { type Applied, accepted } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Home } from '../model/home.ts';
import type { OrderOf } from '../model/intent.ts';
import type { Mover } from '../model/move.ts';
import { homeOf } from '../state.ts';
import { notAllowed, whyNotAllowed, whyNotCode } from './allowance-check.ts';
import { whyImmovable } from './movable.ts';
import { unseal } from './move-apply.ts';
import type { OrderScope } from './order-scope.ts';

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

/** A site's part in a move. Intents take effect in order, so no step of an earlier move can follow one of a later move. */
export const moveOrderAppliers = {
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
    // Home repeats the intent if it no longer knows its outcome.
    const isRepeated = runs && agent?.sealedFor === undefined && agent?.origin?.id === originOf(move);
    if (agent === undefined || (agent.sealedFor !== move && !isRepeated))
      return `the site has no copy of ${name} that is sealed for this move`;
    return runs ? unseal(state, agent, 'home has ended its move') : run({ kind: 'agentDelete', agent: name });
  },
};
