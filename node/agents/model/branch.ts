import { limits, type Settings } from '../../kernel/model/settings.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { UnfinishedWork } from '../../lib/loss-text.ts';

/** Identifies a step in an agent's history. */
export interface StepName {
  epoch: number;
  sequence: number;
}

/** The step in the majority's history where a branch began. */
export interface BranchBase extends StepName {
  /** As in a `Position`. */
  checksum: number;
}

/**
 * Outcomes of a branch: its steps became part of the majority's history (the first three), or it is kept beside that as
 * a fork.
 */
export const branchOutcomes = ['fastForwarded', 'merged', 'contained', 'forked'] as const;
export type BranchOutcome = (typeof branchOutcomes)[number];

export interface BranchEnd {
  outcome: BranchOutcome;
  reason: string;
  /** Number of steps that the majority's history had taken since the branch began. */
  steps: number;
  /** Log index of the decision. */
  index: number;
}

/** Record in the log of one branch under one number. */
export interface BranchEntry {
  readonly id: string;
  readonly number: number;
  /** Earlier numbers of the branch, the newest last. */
  readonly numbers?: readonly number[] | undefined;
  readonly base: BranchBase;
  /** Newest step that a keeper reported. */
  readonly sequence: number;
  readonly host: NodeId;
  /** Nodes that reported a copy of the branch. */
  readonly keepers: readonly NodeId[];
  /** Begin and end by the wall clocks of the branch's partition, ms since 1970. */
  readonly sinceMs: number;
  readonly untilMs: number;
  /** Number of tasks that ended on the branch. */
  readonly tasks: number;
  /** Undefined until the branch is reconciled. */
  readonly end?: BranchEnd | undefined;
}

/** An epoch that became active, and the step of an earlier epoch that it continued from. */
export interface EpochParent {
  readonly epoch: number;
  /** Undefined for a new agent. */
  readonly from?: StepName | undefined;
}

export type BranchCommand =
  | {
      kind: 'branchFound';
      agent: string;
      /** Log index at which the agent was created: tells it from an earlier or later agent with the same name. */
      created: number;
      keeper: NodeId;
      branch: Omit<BranchEntry, 'keepers' | 'end'>;
    }
  | {
      kind: 'branchEnd';
      agent: string;
      branch: string;
      number: number;
      outcome: BranchOutcome;
      reason: string;
      steps: number;
    }
  | { kind: 'forkDelete'; agent: string; branch: string; number: number };

/** Higher than every number of a branch: a copy that is sealed with it is closed. */
export const closedNumber = Number.MAX_SAFE_INTEGER;
/**
 * Branch numbers are ballots: each is drawn at random within a range of this size, so that two acting managers choose
 * different ones.
 */
const numberStep = 2 ** 30;

/** Draws a random number above the given one. */
export function numberAfter(number: number, random: () => number): number {
  return (Math.floor(number / numberStep) + 1) * numberStep + Math.floor(random() * numberStep);
}

/** Returns the earlier numbers of a branch that continues from a copy with the given number. */
export const numbersAfter = (numbers: readonly number[], number: number): number[] =>
  [...numbers, number].slice(-limits.branchNumbersMax);

/**
 * True if a copy has diverged: it has steps that the branch, whose earlier numbers are `numbers`, does not descend
 * from. Those steps were acknowledged in another partition and exist in no other copy.
 */
export const hasDiverged = (
  copy: { number: number; sequence: number; baseSequence: number },
  numbers: readonly number[],
): boolean => copy.number > 0 && copy.sequence > copy.baseSequence && !numbers.includes(copy.number);

/** Draws a random id for a new branch. */
export const drawBranch = (random: () => number): string =>
  `b${Array.from({ length: 2 }, () =>
    Math.floor(random() * 36 ** 6)
      .toString(36)
      .padStart(6, '0'),
  ).join('')}`;

export const branchPattern = /^b[a-z0-9]{1,62}$/;

/** Identifies an instance: it runs an agent or, with `branch`, a branch of the agent. */
interface InstanceId {
  readonly agent: string;
  readonly branch?: string | undefined;
}

/** Separates agent and branch in the name of an instance: no agent's name has this character. */
const mark = '~';

/** The name of an instance on disks, to its runner, and in messages about its replicas. */
export const instanceName = ({ agent, branch }: InstanceId): string =>
  branch === undefined ? agent : `${agent}${mark}${branch}`;

