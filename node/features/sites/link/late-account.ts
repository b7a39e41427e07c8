import type { Context } from '../../../kernel/interface/context.ts';
import type { Account } from '../model/account.ts';
import { siteLimits } from '../model/limits.ts';
import type { SiteFrame } from './frames.ts';

/**
 * Tells a busy line from a silent site, while home waits for the next account on one link. Only traffic that can hold up
 * the account or its receipt counts. Pings do not: a site sends them also when it hears nothing, or its log hangs.
 */
export class LateAccount {
  readonly #context: Context;
  readonly #account: Account;
  readonly #lastCall: number;
  /** When the leader last heard of the site, ms. */
  #toldMs: number;
  #answerBytes = 0;
  /** When the first part of an incomplete frame arrived, ms. */
  #partMs: number | undefined;

  /** `account` was passed to the leader at `toldMs`, and its receipt follows the call with the number `lastCall`. */
  constructor(context: Context, account: Account, toldMs: number, lastCall: number) {
    this.#context = context;
    // Without a serial number, a status or events, it changes nothing in the log, and cannot open a link.
    this.#account = { ...account, serial: 0, status: undefined, events: [] };
    this.#toldMs = toldMs;
    this.#lastCall = lastCall;
  }

  /** Returns the account to repeat to the leader, if the next one is late and this frame, or part of one, shows why. */
  onFrame(frame: SiteFrame | undefined, bytes: number, heartbeatMs: number): Account | undefined {
    const { nowMs, settings } = this.#context;
    const isSlowFrame = nowMs - (this.#partMs ?? nowMs) >= settings.tickMs;
    this.#partMs = bytes === 0 ? (this.#partMs ?? nowMs) : undefined;
    if (frame?.type === 'answer' && frame.id <= this.#lastCall) this.#answerBytes += bytes;
    const isBusy = isSlowFrame || frame?.type === 'waiting' || this.#answerBytes >= siteLimits.busyAnswerBytesMin;
    if (!isBusy || nowMs - this.#toldMs < 2 * heartbeatMs) return undefined;
    this.#toldMs = nowMs;
    this.#answerBytes = 0;
    return this.#account;
  }
}
