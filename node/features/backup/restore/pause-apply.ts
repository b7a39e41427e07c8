import { forgetGroup } from '../../../agents/registry/group-apply.ts';
import { whyClusterPaused } from '../../../agents/registry/pauses.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { type Applied, accepted, unreported } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import { noBytes } from '../../../lib/text.ts';
import type { ClusterRestore } from '../state.ts';
import type { RestoreAppliers, RestoreTarget } from './restore.ts';

const refuse = (reason: string, advice?: string): Applied => ({
  ok: false,
  error: errors.restoreRefused({ reason, ...(advice && { advice }) }),
});

/** The agents that the leader deletes once the restore of the cluster is abandoned. */
export const abandonedAgents = ({ agents, pause, modules }: ClusterState): IteratorObject<AgentRecord> =>
  agents.values().filter(({ id, origin }) => origin?.id === pause.origin || modules.systemTypeOf(id)?.isStorage);

function agentOf({ agents }: ClusterState, { id, name = '', created }: RestoreTarget): AgentRecord | undefined {
  const record = agents.get(name);
  return record?.origin?.id === id && record.created === created ? record : undefined;
}

function resumeAgent(state: ClusterState, target: RestoreTarget): Applied {
  const agent = agentOf(state, target);
  if (agent === undefined) return refuse(`the restored agent ${target.name} was deleted or replaced`);
  const reason = whyClusterPaused(state);
  if (reason !== undefined) return { ok: false, error: errors.clusterPaused({ reason }) };
  if (agent.arrival !== undefined) return refuse(`the checkpoint of ${agent.id} is missing`);
  if (agent.pause === undefined) return unreported;
  state.changeAgent(agent, { pause: undefined });
  return accepted('restoreResumed', `the restored ${agent.id} runs`, { id: target.id, agent: agent.id }, [agent.id]);
}

function abandonAgent(state: ClusterState, target: RestoreTarget, index: number): Applied {
  const agent = agentOf(state, target);
  if (agent === undefined) return unreported;
  const { id } = agent;
  if (agent.pause === undefined) return refuse(`${id} is not paused by itself`, `"conclave delete ${id}" deletes it.`);
  state.deleteAgent(agent, index);
  forgetGroup(state, agent);
  return accepted('agentDeleted', `${id} deleted: its restore is abandoned`, { agent: id }, [id]);
}

/** Removes what the backup has added to the cluster's own types, keys and slices. */
function removeBrought(state: ClusterState, { brought }: ClusterRestore): void {
  const { keys } = state;
  for (const type of brought?.types ?? []) state.types.delete(type);
  for (const module of state.modules.backedUp) {
    const [slice, { merge }] = [state.of(module), module.backup];
    if (merge === undefined) slice.load(undefined, () => noBytes);
    else for (const name of brought?.[module.name] ?? []) merge.remove(slice, name);
  }
  const signing = keys.signing.filter(({ key }) => !brought?.keys.includes(key));
  if (signing.length < keys.signing.length) state.keys = { ...keys, revision: keys.revision + 1, signing };
}

/** Applies the commands that end the pause of a restored cluster or agent. Deterministic, like `apply`. */
export const pauseAppliers = {
  restoreResume(backup, target, _index, state) {
    if (target.name !== undefined) return resumeAgent(state, target);
    const { id } = target;
    if (backup.restore?.id !== id) return refuse(`the cluster is not restored from ${id}`);
    const { isPaused, brought: _, ...restore } = backup.restore;
    if (!restore.isDone || restore.isAbandoned) return refuse(whyClusterPaused(state) ?? 'the restore is not finished');
    if (!isPaused) return unreported;
    backup.restore = restore;
    return accepted('restoreResumed', `the cluster that is restored from ${id} runs`, { id });
  },

  restoreAbandon(backup, target, index, state) {
    if (target.name !== undefined) return abandonAgent(state, target, index);
    const { id } = target;
    const { restore } = backup;
    if (restore?.id !== id || restore.isAbandoned) return unreported;
    if (!restore.isPaused) {
      const reason = `the cluster has run since the restore of ${id}, which cannot be abandoned`;
      return refuse(reason, '"conclave down --volumes" deletes the cluster.');
    }
    backup.restore = { ...restore, isAbandoned: true };
    return accepted('restoreAbandoned', `the restore of ${id} is abandoned, and its agents are deleted`, { id });
  },

  restoreForget(backup, { id }, _index, state) {
    const { restore } = backup;
    if (restore?.id !== id || !restore.isAbandoned || !abandonedAgents(state).next().done) return unreported;
    removeBrought(state, restore);
    state.groups.clear();
    // A deployment that is repeated under the name of its request would find its agents "created".
    state.requests.clear();
    backup.restore = undefined;
    return accepted('restoreCleared', `what the abandoned restore of ${id} had brought is deleted`, { id });
  },
} satisfies Partial<RestoreAppliers>;
