import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Operators } from '../../clients/operators.ts';
import type { Random } from '../../engine/random.ts';
import type { Losses } from '../../oracle/losses.ts';
import type { World } from '../../world/world.ts';
import type { Moment, OnMoment } from './moments.ts';

/** A special form of a fault. The plan names it, so a new one does not change what a kept plan does. */
export type Variant =
  /** `atVote` and its like: each such moment until the end of the faults has a chance to be struck. */
  | 'standing'
  /** `holdersLost`: the clock of the host that is cut off goes slow. */
  | 'slowClock'
  /** `upgrade`: the tasks of the new version hang, and the rollout watches for that. */
  | 'hangingTasks'
  /** `deploy`: operators deploy agents with new code, and with code that was deployed or rolled out before. */
  | 'otherCode'
  /** `lateSwitch`: an operator drains the target just before the switch. */
  | 'drainedTarget'
  /** `drain`: the node has just restarted, and no leader has admitted it yet. */
  | 'unadmittedNode'
  /** `evacuate`: the node runs an agent of the varying group, if any does. */
  | 'varyingHost'
  /** `lateSwitch`: the old host acknowledges tasks after the target was prepared, and the target's copy lacks them. */
  | 'staleTarget'
  /** `migrate`: the agent has just sent a message, and the receiver's step cannot become durable. */
  | 'repeatedMessage'
  /** `missedMoves`: the host misses the deletion of an idle agent. */
  | 'missedDeletion'
  /** `atPlacement`: a new holder gets the state, but not the log. */
  | 'laggingHolder'
  /** `unplug`: the node is the leader, whose lease may still run when the others have replaced it. */
  | 'unpluggedLeader'
  /** `olderCopy`: all nodes restart with the copy, and so know of the lost writes only from their disks. */
  | 'outage'
  /** `bitRot`: the bit is in the database's log, where the damage must not pass for a torn write. */
  | 'rottenLog'
  /** `twoFounders`: the node that gave the pledge restarts, and so knows of it only from its disk. */
  | 'restartedPledger';

/** Groups that `--faults` accepts; a group stands for all of its kinds. */
export type FaultGroup =
  'network' | 'partition' | 'crash' | 'pause' | 'disk' | 'wipe' | 'clock' | 'agent' | 'operator' | 'aimed';

/** Context of one strike: the world, and how to end the fault. */
export interface Scene {
  world: World;
  losses: Losses;
  operators: Operators;
  /** Random generator of this strike alone: removing another strike does not change which nodes this one affects. */
  random: Random;
  /** Duration of this strike, ms. */
  lastsMs: number;
  variant: Variant | undefined;
  /** Schedules the end of the fault, or its next step, unless all faults are over before. */
  mend(afterMs: number, mend: () => void): void;
  /** Calls back at the next critical moment of this kind, in the middle of a step: what follows is to be scheduled. */
  next(moment: Moment, onMoment: OnMoment): void;
  /** Returns whether all faults are over: then nothing more may be done. */
  isOver(): boolean;
  /**
   * Makes a client send one more task to an agent, first through this entry node. Does nothing for agents without
   * clients.
   */
  poke(agent: string, entryNode: NodeId): void;
}

/** A kind of fault. */
export interface Fault {
  group: FaultGroup;
  /** Plain description for `conclave sim --help` and the docs. */
  what: string;
  /** Range from which the mean time between two strikes is drawn, ms. */
  everyMsMin: number;
  everyMsMax: number;
  /** Range of the duration of a strike, ms. */
  lastsMsMin: number;
  lastsMsMax: number;
  strike(scene: Scene): void;
}

/** Returns a random node whose process runs and is not paused; undefined when there is none. */
export function anyRunning({ world, random }: Scene): NodeId | undefined {
  const { running } = world;
  return running.length === 0 ? undefined : random.pick(running);
}

const usual = { everyMsMin: 4_000, everyMsMax: 30_000, lastsMsMin: 200, lastsMsMax: 8_000 };

/** Creates a fault with the usual frequency and duration. */
export const fault = (
  group: FaultGroup,
  what: string,
  strike: (scene: Scene) => void,
  times: Partial<Omit<Fault, 'group' | 'what' | 'strike'>> = {},
): Fault => ({ group, what, ...usual, ...times, strike });
