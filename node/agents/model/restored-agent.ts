import type { AgentSpec, GroupMark } from './agent-spec.ts';
import type { StepName } from './branch.ts';
import type { RemoteSpec } from './remote-spec.ts';
import type { RunnableCode } from './rollout.ts';

/** One version of a type's code, with the number that it had in the cluster that it comes from. */
export interface RestoredCode extends RunnableCode {
  type: string;
  version: number;
  /** Hashes of the code that this version follows; see `isLater`. Missing in older log entries. */
  follows?: string[] | undefined;
}

/** How a single agent was restored that waits for its resumption: under its own name, or as a copy under another. */
export type Pause = 'original' | 'copy';

/** Fields of an agent's record that its creator sets. */
export interface AgentMarks {
  /** Counts only in the restore of a whole cluster, which brings the group. */
  group?: GroupMark | undefined;
  /** The move between home and a site that creates the agent. */
  sealedFor?: number | undefined;
  /** In the restore of a whole cluster, the agent was paused at the backup, and stays so when the cluster is resumed. */
  pause?: Pause | undefined;
}

/** An agent of another cluster or of an earlier time, without its state. */
export interface RestoredAgent extends Omit<AgentSpec, 'agentType'> {
  name: string;
  remote?: RemoteSpec | undefined;
  /** The step of its checkpoint. Only the restore of a whole cluster has agents without one, which never ran. */
  step?: StepName | undefined;
  /** See `Origin`. */
  formerly: number[];
  marks?: AgentMarks | undefined;
}
