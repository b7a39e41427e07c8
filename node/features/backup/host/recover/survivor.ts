import { Raft } from '../../../../../consensus/raft.ts';
import { isBranch } from '../../../../agents/model/branch.ts';
import { keptOnDisk, type Restored, type RestoredReplica, restore } from '../../../../agents/replication/restored.ts';
import { keys } from '../../../../kernel/log/records.ts';
import { ClusterState } from '../../../../kernel/state/cluster-state.ts';
import { joinsIn } from '../../../../kernel/state/command.ts';
import { loadState } from '../../../../kernel/state/state-snapshot.ts';
import type { NodeId } from '../../../../kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../../../lib/text.ts';
import { replayEntry } from '../../../../migrations/log.ts';
import { migrateSnapshot } from '../../../../migrations/snapshots.ts';
import { migrateRecovered } from '../../../../migrations/store.ts';
import { modules } from '../../../../modules.ts';

type LogEnd = Pick<Survivor, 'lastTerm' | 'lastIndex'>;

/** Record of a recovery, in the store of the node whose log the new cluster starts from. */
export interface Recovered {
  /** Id of the cluster that lost its majority. */
  from: string;
  /** Id of the new cluster. */
  cluster: string;
  /** Log index of the recovery. Every lower epoch belongs to the lost cluster. */
  index: number;
  /** Whether the log skipped beyond every epoch of the lost cluster. */
  epochsRaised: boolean;
  /** The redeployed agents that the recovery deleted. */
  deleted: string[];
  /** End of the log from which the new cluster starts. */
  logEnd: LogEnd;
}

/** Content of a stopped node's data directory, as far as a recovery needs it. */
export interface Survivor {
  directory: string;
  node: NodeId;
  /** Name of the node according to its log, else the end of its id. */
  name: string;
  /** Id of the node's cluster; empty when it never joined one. */
  cluster: string;
  term: number;
  lastTerm: number;
  lastIndex: number;
  /** The indexes that entries of this log have skipped: epochs are higher than Raft's indexes by this. */
  skipped: number;
  voters: NodeId[];
  learners: NodeId[];
  /** Names of nodes, according to the log. */
  names: Record<NodeId, string>;
  /** The nodes that the log has removed for good. */
  removed: NodeId[];
  /** Highest epoch that the node has sealed or stored for any agent. */
  epoch: number;
  /** Log index of the creation of each agent in the log. */
  agents: ReadonlyMap<string, number>;
  /** The epoch of each replica on this node, and the creation of its agent. */
  replicas: ReadonlyMap<string, ReplicaOrigin>;
  recovered: Recovered | undefined;
}

interface ReplicaOrigin {
  epoch: number;
  created?: number | undefined;
}

export const originOfReplica = (replica: RestoredReplica): ReplicaOrigin => ({
  epoch: keptOnDisk(replica)?.epoch ?? 0,
  created: replica.head.created,
});

/** A survivor with the records of its store. */
export interface StoredSurvivor {
  survivor: Survivor;
  records: ReadonlyMap<string, Uint8Array>;
}

/** Thrown when a recovery is refused. Nothing was changed. */
export class RecoverRefused extends Error {
  override readonly name = 'RecoverRefused';
}

/** Reads the records of a stopped node. Throws if they are no valid log and replicas. */
export function readSurvivor(directory: string, node: NodeId, records: ReadonlyMap<string, Uint8Array>): Survivor {
  const restored = restore(records);
  const raft = new Raft({ id: node, ...restored.log, random: () => 0, nowMs: 0 });
  const { voters, learners } = raft.configuration();
  const names = namesIn(restored.log);
  const state = stateAfter(restored.log);
  const note = records.get(keys.recovered);
  return {
    directory,
    node,
    name: names[node] ?? node.slice(-8),
    cluster: restored.cluster,
    term: restored.log.hardState.term,
    lastTerm: (restored.log.entries.at(-1) ?? restored.log.base)?.term ?? 0,
    lastIndex: raft.lastIndex,
    voters: [...voters],
    learners: [...learners],
    names,
    removed: [...state.admissions.removals.keys()],
    skipped: state.skipped,
    epoch: highestEpoch(restored.replicas),
    agents: new Map([...state.agents.values()].map(({ id, created }) => [id, created])),
    replicas: new Map(restored.replicas.entries().map(([id, replica]) => [id, originOfReplica(replica)])),
    recovered: note === undefined ? undefined : migrateRecovered(fromJson(fromBytes(note)) as Recovered),
  };
}

