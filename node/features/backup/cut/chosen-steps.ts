import { isFork } from '../../../agents/model/branch.ts';
import { firstVersion } from '../../../agents/model/mailbox.ts';
import { sealingOf } from '../../../agents/registry/recovery.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { countOf, firstKindOf } from '../restore/cluster-restore-apply.ts';
import type { AgentStep, BackupContents } from './contents.ts';

/** A step, and the node that has pinned it. */
export type PinnedStep = AgentStep & { node: NodeId };

/**
 * The step of an agent that no host has read, among those of its holders. It is what a recovery would find at the
 * holders that are furthest behind: it includes every acknowledged step, and if all holders have answered, a majority
 * of them has it.
 */
export function stepOfHolders(agent: AgentRecord, replicas: readonly PinnedStep[]): PinnedStep | undefined {
  const holders = agent.active?.holders ?? [];
  const steps = replicas.toSorted((a, b) => a.epoch - b.epoch || a.sequence - b.sequence);
  const step = steps[sealingOf(agent)(holders.length) - 1];
  // An older step is that of a deleted agent of the same name.
  return step !== undefined && step.epoch >= agent.created ? { ...step, created: agent.created } : undefined;
}

export function contentsOf(state: ClusterState): BackupContents {
  const { agents, types, groups, modules } = state;
  const counts = new Map<string, number>();
  const branched: string[] = [];
  const counted = modules.backedUp.filter(({ backup }) => backup.isInHeader);
  for (const { id, type, branches } of agents.values()) {
    counts.set(type, (counts.get(type) ?? 0) + 1);
    if (branches?.some((branch) => branch.end === undefined || isFork(branch))) branched.push(id);
  }
  return {
    types: [...types].map(([name, { version = firstVersion }]) => ({ name, version, agents: counts.get(name) ?? 0 })),
    agents: agents.size,
    groups: groups.size,
    ...Object.fromEntries(counted.map((module) => [`${firstKindOf(module)}s`, countOf(state, module)])),
    branched,
  } as BackupContents;
}
