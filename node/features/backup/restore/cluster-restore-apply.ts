import { agentErrors } from '../../../agents/model/errors.ts';
import { whyClusterPaused } from '../../../agents/registry/availability.ts';
import { forgetGroup } from '../../../agents/registry/group-apply.ts';
import { archiveName } from '../../../features/observability/audit-archive.ts';
import { trailOf } from '../../../features/observability/audit-trail.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { retiredKeysMax, signingKeysMax, withFileKeys } from '../../../kernel/model/keys.ts';
import { limits } from '../../../kernel/model/settings.ts';
import type { BackedUpModule } from '../../../kernel/registry.ts';
import { type Applied, accepted, rejected, unreported } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import { applyTimeoutsSet } from '../../../kernel/state/member-apply.ts';
import { noBytes } from '../../../lib/text.ts';
import { trimEarlierTrail } from '../../../migrations/audit-trail.ts';
import { backupErrors } from '../codes.ts';
import { type Brought, backupOf, type ClusterRestore } from '../state.ts';
import type { KernelRecord, RestoreAppliers, RestoredKeys, RestoredRecord, RestoreTarget } from './restore.ts';
import { arrived, awaitsState, typeWithCode } from './restore-apply.ts';

const refuse = (reason: string, advice?: string): Applied =>
  rejected(errors.restoreRefused({ reason, ...(advice && { advice }) }));
const notUnderWay = (id: string): Applied => refuse(`no restore of ${id} is under way`);

export const firstKindOf = ({ records }: BackedUpModule): string => String(records.keys().next().value);

/** The number of records that a backup has of a module. */
export const countOf = (state: ClusterState, module: BackedUpModule): number =>
  [...module.backup.save(state.of(module))].length;

/**
 * What a restore would mix with the backup, in words; undefined if the cluster is empty. Types and the slices that are
 * merged do not count: an operator may need a token to restore at all. Neither does the audit archive, which any cluster
 * gets after enough changes.
 */
export function contentsOf(state: ClusterState): string | undefined {
  const { agents, deletedAgents, groups, modules } = state;
  const { restore } = backupOf(state);
  const agent = agents.size - Number(agents.has(archiveName)) + deletedAgents.size;
  const counts: Record<string, number> = { agent, group: groups.size };
  for (const module of modules.backedUp)
    if (module.backup.merge === undefined) counts[module.backup.noun ?? firstKindOf(module)] = countOf(state, module);
  const some = Object.entries(counts).filter(([, count]) => count > 0);
  const text = some.map(([noun, count]) => `${count} ${noun}${count === 1 ? '' : 's'}`).join(', ');
  return text || (restore?.isPaused ? 'a paused restore' : undefined);
}

type Restorer<K> = (
  state: ClusterState,
  record: Extract<KernelRecord, { kind: K }>,
  index: number,
) => ConclaveError | undefined | void;

const full = (what: string): ConclaveError => errors.restoreRefused({ reason: `there is no room for more ${what}` });

/** Each may be repeated. What this cluster has under the same name stays. */
const restorers: { [K in KernelRecord['kind']]: Restorer<K> } = {
  code(state, { code, numbers }, index) {
    const found = typeWithCode(state, code, index);
    if (found instanceof Error) return found;
    const { lastVersion, previous } = state.types.has(code.type) ? found.type : (numbers ?? {});
    state.types.set(code.type, { ...found.type, ...(lastVersion && { lastVersion }), ...(previous && { previous }) });
    return undefined;
  },
  group({ groups }, { group }) {
    if (groups.has(group.group)) return undefined;
    return groups.size < limits.groupsMax ? void groups.set(group.group, group) : full('groups');
  },
  request: (state, { request, contentHash, agents }) => state.rememberRequest({ request, contentHash }, agents),
  change(state, { change }) {
    trailOf(state).add(change);
    trimEarlierTrail(state, trailOf(state), change.kind);
  },
  rebalance(state, { suspended }) {
    state.rebalance ??= { suspended, askedAt: 0 };
  },
  timeouts: (state, { profile }) => void applyTimeoutsSet(state, { kind: 'timeoutsSet', profile, atMs: 0 }),
};

/** The old keys become older generations of the signing key. The network key is never restored. */
export function restoreKeys(
  state: ClusterState,
  { verifying, retired }: RestoredKeys,
  inUse: string[],
  atMs: number,
): void {
  const { keys } = state;
  const own = withFileKeys(keys, inUse);
  const isNew = (key: string): boolean => !keys.retired.includes(key) && own.every((one) => one.key !== key);
  const revision = keys.revision + 1;
  const old = verifying.filter(isNew).map((key) => ({ key, revision, madeMs: atMs }));
  const gone = retired.filter(isNew);
  if (old.length + gone.length === 0) return;
  const signing = [...old, ...own].slice(-2 * signingKeysMax).map((key, at) => ({ ...key, generation: at + 1 }));
  state.keys = { ...keys, revision, signing, retired: [...keys.retired, ...gone].slice(0, retiredKeysMax) };
}

const namesIn = (state: ClusterState): Brought => ({
  types: [...state.types.keys()],
  keys: state.keys.signing.map(({ key }) => key),
  ...Object.fromEntries(
    state.modules.backedUp.flatMap((module) => {
      const names = module.backup.merge?.names(state.of(module));
      return names === undefined ? [] : [[module.name, names]];
    }),
  ),
});

const nothingBrought = (state: ClusterState): Brought =>
  Object.fromEntries(Object.keys(namesIn(state)).map((kind) => [kind, []])) as never;

