import type { Settings } from '../../kernel/model/settings.ts';
import type { UnfinishedWork } from '../../lib/loss-text.ts';
import { type BranchEntry, isFork, isOpen } from './branch.ts';

/** How a request that may delete agents wants to pass the guard of deletions. */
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

/** The question that the code of a flow agent answers with `FlowWork`. Its `messages` are not in the mailbox yet. */
export const unfinishedQuery = { kind: 'unfinished' } as const;
export type FlowWork = Pick<UnfinishedWork, 'runs' | 'approvals' | 'messages'>;

export const forksIn = (branches: readonly BranchEntry[] = []): number =>
  branches.filter((branch) => isOpen(branch) || isFork(branch)).length;
