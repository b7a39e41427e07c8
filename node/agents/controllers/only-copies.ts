import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { BranchHere, NodeId } from '../../kernel/wire/message.ts';
import { type BranchEntry, isFork, isOpen } from '../model/branch.ts';
import { findBranch } from '../registry/branch-apply.ts';

/** Branches or forks that a text lists by name. */
const namesMax = 8;

/** Returns the branches that a node recently reported. The log may not have them yet, or have no capacity for them. */
export type BranchesAt = (node: NodeId) => readonly BranchHere[];

/** Branches and forks, which hold what agents did without a majority, whose only copies are on nodes that drain. */
export interface OnlyCopies {
  /** Branches that have to be reconciled: the drain waits for them. */
  waitsFor: string[];
  /** Forks, and what a dead node may have: an operator has to decide about these. */
  kept: string[];
}

interface Copy extends Pick<BranchEntry, 'id' | 'number'> {
  agent: AgentRecord;
  isListed: boolean;
}

/** Finds the branches and forks that would be lost for good with the disks of these nodes. */
export function onlyCopies(
  state: ClusterState,
  nodes: readonly NodeId[],
  branchesAt: BranchesAt,
): Map<NodeId, OnlyCopies> {
  const branches = unlisted(state, nodes, branchesAt);
  const copies = new Map(nodes.map((node) => [node, { open: branches.get(node) ?? [], forks: [] as Copy[] }]));
  const autonomous = nodes.length > 0 ? state.agents.autonomous() : [];
  for (const agent of autonomous) {
    for (const branch of agent.branches ?? []) {
      const isWanted = isFork(branch) || (isOpen(branch) && branch.sequence > branch.base.sequence);
      if (!isWanted || branch.keepers.some((node) => isStaying(state, node))) continue;
      const copy = { agent, id: branch.id, number: branch.number, isListed: true };
      for (const node of branch.keepers) copies.get(node)?.[isFork(branch) ? 'forks' : 'open'].push(copy);
    }
  }
  return new Map(
    [...copies].map(([node, { open, forks }]) => {
      const kept = forks.length === 0 ? [] : [forksText(forks)];
      if (autonomous.length > 0 && state.members.get(node)?.membership === 'dead') kept.push(unheard);
      return [node, { waitsFor: openTexts(state, node, open), kept }];
    }),
  );
}

const unheard = 'branches that it may have run since it was last heard: only its disk has them';

const isStaying = (state: ClusterState, node: NodeId): boolean => state.isAlive(node) && !state.isDraining(node);

/** Branches that the log does not have, and that were reported only by nodes that do not stay. */
function unlisted(state: ClusterState, nodes: readonly NodeId[], branchesAt: BranchesAt): Map<NodeId, Copy[]> {
  const isUnlisted = ({ agent, branch, number, sequence, baseSequence, runs }: BranchHere): boolean =>
    !runs && sequence > baseSequence && findBranch(state.agents.get(agent), branch, number) === undefined;
  const branchesByNode = nodes.map((node): [NodeId, BranchHere[]] => [node, branchesAt(node).filter(isUnlisted)]);
  if (branchesByNode.every(([, branches]) => branches.length === 0)) return new Map();
  const nameOfCopy = ({ agent, branch, number }: BranchHere): string => `${agent} ${branch} ${number}`;
  const staying = state.alive().filter(({ drain }) => drain === undefined);
  const elsewhere = new Set(staying.flatMap(({ node }) => branchesAt(node).filter(isUnlisted).map(nameOfCopy)));
  const copyOf = (here: BranchHere): Copy[] => {
    const agent = state.agents.get(here.agent);
    if (agent === undefined || elsewhere.has(nameOfCopy(here))) return [];
    return [{ agent, id: here.branch, number: here.number, isListed: false }];
  };
  return new Map(branchesByNode.map(([node, branches]) => [node, branches.flatMap(copyOf)]));
}

const nameIn = ({ id, number }: Copy): string => `${id}.${number}`;

function openTexts(state: ClusterState, node: NodeId, open: readonly Copy[]): string[] {
  const texts = open
    .slice(0, namesMax)
    .map(
      (copy) =>
        `branch ${nameIn(copy)} of ${copy.agent.id}, whose last copy would be lost: ${whyOpen(state, node, copy)}`,
    );
  if (open.length > texts.length)
    texts.push(`${open.length - texts.length} more branches whose last copies would be lost`);
  return texts;
}

/** Why the branch is not reconciled yet. */
function whyOpen(state: ClusterState, node: NodeId, copy: Copy): string {
  const { id, placement, active, crashLoop, gaveWay, branches = [] } = copy.agent;
  if (!state.isAlive(node)) {
    const givenUp = `"conclave forks ${id} --delete ${nameIn(copy)}" gives it up`;
    return `${nameOf(state, node)} has to run so that it can be merged, or ${givenUp}`;
  }
  if (!copy.isListed && branches.filter((each) => isOpen(each) || isFork(each)).length >= state.quotas.branchesMax)
    return `there is room for it only when forks are deleted: "conclave forks ${id}"`;
  const isAnswering = placement !== undefined && active?.epoch === placement.epoch;
  if (!isAnswering || crashLoop !== undefined || gaveWay !== undefined) return `${id} merges it once it answers again`;
  return `${id} is about to merge it`;
}

function forksText(forks: readonly Copy[]): string {
  const names = forks.slice(0, namesMax).map((copy) => `${nameIn(copy)} of ${copy.agent.id}`);
  if (forks.length > names.length) names.push(`${forks.length - names.length} more`);
  const how = '"conclave forks <agent> --get <fork>", and "--mail <fork>"';
  return `the only copies of these forks; fetch them before the disk is gone (${how}): ${names.join(', ')}`;
}
