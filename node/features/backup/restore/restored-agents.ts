import { agentSpecOf } from '../../../agents/model/agent-spec.ts';
import type { StepName } from '../../../agents/model/branch.ts';
import { formerlyMax, type RestoredAgent, type RestoredCode } from '../../../agents/model/restored-agent.ts';
import { followedBy, runnableCodeOf, versionOf } from '../../../agents/registry/type-version.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';

/** Describes an agent for the cluster that is to create it from the checkpoint of `step`. */
export function restoredAgentOf(record: AgentRecord, step: StepName | undefined): RestoredAgent {
  const { id: name, holdersWanted: holders, remote, group, pause, origin, created } = record;
  // Agents are placed together only for the first time.
  const together = step === undefined && record.together;
  const { agentType: _, ...spec } = agentSpecOf({ ...record, agentType: record.type, holders, together });
  return {
    ...spec,
    name,
    ...(remote && { remote }),
    ...(step && { step: { epoch: step.epoch, sequence: step.sequence } }),
    formerly: [...(origin?.formerly ?? []), created].slice(-formerlyMax),
    ...((group ?? pause) && { marks: { group, pause } }),
  };
}

/** The code that an agent runs, or that of another version of its type; undefined if the state does not have it. */
export function restoredCodeOf(
  { types }: Pick<ClusterState, 'types'>,
  record: Pick<AgentRecord, 'type' | 'version'>,
): RestoredCode | undefined {
  const type = types.get(record.type);
  const version = versionOf(record);
  const code = type && runnableCodeOf(type, version);
  return type && code && { ...code, type: record.type, version, follows: followedBy(type, version) };
}