/** Adds records to the cluster. While the restore can be abandoned, it records the names that are new. */
function bring(state: ClusterState, add: () => ConclaveError | undefined, ownKeys: readonly string[] = []) {
  const before = namesIn(state);
  const error = add();
  const backup = backupOf(state);
  const { restore } = backup;
  if (!restore?.isPaused) return error;
  const brought = { ...nothingBrought(state), ...restore.brought };
  for (const [kind, names] of Object.entries(namesIn(state))) {
    const known = new Set([...(before[kind] ?? []), ...(kind === 'keys' ? ownKeys : [])]);
    brought[kind] = [...(brought[kind] ?? []), ...names.filter((name) => !known.has(name))];
  }
  backup.restore = { ...restore, brought };
  return error;
}

function restoreAll(state: ClusterState, records: readonly RestoredRecord[], index: number): ConclaveError | undefined {
  for (const record of records) {
    const module = state.modules.ofRecord(record.kind);
    const error = module
      ? module.backup.restore(state.of(module), record)
      : restorers[record.kind as keyof typeof restorers](state, record as never, index);
    if (error) return error;
  }
  return undefined;
}

/** Applies the commands that restore a whole cluster. */
export const clusterRestoreAppliers = {
  restoreBegin(backup, { source }, index, state) {
    const { id, cluster, takenMs } = source;
    const { restore } = backup;
    const isResumed = backup.isRestoring(id);
    const problem = isResumed ? undefined : whyNotBegin(state);
    if (problem !== undefined) return rejected(problem);
    if (index <= source.index) return refuse(`the index ${source.index} of the backup is too high`);
    const batches = isResumed ? (restore?.batches ?? 0) : 0;
    const brought = (isResumed && restore?.brought) || nothingBrought(state);
    backup.restore = { id, cluster, index: source.index, takenMs, batches, isDone: false, isPaused: true, brought };
    const text = `the restore of ${id} ${isResumed ? 'is resumed' : 'begins'}; its agents wait for the end`;
    return accepted('restoreBegun', text, { id, from: cluster, takenMs });
  },

  restoreRecords(backup, { id, batch, records }, index, state) {
    const { restore } = backup;
    if (restore === undefined || !backup.isRestoring(id)) return notUnderWay(id);
    if (batch > restore.batches) return refuse(`batch ${restore.batches} of the records has to come first`);
    const error = bring(state, () => restoreAll(state, batch === restore.batches ? records : [], index));
    if (error) return rejected(error);
    backup.restore = { ...restore, ...backup.restore, batches: Math.max(restore.batches, batch + 1) };
    return accepted('recordsRestored', `${records.length} records of ${id} are restored`, { id, batch });
  },

  restoreAccess(backup, command, index, state) {
    const { id, records, keys, inUse, atMs } = command;
    const { restore } = backup;
    if (restore?.id !== id || !restore.isDone || restore.isAbandoned)
      return refuse(`the cluster is not restored from ${id}`);
    const add = () => restoreAll(state, records, index) ?? (keys && void restoreKeys(state, keys, inUse, atMs));
    const error = bring(state, add, inUse);
    if (error) return rejected(error);
    return accepted('accessRestored', `tokens and accounts of ${id} count in this cluster`, { id });
  },

  restoreEnd(backup, { id }, _index, state) {
    const { restore } = backup;
    if (restore?.id === id && restore.isDone) return unreported;
    if (restore === undefined || !backup.isRestoring(id)) return notUnderWay(id);
    const agents = [...state.agents.values()].filter(({ origin, arrival }) => origin?.id === id && arrival);
    const waiting = agents.find((agent) => awaitsState(state, agent));
    if (waiting !== undefined) return refuse(`the checkpoint of ${waiting.id} is missing`);
    for (const agent of agents) state.changeAgent(agent, arrived);
    backup.restore = { ...restore, isDone: true };
    const { cluster: from, takenMs } = restore;
    const text = `the cluster is restored from ${id}, with ${agents.length} agents${restore.isPaused ? ', and paused' : ''}`;
    return accepted('clusterRestored', text, { id, from, takenMs, agents: agents.length });
  },
} satisfies Partial<RestoreAppliers>;

/** Why no other restore of a whole cluster can begin; undefined if one can. */
export function whyNotBegin(state: ClusterState): ConclaveError | undefined {
  const contents = contentsOf(state);
  if (contents === undefined) return undefined;
  const { restore } = backupOf(state);
  return backupErrors.clusterNotEmpty({
    contents,
    ...((restore?.isDone === false || restore?.isPaused) && { restoring: restore.id }),
  });
}

/** The agents that the leader deletes once the restore of the cluster is abandoned. The audit archive stays. */
export function abandonedAgents(state: ClusterState): IteratorObject<AgentRecord> {
  const { agents, pause, modules } = state;
  const isBrought = (id: string) => modules.systemTypeOf(id)?.isStorage && id !== archiveName;
  return agents.values().filter(({ id, origin }) => origin?.id === pause.origin || isBrought(id));
}

function agentOf({ agents }: ClusterState, { id, name = '', created }: RestoreTarget): AgentRecord | undefined {
  const record = agents.get(name);
  return record?.origin?.id === id && record.created === created ? record : undefined;
}

function resumeAgent(state: ClusterState, target: RestoreTarget): Applied {
  const agent = agentOf(state, target);
  if (agent === undefined) return refuse(`the restored agent ${target.name} was deleted or replaced`);
  const reason = whyClusterPaused(state);
  if (reason !== undefined) return rejected(agentErrors.clusterPaused({ reason }));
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

/** Applies the commands that end the pause of a restored cluster or agent. */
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
