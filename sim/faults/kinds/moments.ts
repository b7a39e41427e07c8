import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import { kindOf, readMessageId } from '../../../node/agents/model/task-id.ts';
import type { EffectOf, Write } from '../../../node/kernel/interface/effect.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { type Command, decodeCommand } from '../../../node/kernel/state/command.ts';
import type { Message, MessageOf, NodeId } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import type { Observer } from '../../engine/checker.ts';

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
  activate: () => ['activation'],
  prepared: ({ reason }) => only('preparation', reason === ''),
  taskAsk: ({ task }) => only('message', readMessageId(task) !== undefined),
  branchTold: () => ['merge'],
  branchCopy: ({ branch, base }) => only('merge', branch !== '' && !base),
  replicate: ({ full, results }) => only('merge', !full && results.some(({ task }) => kindOf(task).type === 'merge')),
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
