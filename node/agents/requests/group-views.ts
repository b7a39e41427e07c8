import { unfinishedRestore } from '../../features/backup/restore/restore-apply.ts';
import type { OperationOf, Results } from '../../kernel/interface/operation.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { GroupRecord, GroupView } from '../model/agent-spec.ts';
import { isSameCode, runtimeOf } from '../model/agent-type.ts';
import { whyClusterPaused } from '../registry/pauses.ts';
import { versionOf, versionWith } from '../registry/type-version.ts';
import { withKeptSource } from './code-proposals.ts';

type ReasonOf = (agent: AgentRecord) => string;

/**
 * The reason in the log. It may be out of date for an agent that waits for a node; `Views.reasonOf` has the present
 * one.
 */
const loggedReason: ReasonOf = ({ reason }) => reason;

export function groupView(state: ClusterState, group: GroupRecord, reasonOf = loggedReason): GroupView {
  const view = viewOf(group, state.agents.ofGroup(group.group), reasonOf);
  const needsChange = view.agents.length !== view.replicas || view.outdated > 0;
  // The leader changes no group during a restore, and adds no agents while that is paused.
  const restoring = needsChange ? (unfinishedRestore(state) ?? whyClusterPaused(state)) : undefined;
  return restoring === undefined ? view : { ...view, reason: restoring };
}

function viewOf(
  { since, isLeaving = false, ...spec }: GroupRecord,
  agents: readonly AgentRecord[],
  reasonOf: ReasonOf,
): GroupView {
  const waiting = agents.find(({ placement }) => placement === undefined);
  return {
    ...spec,
    agents: agents.map(({ id }) => id),
    active: agents.filter(({ placement, active }) => active !== undefined && active.epoch === placement?.epoch).length,
    outdated: agents.filter(({ group }) => group?.since !== since).length,
    reason: waiting && `${waiting.id}: ${reasonOf(waiting)}`,
    isLeaving,
  };
}

export function groupViews(state: ClusterState, reasonOf: ReasonOf): GroupView[] {
  const views = [...state.groups.values()].map((group) => groupView(state, group, reasonOf));
  return views.sort((a, b) => (a.group < b.group ? -1 : 1));
}

/** Whether all agents of a type run this code, or are being upgraded to it. */
export function compareCode(state: ClusterState, given: OperationOf<'compareCode'>): Results['compareCode'] {
  const { agentType: name, source = '' } = withKeptSource(state, given);
  const type = state.types.get(name);
  if (type === undefined) return { type: name, known: false, same: false };
  const version = versionWith(type, (code) => isSameCode(code, { source, ...runtimeOf(given) }));
  const { rollout } = type;
  const isRolledOut = rollout?.phase === 'forward' && rollout.to === version;
  const isThere =
    version === versionOf(type) && state.agents.ofType(name).every((agent) => versionOf(agent) === version);
  return {
    type: name,
    known: true,
    same: version !== undefined && (isRolledOut || (rollout === undefined && isThere)),
  };
}
