import type { Context } from '../interface/context.ts';
import { siteLimits } from '../model/sites/limits.ts';
import { encodeFrame, type HomeFrame, type SiteFrame } from './frames.ts';

/** One end of an open link. TCP takes minutes to notice a peer that is gone, so both ends send heartbeats. */
export class Line<Frame extends SiteFrame | HomeFrame> {
  readonly link: string;
  /** When the last frame arrived, ms. */
  heardMs: number;
  readonly #context: Context;
  #sentMs: number;

  constructor(context: Context, link: string) {
    this.#context = context;
    this.link = link;
    this.heardMs = context.nowMs;
    this.#sentMs = context.nowMs;
  }

  get isSilent(): boolean {
    return this.#context.nowMs - this.heardMs >= siteLimits.silentMs;
  }

  send(frame: Frame): void {
    this.sendBytes(encodeFrame(frame));
  }

  sendBytes(bytes: Uint8Array): void {
    this.#sentMs = this.#context.nowMs;
    this.#context.out.push({ type: 'sendFrame', link: this.link, bytes });
  }

  /** Accounts and receipts are heartbeats, too. A ping is needed only while one of them is late. */
  pingIfQuiet(): void {
    if (this.#context.nowMs - this.#sentMs >= 2 * siteLimits.heartbeatMs) this.sendBytes(encodeFrame({ type: 'ping' }));
  }
}

/** The wall clock at an earlier time of the monotonic clock, ms since 1970. */
export const wallMsAt = ({ wallMs, nowMs }: Context, atMs: number): number =>
  Math.max(0, Math.floor(wallMs - (nowMs - atMs)));
