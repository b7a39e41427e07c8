import type { Context } from '../../kernel/interface/context.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { textHash } from '../../lib/text.ts';
import { sizeClassOf } from '../model/copy-cost.ts';
import type { Replica } from './replica.ts';
import { type CopyLink, RowCopy, type RowCopyInit } from './row-copy.ts';

/** A host's offer that waits for its turn, or is being copied. */
interface Offer {
  init: Omit<RowCopyInit, 'done'>;
  sizeClass: number;
  offeredMs: number;
  /** Answers the latest repetition of the offer. */
  answer(): void;
  copy?: RowCopy;
}

/** An offer that is this many retry intervals overdue is dropped before its turn: its host may be dead. */
const lateRetries = 3;

/** The copies of rows that a node receives: at most one for each replica. */
export class Copies implements CopyLink {
  readonly #context: Context;
  readonly #serve: (request: MessageOf<'stateFetch'>) => MessageOf<'statePiece'>;
  readonly #copies = new Map<Replica, RowCopy>();
  /** The latest request of each copy. */
  readonly #rounds = new Map<RowCopy, number>();
  /** In order of their first arrival. */
  readonly #offers = new Map<Replica, Offer>();
  /** Requests for this node's own rows. Each takes a turn of its own, as one from another node does. */
  #local: (() => void)[] = [];
  /** Begins at a hash of this process's id, since a piece for an earlier process may still arrive. */
  #round: number;

  /** `serve` answers a request for this node's own rows. */
  constructor(context: Context, serve: (request: MessageOf<'stateFetch'>) => MessageOf<'statePiece'>) {
    this.#context = context;
    this.#serve = serve;
    this.#round = textHash(context.start) * 2 ** 20;
  }

  /** Begins a copy at once, in place of any other into that replica. */
  begin(init: RowCopyInit): RowCopy {
    this.#copies.get(init.into)?.end();
    const copy = new RowCopy(this.#context, this, init);
    this.#copies.set(init.into, copy);
    return copy;
  }

  /** Takes a host's offer of that many bytes, or its repetition. Returns the bytes that are copied so far. */
  offer(init: Offer['init'], bytes: number, answer: () => void): number {
    const { nowMs: offeredMs } = this.#context;
    const known = this.#offers.get(init.into);
    if (known?.init.epoch === init.epoch && known.init.source === init.source)
      Object.assign(known, { offeredMs, answer });
    else {
      this.stop(init.into);
      this.#offers.set(init.into, { init, sizeClass: sizeClassOf(bytes, this.#context.settings), offeredMs, answer });
      this.#admit();
    }
    return this.#offers.get(init.into)?.copy?.copiedBytes ?? 0;
  }

  /** Each class of size has its own turns, so no copy waits for a much longer one. */
  #admit(): void {
    const { nowMs, settings } = this.#context;
    const isBusy = ({ copy }: Offer): boolean =>
      copy !== undefined && copy.silentMs < lateRetries * settings.holderRetryMs;
    const busy = this.#offers.values().filter(isBusy).toArray();
    for (const [replica, offer] of this.#offers) {
      if (offer.copy !== undefined) continue;
      if (busy.filter(({ sizeClass }) => sizeClass === offer.sizeClass).length >= settings.copiesMax) continue;
      if (nowMs - offer.offeredMs >= lateRetries * settings.holderRetryMs) {
        this.#offers.delete(replica);
        continue;
      }
      busy.push(offer);
      const done = (isComplete: boolean): void => {
        if (isComplete) offer.answer();
        this.#admit();
      };
      offer.copy = this.begin({ ...offer.init, done });
    }
  }

  /** Ends the copy into a replica, if it is for an epoch below `below`. */
  stop(replica: Replica, below = Number.POSITIVE_INFINITY): void {
    if ((this.#offers.get(replica)?.init.epoch ?? below) < below) this.#offers.delete(replica);
    const copy = this.#copies.get(replica);
    if (copy !== undefined && copy.init.epoch < below) copy.end();
  }

  into(replica: Replica): RowCopy | undefined {
    return this.#copies.get(replica);
  }

  has(replica: Replica): boolean {
    return this.#copies.has(replica) || this.#offers.has(replica);
  }

  fetch(copy: RowCopy, source: NodeId, request: Omit<MessageOf<'stateFetch'>, 'round'>, round = ++this.#round): number {
    const { self, out } = this.#context;
    const body = { ...request, round };
    this.#rounds.set(copy, round);
    if (source === self) this.#local.push(() => copy.onPiece(self, this.#serve(body)));
    else out.sendUrgent(source, { type: 'stateFetch', body });
    return round;
  }

  onEnded(copy: RowCopy): void {
    const { into } = copy.init;
    this.#rounds.delete(copy);
    if (this.#copies.get(into) === copy) this.#copies.delete(into);
    if (this.#offers.get(into)?.copy === copy) this.#offers.delete(into);
  }

  onPiece(from: NodeId, piece: MessageOf<'statePiece'>): void {
    const [copy] = this.#rounds.entries().find(([, round]) => round === piece.round) ?? [];
    copy?.onPiece(from, piece);
  }

  get hasLocalRequests(): boolean {
    return this.#local.length > 0;
  }

  serveLocal(): void {
    this.#local.shift()?.();
  }

  tick(): void {
    for (const copy of [...this.#copies.values()]) copy.tick();
    if (this.#offers.size > 0) this.#admit();
  }
}
