import { encodeConfiguration } from '../../../../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../../../../consensus/entry.ts';
import { majorityOf } from '../../../../../consensus/quorum.ts';
import type { Write } from '../../../../kernel/interface/effect.ts';
import { keys, writeEntry, writeJson } from '../../../../kernel/log/records.ts';
import { founderMark } from '../../../../kernel/membership/founding.ts';
import { type Command, encodeCommand } from '../../../../kernel/state/command.ts';
import type { NodeId } from '../../../../kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../../../lib/text.ts';
import { indexAfterBackup, skippedIndexMax } from '../../restore/restore.ts';
import {
  byLog,
  endOf,
  isRemoved,
  longerLogStep,
  longerLogText,
  lostVoters,
  nameOf,
  type Recovered,
  RecoverRefused,
  redeployedOf,
  redeployedStep,
  redeployedText,
  type StoredSurvivor,
  type Survivor,
} from './survivor.ts';

/** What the operator chose for a recovery. */
export interface RecoveryChoices {
  /** Id of the cluster that lost its majority, as the operator typed it. */
  confirm: string | undefined;
  /** Whether to start from this log although another survivor has a longer one. */
  forceThisOne: boolean;
  /**
   * Whether agents that lost most of their replicas continue from what the survivors have,
   * which may lack acknowledged tasks.
   */
  acceptOlderState: boolean;
  /** Whether redeployed agents continue with the states of their successors, or are deleted. None: they are a refusal. */
  redeployed?: 'keep' | 'delete' | undefined;
  /** Wall clock, ms since 1970, for the audit trail. */
  atMs: number;
  /** Eight hexadecimal digits that are unique to this recovery. */
  nonce: string;
}

export interface Recovery extends Omit<Recovered, 'logEnd'> {
  /** Node whose log the new cluster starts from. */
  node: NodeId;
  name: string;
  lastTerm: number;
  lastIndex: number;
  /** Nodes that follow it. */
  followers: NodeId[];
  /** Names of the lost cluster's voters that are not among the survivors. */
  lostVoters: string[];
  /** Whether this call completed a recovery that was begun before. */
  resumed: boolean;
}

/** A recovery that is checked and not written yet. */
export interface RecoveryPlan {
  recovery: Recovery;
  /** One batch for each survivor, in the order in which they must be written; empty if that store is done already. */
  batches: Write[][];
}

/** Plans the recovery from the log of the first survivor, or the rest of one that was begun. Throws `RecoverRefused`. */
export function planRecovery(stored: readonly StoredSurvivor[], choices: RecoveryChoices): RecoveryPlan {
  const [first, ...others] = stored as [StoredSurvivor, ...StoredSurvivor[]];
  const { survivor } = first;
  refuseTwins(stored);
  refuseRemoved(stored.map((one) => one.survivor));
  if (survivor.cluster === '' || survivor.voters.length === 0) {
    throw refused(`${survivor.directory} knows of no cluster: its log names no voters`, 'Give another survivor.');
  }
  const before = resumable(survivor, choices.confirm);
  for (const other of others) refuseStranger(survivor, other.survivor, before, choices);
  if (before === undefined) refuseUnlessBest(stored, choices);
  else refuseLongerLog(before, others, choices);
  const { recovered, writes } =
    before === undefined ? begin(survivor, others, choices) : { recovered: before, writes: [] };
  const { cluster } = recovered;
  const log = logAfter(first, writes);
  return {
    recovery: summaryOf(survivor, others, recovered, before !== undefined),
    batches: [
      writes,
      ...others.map((other) => (other.survivor.cluster === cluster ? [] : toFollower(other, log, cluster))),
    ],
  };
}

const refused = (what: string, next: string): RecoverRefused =>
  new RecoverRefused(`${what}. Nothing was changed. ${next}`);

/** Returns an earlier recovery of that cluster from this log, which may have been interrupted. */
function resumable({ cluster, recovered }: Survivor, confirm: string | undefined): Recovered | undefined {
  return recovered !== undefined && recovered.cluster === cluster && recovered.from === confirm ? recovered : undefined;
}