export function readInstanceName(name: string): InstanceId {
  const [agent = name, branch] = name.split(mark, 2);
  return branch === undefined ? { agent } : { agent, branch };
}

/** Whether the name of an instance is that of a branch. */
export const isBranch = (name: string): boolean => name.includes(mark);

export const isOpen = ({ end }: BranchEntry): boolean => end === undefined;
export const isFork = ({ end }: BranchEntry): boolean => end?.outcome === 'forked';

/** Appends an epoch that became active to the agent's lineage, and drops the oldest beyond `lineageMax`. */
export function epochHistoryAfter(lineage: readonly EpochParent[], next: EpochParent): readonly EpochParent[] {
  return [...lineage, next].slice(-limits.lineageMax);
}

/**
 * Explains why a step is not part of the majority's history; undefined when it is. An epoch that never became active
 * took no step of its own, so the step that an epoch began with also belongs to the epoch before. `sequence`: the
 * newest step of the active epoch.
 */
export function whyNoAncestor(lineage: readonly EpochParent[], base: StepName, sequence: number): string | undefined {
  const next = lineage.find(({ epoch }) => epoch > base.epoch);
  if (next === undefined) {
    return base.sequence <= sequence ? undefined : `the majority has no step ${base.sequence} of epoch ${base.epoch}`;
  }
  const oldest = lineage[0]?.epoch ?? 0;
  if (next.from === undefined || (base.epoch < oldest && next.epoch === oldest && next.from.epoch !== base.epoch)) {
    return `the history of epoch ${base.epoch} is no longer known`;
  }
  if (base.sequence > next.from.sequence) {
    return `the majority left epoch ${base.epoch} at step ${next.from.sequence}, before step ${base.sequence}`;
  }
  // After an accepted loss, a later epoch may have continued from an earlier step than the next one did.
  const back = lineage.find(
    ({ epoch, from }) => epoch > base.epoch && lastSharedStep(lineage, from, base) < base.sequence,
  );
  return back && `the majority went back to before step ${base.sequence} in epoch ${back.epoch}`;
}

/**
 * The highest sequence number up to `from` that can be an ancestor of `base`. A replica of an older epoch may have a
 * tail beyond the step at which the majority left that epoch: it has the sequence numbers of later steps, but other
 * tasks.
 */
function lastSharedStep(lineage: readonly EpochParent[], from: StepName | undefined, base: StepName): number {
  if (from === undefined) return 0;
  if (from.epoch >= base.epoch) return from.sequence;
  const left = lineage.find(({ epoch }) => epoch > from.epoch);
  return Math.min(from.sequence, left?.from?.sequence ?? 0);
}

/** The options with which a request that may delete agents passes `DeletionGuard`. */
export interface DeletionConsent {
  /** The user has agreed to lose unfinished work, so no host is asked. */
  force?: boolean | undefined;
  /** Agents that later requests of the same deletion delete. The first request is refused if they have work, too. */
  along?: string[] | undefined;
}

/** Proof in a command that `agents` were closed at log index `index`, and reported no unfinished work after it. */
export interface Clearance {
  index: number;
  agents: string[];
}

export type ClosureCommand = { kind: 'agentsClose'; agents: string[] } | { kind: 'agentsReopen'; agents: string[] };

type Timeout = Pick<Settings, 'operationTimeoutMs'>;

/** How long the leader waits for reports, 5 s by default: a failover fits in, and the client's request does not time out. */
export const reportWithinMs = ({ operationTimeoutMs }: Timeout): number => operationTimeoutMs / 3;

/** How long a closed agent may finish its tasks and deliver its messages before its host reports them, 2 s by default. */
export const drainMs = (settings: Timeout): number => 0.4 * reportWithinMs(settings);

export const deletionLimits = {
  /** Maximum number of agents that one request deletes; no group is larger. */
  agentsMax: 1_000,
};

/** The question that node code that `reportsWork` answers with `CodeWork`. Its `messages` are not in the mailbox yet. */
export const unfinishedQuery = { kind: 'unfinished' } as const;
export type CodeWork = Pick<UnfinishedWork, 'runs' | 'approvals' | 'messages'>;

export const forksIn = (branches: readonly BranchEntry[] = []): number =>
  branches.filter((branch) => isOpen(branch) || isFork(branch)).length;
