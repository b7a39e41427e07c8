import type { Context } from '../../../kernel/interface/context.ts';
import { isWhole } from '../../../lib/json.ts';
import { siteLimits } from '../model/limits.ts';
import { encodeFrame, type HomeFrame, type SiteFrame } from './frames.ts';

/**
 * One end of an open link. TCP takes minutes to notice a peer that is gone, so both ends send heartbeats. Their timeout
 * profiles may differ: the slower one decides when the line is silent, and the faster one how often heartbeats go,
 * since a new leader knows only its own.
 */
export class Line<Frame extends SiteFrame | HomeFrame> {
  readonly link: string;
  /** When the last frame arrived, ms. */
  heardMs: number;
  readonly #context: Context;
  #sentMs: number;
  /** The other side's `siteSilentMs`. */
  #otherMs: number = siteLimits.silentMsMin;

  constructor(context: Context, link: string) {
    this.#context = context;
    this.link = link;
    this.heardMs = context.nowMs;
    this.#sentMs = context.nowMs;
  }

  get silentMs(): number {
    return Math.max(this.#context.settings.siteSilentMs, this.#otherMs);
  }

  get heartbeatMs(): number {
    return Math.min(this.#context.settings.siteSilentMs, this.#otherMs) / siteLimits.heartbeats;
  }

  get isSilent(): boolean {
    return this.#context.nowMs - this.heardMs >= this.silentMs;
  }

  /** Notes the time that an account or a receipt tells. */
  adopt(silentMs: unknown): void {
    if (isWhole(silentMs, siteLimits.silentMsMin, siteLimits.silentMsMax)) this.#otherMs = Number(silentMs);
  }

  send(frame: Frame): void {
    this.sendBytes(encodeFrame(frame));
  }

  sendBytes(bytes: Uint8Array): void {
    this.#sentMs = this.#context.nowMs;
    this.#context.out.push({ type: 'sendFrame', link: this.link, bytes, urgent: true });
  }

  /** Accounts and receipts are heartbeats, too. A ping is needed only while one of them is late. */
  pingIfQuiet(): void {
    if (this.#context.nowMs - this.#sentMs >= 2 * this.heartbeatMs) this.sendBytes(encodeFrame({ type: 'ping' }));
  }
}

/** The wall clock at an earlier time of the monotonic clock, ms since 1970. */
export const wallMsAt = ({ wallMs, nowMs }: Context, atMs: number): number =>
  Math.max(0, Math.floor(wallMs - (nowMs - atMs)));