function refuseTwins(stored: readonly StoredSurvivor[]): void {
  const nodes = stored.map(({ survivor }) => survivor.node);
  const twin = stored.find(({ survivor }, at) => nodes.indexOf(survivor.node) < at);
  if (twin === undefined) return;
  throw refused(`${twin.survivor.directory} is of a node that was given twice`, 'Give one directory of each node.');
}

function refuseRemoved(survivors: readonly Survivor[]): void {
  const removed = survivors.find((survivor) => isRemoved(survivor, survivors));
  if (removed !== undefined)
    throw refused(`${removed.directory} is of ${removed.name}, which was removed for good`, 'Leave it out.');
}

function refuseUnlessBest(stored: readonly StoredSurvivor[], { confirm, forceThisOne }: RecoveryChoices): void {
  const survivors = stored.map(({ survivor }) => survivor);
  const [first] = survivors as [Survivor, ...Survivor[]];
  const [best = first] = [...survivors].sort(byLog);
  if (byLog(first, best) > 0 && !forceThisOne) {
    throw refused(
      `${first.directory} is not the best survivor: its log ends at ${endOf(first)}, that of ${best.directory} at ${endOf(best)}`,
      `Recover from ${best.directory}, or lose what only that one knows with "--force-this-one".`,
    );
  }
  const present = first.voters.filter((voter) => survivors.some(({ node }) => node === voter));
  if (present.length >= majorityOf(first.voters.length)) {
    throw refused(
      `${present.length} of ${first.voters.length} voters are here: that is a majority, and nothing is lost`,
      'Start these nodes as they are; leave those that cannot be started out of the command.',
    );
  }
  if (confirm === first.cluster) return;
  const lost = lostVoters(first, present).map((voter) => nameOf(first, voter));
  throw refused(
    `${confirm === undefined ? 'This was not confirmed' : `"${confirm}" is not the id of the cluster`}: a new cluster would go on from the log of ` +
      `${first.name}, up to ${endOf(first)}; what only ${lost.join(', ')} knew is lost for good, and agents most of ` +
      'whose holders are lost stay without their state',
    `If those voters never come back, add "--confirm ${first.cluster}".`,
  );
}

function refuseLongerLog(before: Recovered, others: readonly StoredSurvivor[], choices: RecoveryChoices): void {
  const survivors = others.map(({ survivor }) => survivor);
  const longer = longerLogText(before, survivors);
  if (longer !== undefined && !choices.forceThisOne) throw refused(longer, longerLogStep);
}

function refuseStranger(
  first: Survivor,
  other: Survivor,
  before: Recovered | undefined,
  choices: RecoveryChoices,
): void {
  if (before === undefined ? other.cluster === first.cluster : [before.from, before.cluster].includes(other.cluster)) {
    const isKnown = before === undefined || other.cluster === before.cluster || other.epoch < before.index;
    const isLate = before !== undefined && other.cluster === before.from;
    const redeployed = isLate && choices.redeployed !== 'keep' ? redeployedOf(first, [other]) : [];
    if (redeployed.length > 0)
      throw refused(
        redeployedText(redeployed),
        `Save its states with "--snapshots". Then leave ${other.directory} out, or add "--redeployed keep", which uses them only for agents that have not run since the recovery.`,
      );
    if (isKnown) return;
    throw refused(
      `${other.directory} knows of epochs up to ${other.epoch}, which the recovered cluster gives to others`,
      'Leave it out, empty it, and start it as a new node.',
    );
  }
  throw refused(
    `${other.directory} belongs to cluster ${other.cluster || '(none)'}, and ${first.directory} to ${first.cluster}`,
    'Leave it out; as a new node with an empty data directory it can join.',
  );
}

/**
 * Returns the index to which the log skips, beyond the epochs of the lost cluster. An epoch
 * is a log index: replicas take equal epochs for equal histories, and outside systems use them as fencing tokens.
 */
function indexBeyondEpochs(survivors: readonly Survivor[], atMs: number): number {
  const known = Math.max(...survivors.flatMap(({ epoch, lastIndex, skipped }) => [epoch, lastIndex + skipped]));
  const above = Math.min(indexAfterBackup({ index: known, takenMs: atMs }, atMs), skippedIndexMax(atMs));
  // The state machine would refuse the skip, or the first command would be beyond it already.
  if (above <= known + 2) throw refused(`epoch ${known} is too far ahead of the clock`, 'Set the clock.');
  return above;
}

