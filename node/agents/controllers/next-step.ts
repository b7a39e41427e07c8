import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf, whyHostIsGone } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { isSuperseded } from '../model/agent-loss.ts';
import { engineDownText } from '../placement/explanation.ts';
import { waitsForOthers } from '../registry/group-apply.ts';
import type { VersionOverride } from './rollout-controller.ts';

/** The leader's next action on an agent's placement. */
export type NextStep =
  /** Nothing: the agent is where it is wanted. */
  | { type: 'stay' }
  /** Nothing yet: a later pass decides. */
  | { type: 'wait'; reason: string }
  /** Begin a new epoch on the same host, with other replicas or in another version of the agent's code. */
  | { type: 'renew'; host: NodeId; reason: string }
  /** Place the agent on a node that is still to be chosen. */
  | {
      type: 'place';
      reason: string;
      /** The agent keeps running on its host, if it can, until another node takes it. */
      keepsRunning?: boolean;
      /**
       * The agent stays if only nodes of its host's machine can take it. These mostly share the container engine, and do
       * not notice its end and its return at the same time.
       */
      leavesMachine?: boolean;
      /** The agent stays unless a node that reaches enough of its replicas can take it. */
      needsReplicas?: boolean;
      /** The current placement timed out, for which the host or a new version of the code may be to blame. */
      isLate?: boolean;
    }
  /** Prepare a target for the agent, which runs on a host that it has to leave. */
  | { type: 'move'; reason: string };

/** What the leader knows about agents and nodes beyond the log. */
export interface LeaderKnowledge {
  readonly state: ClusterState;
  /** Whether a node does not answer this leader. */
  isSilent(node: NodeId): boolean;
  /** Whether no earlier host can still acknowledge tasks of an agent that continues without most of its replicas. */
  isLossDelayOver(agent: AgentRecord): boolean;
  /** The version in which a rollout wants the agent to be placed at once. */
  versionOverride(agent: AgentRecord): Pick<VersionOverride, 'reason' | 'isHostFit'> | undefined;
  /** Why the host gave up the agent's current epoch, if it did. */
  whyGivenUp(agent: AgentRecord): string | undefined;
  /** Whether the agent failed so recently that it is not placed again yet. */
  isBackingOff(agent: AgentRecord): boolean;
  /** Whether the agent needs a container engine, and that of its host does not answer. */
  lacksEngine(agent: AgentRecord): boolean;
  /** Whether the agent's current epoch has not become active in time. */
  isLate(agent: AgentRecord): boolean;
  /** Why a running agent needs other replicas now; undefined when it needs none. */
  whyOtherReplicas(agent: AgentRecord): string | undefined;
  /** Whether an agent's host reaches too few replicas for a recovery quorum. */
  isCutOffFromReplicas(agent: AgentRecord, host: NodeId): boolean;
  /**
   * Whether too many replicas of the current epoch are lost for it to become active, and others can take their place.
   */
  lacksReplicas(agent: AgentRecord): boolean;
  /** Whether a move of the agent that no operator asked for may begin now. */
  mayMove(agent: AgentRecord): boolean;
}

/** Decides the next step of an agent. The controller that carries it out chooses the node and the time. */
export function nextStep(agent: AgentRecord, leader: LeaderKnowledge): NextStep {
  const { state } = leader;
  const { placement } = agent;
  if (waitsForOthers(agent)) return wait('others are placed with it');
  if (placement === undefined) return place(agent.origin === undefined ? 'deployed' : 'restored');
  if (isSuperseded(agent))
    return leader.isLossDelayOver(agent) ? place(wentOn) : wait('an earlier host may still answer');
  if (agent.gaveWay !== undefined) return place(`was preempted by ${agent.gaveWay}`);
  const { host, boot, epoch } = placement;
  if (!state.stands(placement)) return place(placement.lost ?? whyHostIsGone(state.members.get(host), boot));
  const isSilent = leader.isSilent(host);
  const version = leader.versionOverride(agent);
  if (version !== undefined && !isSilent) {
    const { reason, isHostFit } = version;
    return isHostFit ? { type: 'renew', host, reason } : { type: 'place', reason, keepsRunning: true };
  }
  const givenUp = leader.whyGivenUp(agent);
  if (givenUp !== undefined) {
    const reason = `its host gave it up: ${givenUp}`;
    return leader.isBackingOff(agent) ? wait(reason) : place(reason);
  }
  if (isSilent) return place(`its host ${nameOf(state, host)} hears no leader`);
  // Without another node, the agent waits on its host and continues there when the engine answers again.
  if (leader.lacksEngine(agent))
    return { type: 'place', reason: engineDownText(state, host), keepsRunning: true, leavesMachine: true };
  if (agent.active?.epoch === epoch) return nextOfActive(agent, host, leader);
  if (leader.lacksReplicas(agent)) return { type: 'renew', host, reason: 'a holder was lost' };
  if (leader.isLate(agent)) return { type: 'place', reason: 'its recovery did not end in time', isLate: true };
  return leader.isCutOffFromReplicas(agent, host) ? nearReplicas : wait('it is about to become active');
}

/** The next step of an agent that is active on a living host. */
function nextOfActive(agent: AgentRecord, host: NodeId, leader: LeaderKnowledge): NextStep {
  const { state } = leader;
  const reason = leader.whyOtherReplicas(agent);
  if (reason !== undefined) return { type: 'renew', host, reason };
  if (!state.isDraining(host)) return stay;
  if (agent.migration !== undefined || state.plannedMoves.has(agent.id)) return wait('another move of it is under way');
  if (!leader.mayMove(agent)) return wait('its last move failed a moment ago');
  return { type: 'move', reason: `its host ${nameOf(state, host)} is drained` };
}

const stay: NextStep = { type: 'stay' };
const nearReplicas: NextStep = {
  type: 'place',
  reason: 'its host has no connection to most of its holders',
  keepsRunning: true,
  needsReplicas: true,
};
const place = (reason: string): NextStep => ({ type: 'place', reason });
const wait = (reason: string): NextStep => ({ type: 'wait', reason });

const wentOn = 'an operator accepted the loss of most of its holders';
