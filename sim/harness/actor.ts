import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Demanding, Finishing } from '../world/demand.ts';

/**
 * Clients or an operator that act while the faults last, and check their own answers. A run calls the methods in the
 * order in which they stand here, and `demands` and `lastDemands` after `begin`. Unlike a workload, a participant has no agents that must
 * run all the time.
 */
export interface Participant extends Demanding, Finishing {
  /** The participant's entry nodes; all nodes when undefined. The run sets them while only a majority is healed. */
  entryNodes?: readonly NodeId[] | undefined;
  /** Agents that the participant creates and deletes at any time. The run does not wait for them. */
  readonly agents?: readonly string[];
  /** Begins with the faults, which last until `untilMs`. */
  begin(untilMs: number): void;
  /** Completes its work after everything has healed. `isLost`: whether the faults have destroyed an agent's state. */
  finish?(withinMs: number, isLost: (agent: string) => boolean): void;
  /** Makes its last check, when every request is answered and the cluster has settled. */
  judge?(withinMs: number): void;
}
