import type { AgentSpec } from '../agent-spec.ts';
import type { StepName } from '../branch.ts';
import type { GroupMark } from '../group.ts';
import type { RemoteSpec } from '../registrants/remote-spec.ts';
import type { RunnableCode } from '../version-change.ts';

/** One version of a type's code, with the number that it had in the cluster that it comes from. */
export interface RestoredCode extends RunnableCode {
  type: string;
  version: number;
  /** Hashes of the code that this version follows; see `version-order.ts`. Missing in older log entries. */
  follows?: string[] | undefined;
}

/** Fields of an agent's record that its creator sets. */
export interface AgentMarks {
  /** Counts only in the restore of a whole cluster, which brings the group. */
  group?: GroupMark | undefined;
  /** The move between home and a site that creates the agent. */
  sealedFor?: number | undefined;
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
