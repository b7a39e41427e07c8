import { majorityOf } from '../../../consensus/quorum.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { digestOf, sliceOf } from '../../lib/rows/batch.ts';
import { allKeys, bytesOfKey, type RowKey, unlessDamaged } from '../../lib/rows/rows.ts';
import type { Replica } from './replica.ts';

export const outvoted = 'its rows differ from those of the other replicas';

interface ScrubInit {
  context: Context;
  replica: Replica;
  epoch: number;
  holders: readonly NodeId[];
}

/** The comparison of one range at one step. */
interface Ballot {
  sinceMs: number;
  /** Without those of replicas that were outvoted. */
  digests: Map<NodeId, number>;
}

/**
 * The host's slow comparison of an agent's replicas, range by range. Each read verifies the pages that it touches, so
 * damage is repaired before a second replica has any. An older page that looks whole shows only in the digests. It may be
 * the host's, so the majority decides. A range with too few answers is left to the next scrub.
 */
export class Scrub {
  readonly #init: ScrubInit;
  /** By round, from the oldest. */
  readonly #ballots = new Map<number, Ballot>();
  #round = 0;
  #from: RowKey = '';
  #dueMs: number;

  constructor(init: ScrubInit) {
    this.#init = init;
    this.#dueMs = this.#nextPassMs();
  }

  #nextPassMs(): number {
    const { nowMs, settings, random } = this.#init.context;
    return nowMs + ((1 + random()) * settings.scrubEveryMs) / 2;
  }

  /** When `next` has a range to read. */
  get dueMs(): number {
    return this.#dueMs;
  }

  /** Reads the next range, and asks the other replicas for theirs. Returns the bytes read; undefined if no range is due. */
  next(): number | undefined {
    const { context, replica, epoch, holders } = this.#init;
    const { nowMs, settings, self, out } = context;
    const position = nowMs < this.#dueMs ? undefined : replica.committed;
    const rows = replica.rowsAt(position);
    const rest = { from: this.#from, to: allKeys.to };
    const slice = rows && unlessDamaged(() => sliceOf(rows, rest, settings.copyPieceBytes / 2));
    if (position === undefined || slice === undefined) return undefined;
    for (const [round, { sinceMs }] of this.#ballots)
      if (nowMs - sinceMs >= settings.copyIdleMs) this.#ballots.delete(round);
    const round = ++this.#round;
    this.#ballots.set(round, { sinceMs: nowMs, digests: new Map([[self, digestOf(slice.puts)]]) });
    const body = {
      agent: replica.agent,
      epoch,
      round,
      position,
      from: bytesOfKey(rest.from),
      to: bytesOfKey(slice.to),
    };
    for (const node of holders) if (node !== self) out.sendUrgent(node, { type: 'scrub', body });
    const isLast = slice.to === allKeys.to;
    this.#from = isLast ? '' : slice.to;
    this.#dueMs = isLast ? this.#nextPassMs() : nowMs;
    return slice.puts.length;
  }

  onScrubbed(from: NodeId, { epoch, round, digest }: MessageOf<'scrubbed'>): void {
    const { context, replica, holders } = this.#init;
    const digests = epoch === this.#init.epoch && holders.includes(from) && this.#ballots.get(round)?.digests;
    if (!digests) return;
    digests.set(from, digest);
    const isComplete = digests.size === holders.length;
    if (isComplete) this.#ballots.delete(round);
    const given = [...digests.values()];
    const isMajority = (one: number): boolean =>
      given.filter((other) => other === one).length >= majorityOf(holders.length);
    // The host breaks a tie, since its clients have seen its rows.
    const right = given.find(isMajority) ?? (isComplete ? digests.get(context.self) : undefined);
    if (right === undefined) return;
    for (const [node, theirs] of digests) {
      if (theirs === right) continue;
      digests.delete(node);
      if (node === context.self) replica.markDamaged(outvoted);
      else context.out.sendUrgent(node, { type: 'outvoted', body: { agent: replica.agent, epoch } });
    }
  }
}
