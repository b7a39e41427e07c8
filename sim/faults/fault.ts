import { type Entry, entryKinds } from '../../consensus/entry.ts';
import { kindOf, readMessageId } from '../../node/agents/model/task.ts';
import type { EffectOf, Write } from '../../node/kernel/interface/effect.ts';
import { keys } from '../../node/kernel/log/records.ts';
import { type Command, decodeCommand } from '../../node/kernel/state/command.ts';
import type { Message, MessageOf, NodeId } from '../../node/kernel/wire/message.ts';
import { modules } from '../../node/modules.ts';
import type { Observer } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { Operators } from '../world/operators.ts';
import type { Losses } from '../world/oracle/losses.ts';
import { resultsOfEntry } from '../world/oracle/results-on-disk.ts';
import type { World } from '../world/world.ts';

/** Critical moments of the protocols: a fault right behind one of them is more likely to find a defect than any other. */
export type Moment =
  | 'pledge'
  | 'vote'
  | 'term'
  | 'heartbeat'
  | 'voter change'
  | 'snapshot'
  | 'placement'
  | 'seal'
  | 'copy'
  | 'activation'
  | 'preparation'
  | 'switch-over'
  | 'merge'
  | 'message'
  | 'deletion'
  | 'rare step';

type Said = { [K in Message['type']]?: (body: MessageOf<K>) => readonly Moment[] };

const only = (moment: Moment, isIt: boolean): readonly Moment[] => (isIt ? [moment] : []);

/** The moments that a message is part of. */
const momentsOfMessage: Said = {
  foundPledge: ({ granted }) => only('pledge', granted),
  voteReply: ({ pre, granted }) => only('vote', granted && !pre),
  snapshotChunk: ({ offset, length, data }) => only('snapshot', offset + data.byteLength === length),
  sealed: ({ granted }) => only('seal', granted),
  statePiece: ({ position }) => only('copy', position !== undefined),
  activate: () => ['activation'],
  prepared: ({ reason }) => only('preparation', reason === ''),
  taskAsk: ({ task }) => only('message', readMessageId(task) !== undefined),
  branchTold: () => ['merge'],
  replicate: ({ entries }) =>
    only(
      'merge',
      entries.some(
        (entry) => entry.previous && resultsOfEntry(entry).some(({ task }) => kindOf(task).type === 'merge'),
      ),
    ),
  branchDone: () => ['merge'],
  appendRequest: ({ entries, leader }) =>
    entries.length === 0 ? only('heartbeat', leader === '') : entries.flatMap(momentsOfEntry),
};

function momentsOfEntry(entry: Entry): readonly Moment[] {
  if (entry.kind === entryKinds.configuration) return ['voter change'];
  const command = commandIn(entry);
  if (command?.kind === 'agentsClose' || command?.kind === 'agentsReopen' || command?.cleared?.agents.length)
    return ['deletion'];
  const placement = placementIn(entry);
  if (placement === undefined) return [];
  return [placement.migration === undefined ? 'placement' : 'switch-over'];
}

const commandIn = ({ kind, data }: Entry): Command | undefined =>
  kind === entryKinds.command ? decodeCommand(data, modules) : undefined;

/** The command of a log entry, if it places an agent. */
export function placementIn(entry: Entry): Extract<Command, { kind: 'agentPlace' }> | undefined {
  const command = commandIn(entry);
  return command?.kind === 'agentPlace' ? command : undefined;
}

/** Called with the node at which the moment occurred, and with the receiver and the message if there was one. */
export type OnMoment = (node: NodeId, peer: NodeId | undefined, message: Message | undefined) => void;

/** A type of message or event is rare until a run has had it this often. */
const rareMax = 6;

/** Tells faults about the next critical moment of a kind. */
export class Moments implements Observer {
  #watches: { moment: Moment; onMoment: OnMoment }[] = [];
  /** Number of messages and of events so far, by type. */
  readonly #counts = new Map<string, number>();
  #index = 0;

  /** Calls back once, at the next such moment: within the step that sends the message or ends the write. */
  next(moment: Moment, onMoment: OnMoment): void {
    this.#watches.push({ moment, onMoment });
  }

  sent(node: NodeId, _cluster: string, message: Message, to: NodeId | undefined): void {
    const { type, body } = message;
    if (this.#countRare(type)) this.#notify(['rare step'], node, to, message);
    const momentsOf = this.#watches.length === 0 ? undefined : momentsOfMessage[type];
    if (momentsOf !== undefined)
      this.#notify((momentsOf as (body: Message['body']) => readonly Moment[])(body), node, to, message);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    if (this.#watches.length > 0 && writes.some(({ key }) => key === keys.hardState)) this.#notify(['term'], node);
  }

  /** A decision of the log counts at the first node that applies it: the others may not know yet that it is committed. */
  reported(node: NodeId, { index, kind }: EffectOf<'report'>['report']): void {
    if (index !== 0 && index <= this.#index) return;
    this.#index = Math.max(index, this.#index);
    if (this.#countRare(`event ${kind}`)) this.#notify(['rare step'], node);
  }

  /** Counts a message or an event, and returns whether its type is still rare. */
  #countRare(type: string): boolean {
    const count = this.#counts.get(type) ?? 0;
    if (count < rareMax) this.#counts.set(type, count + 1);
    return count < rareMax;
  }

  #notify(moments: readonly Moment[], node: NodeId, peer?: NodeId, message?: Message): void {
    if (moments.length === 0) return;
    const due = this.#watches.filter(({ moment }) => moments.includes(moment));
    if (due.length === 0) return;
    this.#watches = this.#watches.filter((one) => !due.includes(one));
    for (const { onMoment } of due) onMoment(node, peer, message);
  }
}

/** A special form of a fault. The plan names it, so a new one does not change what a stored plan does. */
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
  /** `atPlacement`: a new replica gets the state, but not the log. */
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
  'network' | 'partition' | 'crash' | 'pause' | 'disk' | 'rows' | 'wipe' | 'clock' | 'agent' | 'operator' | 'aimed';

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
  schedule(afterMs: number, run: () => void): void;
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
