import { readOutputs } from '../../../../node/agents/tasks/agent-outputs.ts';
import { dropsReportedMax } from '../../../../node/agents/tasks/message-drops.ts';
import type { EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';

/** Id of a message between agents: its sender, the sender's step, and the place of the message in that step. */
const messagePattern = /^~m:(.+)-(\d+)-(\d+)-\d+$/;
/** More than the messages of one step. */
const placesMax = 1_000;

/**
 * An agent gets the messages of another one in the order in which they were sent, whatever was refused or sent again on
 * the way. Only messages with different keys may overtake each other. A message may be given again later, after a crash
 * or when an operator retries it. A message that its sender may have given up has no place in the order.
 */
export class MessagesInOrder implements Checker {
  readonly name = 'anytime-messages-in-order';
  /** Keys that agents chose, by the content of the message; undefined for content with several keys, or a deadline. */
  readonly #keys = new Map<string, string | undefined>();
  /** The latest message that a receiver's code was given, by sender, receiver and key. */
  readonly #newest = new Map<string, { task: string; place: number }>();
  /** The messages that were given under a name, also to an agent that has been deleted since. */
  readonly #given = new Set<string>();
  /** Messages that ended without an outcome, as when their receiver was deleted. */
  readonly #dropped = new Set<unknown>();
  /** Number of reported drops, by host and sending agent. */
  readonly #dropCounts = new Map<string, number>();
  /** Senders that have reached the limit of reports on a host, so that further drops may go unreported. */
  readonly #unreported = new Set<unknown>();
  readonly #ledger: Pick<Ledger, 'agents'>;

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  reported(node: NodeId, { kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'letterDropped') return;
    const { agent, code, task } = details;
    const count = (this.#dropCounts.get(`${node} ${agent}`) ?? 0) + 1;
    this.#dropCounts.set(`${node} ${agent}`, count);
    if (count >= dropsReportedMax) this.#unreported.add(agent);
    if (code === 'outcomeUnknown') this.#dropped.add(task);
  }

  happened(_node: NodeId, event: Event): void {
    if (event.type !== 'taskRan' || event.outputs === undefined) return;
    const outputs = readOutputs(event.outputs);
    if (typeof outputs === 'string') return;
    for (const { task, key = '', ttlMs } of outputs.send) {
      const content = JSON.stringify(task);
      const isOther = this.#keys.has(content) && this.#keys.get(content) !== key;
      this.#keys.set(content, isOther || ttlMs !== undefined ? undefined : key);
    }
  }

  decided(node: NodeId, { agent, epoch, task, payload }: EffectOf<'runTask'>): void {
    if (!task.startsWith('~m:') || this.#dropped.has(task)) return;
    // A host that has missed the deletion of its agent is no longer the receiver.
    const { createdAt = 0 } = this.#ledger.agents.get(agent) ?? {};
    if (epoch < createdAt) return;
    const [, sender, step, place] = messagePattern.exec(task) ?? [];
    if (sender === undefined || this.#unreported.has(sender.slice(0, sender.lastIndexOf(':')))) return;
    const key = this.#keys.get(fromBytes(payload));
    if (key === undefined) return;
    const isRepeat = this.#given.has(`${agent} ${task}`);
    this.#given.add(`${agent} ${task}`);
    // An agent with the name of a deleted one is another receiver.
    const lane = `${sender} ${agent}@${createdAt} ${key}`;
    const given = { task, place: Number(step) * placesMax + Number(place) };
    const newest = this.#newest.get(lane) ?? given;
    if (given.place >= newest.place) this.#newest.set(lane, given);
    else if (!isRepeat) throw new Violation(this.name, `${node} gave ${agent} ${task} only after ${newest.task}`);
  }
}