function begin(
  survivor: Survivor,
  others: readonly StoredSurvivor[],
  { atMs, nonce, acceptOlderState: olderState, redeployed }: RecoveryChoices,
): { recovered: Recovered; writes: Write[] } {
  const { node, lastTerm, lastIndex, cluster: from } = survivor;
  const survivors = [node, ...others.map((other) => other.survivor.node)];
  const cluster = nonce + founderMark(node);
  const term = Math.max(survivor.term, lastTerm) + 1;
  const all = [survivor, ...others.map((other) => other.survivor)] as const;
  const index = indexBeyondEpochs(all, atMs);
  const commands: Command[] = [{ kind: 'indexRaise', above: index, atMs }];
  // The lost deletion is repeated before any placement. The lost deployment cannot be: no survivor knows its code.
  const deleted = redeployed === 'keep' ? [] : redeployedOf(survivor, all);
  if (deleted.length > 0 && redeployed === undefined) throw refused(redeployedText(deleted), redeployedStep);
  for (const agent of deleted) commands.push({ kind: 'agentDelete', agent, atMs });
  const lost = lostVoters(survivor, survivors);
  const log = { lastTerm, lastIndex };
  const command: Command = {
    kind: 'clusterRecovered',
    atMs,
    from,
    cluster,
    ...log,
    survivors,
    lostVoters: lost,
    olderState,
  };
  const entries: Entry[] = [];
  const add = (kind: number, data: Uint8Array): unknown =>
    entries.push({
      index: lastIndex + 1 + entries.length,
      term,
      kind,
      data,
      ...(kind !== entryKinds.command && { atMs }),
    });
  for (const each of [...commands, command]) add(entryKinds.command, encodeCommand(each));
  add(entryKinds.configuration, encodeConfiguration({ voters: [node], learners: survivors.slice(1) }));
  const recovered: Recovered = {
    from,
    cluster,
    index: index + deleted.length + 1,
    epochsRaised: true,
    deleted,
    logEnd: log,
  };
  const writes = [
    writeJson(keys.cluster, cluster),
    writeJson(keys.recovered, recovered),
    writeJson(keys.hardState, { term, vote: '' }),
    ...entries.map(writeEntry),
  ];
  return { recovered, writes };
}

/** The records of the Raft log in a store after a batch, with a hard state that has voted for no node. */
function logAfter({ records }: StoredSurvivor, writes: readonly Write[]): Map<string, Uint8Array | undefined> {
  const all = [...records, ...writes.map(({ key, value }) => [key, value] as const)];
  const log = new Map(all.filter(([key]) => key.startsWith(keys.raftPrefix)));
  const { term } = fromJson(fromBytes(log.get(keys.hardState) as Uint8Array)) as { term: number };
  return log.set(keys.hardState, writeJson(keys.hardState, { term, vote: '' }).value);
}

/**
 * Turns a survivor into a follower. The node keeps its identity and the agents' states; its log is replaced by that of
 * the new cluster. With an empty log it would pass through the lost cluster's configurations while it catches up, and
 * could be elected by one of them.
 */
function toFollower(
  { records }: StoredSurvivor,
  log: ReadonlyMap<string, Uint8Array | undefined>,
  cluster: string,
): Write[] {
  const stale = [...records.keys()].filter((key) => key.startsWith(keys.raftPrefix) && !log.has(key));
  return [
    ...stale.map((key) => ({ key, value: undefined })),
    ...[...log].map(([key, value]) => ({ key, value })),
    writeJson(keys.cluster, cluster),
  ];
}

function summaryOf(
  survivor: Survivor,
  others: readonly StoredSurvivor[],
  recovered: Recovered,
  resumed: boolean,
): Recovery {
  const { node, name, lastTerm, lastIndex } = survivor;
  const followers = others.map((other) => other.survivor.node);
  // After an earlier recovery the log names the new voter only, so the lost voters are not known.
  const lost = resumed ? [] : lostVoters(survivor, [node, ...followers]).map((voter) => nameOf(survivor, voter));
  const { logEnd: _, ...shown } = recovered;
  return { ...shown, node, name, lastTerm, lastIndex, followers, lostVoters: lost, resumed };
}