/** Returns the names of nodes from the state in the log's snapshot, and from members that joined since. */
function namesIn({ snapshot, entries }: Restored['log']): Record<NodeId, string> {
  const state = new ClusterState(modules);
  if (snapshot !== undefined) loadState(state, migrateSnapshot(snapshot.data));
  const joined = [...state.members.values(), ...joinsIn(entries, modules)];
  return Object.fromEntries(joined.map(({ node, profile }) => [node, profile.name]));
}

/** Applies the whole log, as the recovered cluster will: the state machine may refuse a removal that an entry has. */
export function stateAfter({ snapshot, entries }: Restored['log']): ClusterState {
  const state = new ClusterState(modules);
  if (snapshot !== undefined) loadState(state, migrateSnapshot(snapshot.data));
  for (const entry of entries.filter(({ index }) => index > state.raftIndex)) replayEntry(state, entry);
  return state;
}

/** Whether the log of any survivor has removed this one. Its own log ends before that entry. */
export const isRemoved = ({ node }: Survivor, all: readonly Survivor[]): boolean =>
  all.some(({ removed }) => removed.includes(node));

/**
 * Whether a replica belongs to a successor of the agent that was created at that log index: an agent of the same name,
 * deployed after a deletion, restored, or moved home from a site. By its epoch alone, the replica would pass for the agent's newest state.
 *
 * Using such a replica may run the wrong code on it, and ignoring it would overwrite acknowledged tasks. No survivor
 * knows which is worse, so the operator chooses between keeping and deleting the agent.
 */
export const isOfSuccessor = (replica: ReplicaOrigin, created: number): boolean =>
  replica.epoch >= created && (replica.created ?? created) !== created;

/** Returns the agents in the log of `first` that lost entries created again, as the replicas of `survivors` show. */
export function redeployedOf(first: Survivor, survivors: readonly Survivor[]): string[] {
  const hasSuccessor = (agent: string, created: number): boolean =>
    survivors.some(({ replicas }) => isOfSuccessor(replicas.get(agent) ?? { epoch: 0 }, created));
  return [...first.agents].flatMap(([agent, created]) => (hasSuccessor(agent, created) ? [agent] : []));
}

/** Says what became of redeployed agents. */
export const redeployedText = (agents: readonly string[]): string =>
  `Lost decisions created ${agents.join(', ')} again, by a deployment, a restore or a move from a site, and a survivor has the state from after that`;

/** The operator's next step when there are redeployed agents. */
export const redeployedStep =
  'If the earlier code suits that state, add "--redeployed keep". Otherwise save it with "conclave recover --snapshots <directories> --out <file>", and add "--redeployed delete".';

/**
 * Sorts the survivor first whose log has everything that the other may have committed; 0 when they end alike (Raft,
 * 5.4.1).
 */
export function byLog(a: LogEnd, b: LogEnd): number {
  return b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex;
}

/** Says where a log ends. */
export const endOf = ({ lastTerm, lastIndex }: LogEnd): string => `term ${lastTerm}, index ${lastIndex}`;

/** Says which survivor, not yet part of a recovered cluster, has a longer log than the recovery used; undefined if none. */
export function longerLogText({ from, logEnd }: Recovered, others: readonly Survivor[]): string | undefined {
  const [late] = others.filter(({ cluster }) => cluster === from).sort(byLog);
  if (late === undefined || byLog(late, logEnd) >= 0) return undefined;
  return `The log of ${late.directory} ends at ${endOf(late)}, and the recovered cluster has the lost one's only up to ${endOf(logEnd)}`;
}

/** The operator's next step when a survivor with a longer log comes too late. */
export const longerLogStep =
  'Save what it knows with "conclave recover --snapshots <directory> --out <file>", from which "conclave restore --agent" takes single agents. Then leave it out, or overwrite its log with "--force-this-one".';

/** Returns the name of a node, else the end of its id. */
export function nameOf({ names }: Survivor, node: NodeId): string {
  return names[node] ?? node.slice(-8);
}

/** Returns the voters in the survivor's log that are not present, sorted by name. */
export function lostVoters(survivor: Survivor, present: readonly NodeId[]): NodeId[] {
  const lost = survivor.voters.filter((voter) => !present.includes(voter));
  return lost.sort((a, b) => nameOf(survivor, a).localeCompare(nameOf(survivor, b), 'en', { numeric: true }));
}

/**
 * Returns the highest epoch that any replica knows. Branches are left out, because their numbers are no epochs.
 */
export function highestEpoch(replicas: Restored['replicas']): number {
  let highest = 0;
  for (const [agent, replica] of replicas) {
    if (!isBranch(agent)) highest = Math.max(highest, replica.head.sealedEpoch, originOfReplica(replica).epoch);
  }
  return highest;
}
