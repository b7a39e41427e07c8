import { majorityOf } from '../../../consensus/quorum.ts';
import { type Quorum, recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Command, CommandOf } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import {
  type AgentLoss,
  type AgentRecoverCommand,
  isSuperseded,
  lostText,
  restoredAtIndexOf,
} from '../model/agent-loss.ts';
import type { CrashLoopCommand } from '../model/agent-spec.ts';
import { agentErrors } from '../model/errors.ts';

/**
 * Applies an operator's decision to let an agent continue without a majority of its replicas. Deterministic, like
 * `apply`.
 */
export function applyAcceptLoss(
  state: ClusterState,
  command: AgentRecoverCommand & { readonly atMs: number },
  index: number,
): Applied {
  const { agent: id, active: epochThen, from, epoch, sequence, missing, lost, knownAgeMs, atMs } = command;
  const agent = state.agents.get(id);
  if (agent === undefined) return { ok: false, error: agentErrors.agentUnknown({ agent: id }) };
  const { active } = agent;
  if (active?.epoch !== epochThen) return { ok: false, error: agentErrors.agentNotStuck({ agent: id }) };
  if (agent.loss?.index !== command.after) return { ok: false, error: agentErrors.agentNotStuck({ agent: id }) };
  if (!state.isAlive(from))
    return {
      ok: false,
      error: agentErrors.checkpointChanged({ agent: id, now: `none at ${nameOf(state, from)}, which is gone` }),
    };
  const known = knownAgeMs !== undefined && { knownAgeMs };
  const before = agent.loss !== undefined && agent.loss.index > active.epoch ? (agent.loss.givenUp ?? []) : [];
  const givenUp = [...new Set([...before, ...active.holders])].filter((node) => node !== from);
  const loss: AgentLoss = { index, from, epoch, sequence, missing, givenUp, lost, ...known, atMs, fenced: true };
  state.changeAgent(agent, { active: { ...active, holders: [from] }, loss });
  const names = missing.map((node) => nameOf(state, node)).join(', ');
  const text =
    `an operator continued ${id} without its holders ${names}, from step ${sequence} of epoch ${epoch} at ${nameOf(state, from)}; ` +
    lostText(command);
  return accepted('agentRecovered', text, { agent: id, from, epoch, sequence, missing, lost, ...known }, [id]);
}

/**
 * Why a command is refused that predates an accepted loss; undefined when it may take effect. `loss`: log index of the
 * accepted loss that the proposer saw.
 */
export function whySuperseded(agent: AgentRecord, loss?: number): string | undefined {
  if (!isSuperseded(agent) || agent.loss?.index === loss) return undefined;
  return 'an operator has decided about the agent in the meantime';
}

type Sealed = Pick<AgentRecord, 'active' | 'loss' | 'wentOnAt'>;

/**
 * The quorum of the last active epoch's replicas that the next epoch must seal. After disaster recovery these replicas
 * may be the survivors of a larger set: two of four need not have the same state, so both are sealed.
 */
export const sealingOf = (agent: Sealed): Quorum =>
  (agent.active?.epoch ?? 0) < (restoredAtIndexOf(agent) ?? 0) ? majorityOf : recoveryQuorumOf;

/**
 * Whether enough replicas are available to recover the agent without an operator. An agent that never answered needs
 * none.
 */
export function hasRecoveryQuorum(agent: Sealed, isThere: (node: NodeId) => boolean): boolean {
  const holders = agent.active?.holders ?? [];
  return holders.length === 0 || holders.filter(isThere).length >= sealingOf(agent)(holders.length);
}

type CrashLoopAppliers = {
  [K in CrashLoopCommand['kind']]: (
    state: ClusterState,
    command: Extract<Command, { kind: K }>,
    index: number,
  ) => Applied;
};

/** Applies the commands about crash loops. Deterministic, like `apply`. */
export const crashLoopAppliers: CrashLoopAppliers = {
  agentCrashLooping(state, { agent: id, epoch, failures, earlier, placements, reason, retryInMs, atMs }, index) {
    const agent = state.agents.get(id);
    if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');
    const { since = index, sinceMs = atMs } = agent.crashLoop ?? {};
    const nextMs = atMs + retryInMs;
    const crashLoop = { since, sinceMs, failures, earlier, epoch, placements, reason, nextMs };
    state.changeAgent(agent, { crashLoop });
    const text = `${id} keeps failing, ${failures} times so far: ${reason}; next try in ${retryInMs} ms`;
    return accepted('agentCrashLooping', text, { agent: id, epoch, failures, reason, retryInMs }, [id]);
  },

  agentHealed(state, { agent: id, epoch }) {
    const agent = state.agents.get(id);
    if (agent?.placement?.epoch !== epoch) return refuse('the agent was placed again in the meantime');
    if (agent.crashLoop === undefined) return refuse('it is in no crash loop');
    const { failures } = agent.crashLoop;
    state.changeAgent(agent, { crashLoop: undefined });
    return accepted('agentHealed', `${id} runs again after ${failures} failures`, { agent: id, epoch, failures }, [id]);
  },
};

/**
 * Follows the recovery of a cluster at this log index. Agents that lost a majority of their replicas go on with the
 * remaining ones if the operator accepts an `olderState`. Returns the ids of these agents.
 */
export function recoverAgents(
  state: ClusterState,
  { survivors, olderState }: CommandOf<'clusterRecovered'>,
  index: number,
): string[] {
  const older = olderState ? goOnWith(state, survivors) : [];
  // The lost end of this log may have held later epochs of any agent.
  for (const agent of state.agents.values()) state.changeAgent(agent, { wentOnAt: index });
  return older;
}

function goOnWith(state: ClusterState, survivors: readonly NodeId[]): string[] {
  const older: string[] = [];
  for (const agent of state.agents.values()) {
    const { active } = agent;
    const left = active?.holders.filter((holder) => survivors.includes(holder)) ?? [];
    if (active === undefined || left.length === 0 || left.length >= majorityOf(active.holders.length)) continue;
    state.changeAgent(agent, { active: { ...active, holders: left } });
    older.push(agent.id);
  }
  return older;
}
