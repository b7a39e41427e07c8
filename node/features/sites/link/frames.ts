import { agentErrors } from '../../../agents/model/errors.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import { type ErrorBody, errors } from '../../../kernel/model/errors.ts';
import { type Fields, isObject, isWhole } from '../../../lib/json.ts';
import { fromBytes, fromJson, toBytes, toJson } from '../../../lib/text.ts';
import { sitesErrors } from '../codes.ts';
import { siteLimits } from '../limits.ts';
import type { Receipt, SiteCall, StatusReport } from '../model.ts';
import { isReceipt, isSiteCall, isStatusReport } from '../schemas.ts';

/** Version of the frames; raised by a change that an older program would misread or refuse. */
export const siteFrameVersion = 1;

export type CallOutcome = { ok: true; value: Fields } | { ok: false; error: ErrorBody };

/** The sender's `siteSilentMs`, which status reports and receipts carry. */
interface Timed {
  silentMs?: unknown;
}

/** No frame names a site: the link does, which the host has authenticated. */
export type SiteFrame =
  | { type: 'ping' }
  | ({ type: 'account'; account: StatusReport } & Timed)
  | { type: 'answer'; id: number; outcome: CallOutcome }
  /** The site hears home, and has no receipt for its last status report: that may be behind other frames. */
  | { type: 'waiting' }
  | { type: 'left' };

export type HomeFrame =
  | { type: 'ping' }
  | ({ type: 'receipt'; receipt: Receipt } & Timed)
  /** There are new directives: the site sends its next status report at once. */
  | { type: 'poke' }
  | { type: 'call'; id: number; call: SiteCall }
  | { type: 'removed' };

type Checks<F extends { type: string }> = { [T in F['type']]: (frame: Fields) => boolean };

const knownErrors = { ...errors, ...agentErrors, ...sitesErrors };
const errorLengthMax = 8_192;
/** Encoding is recursive, so a deeper frame could overflow the stack of the node that passes it on. */
const depthMax = 16;
const isBare = (): boolean => true;

const isWithin = (depth: number, value: unknown): boolean =>
  typeof value !== 'object' ||
  value === null ||
  value instanceof Uint8Array ||
  (depth > 0 && Object.values(value).every((part) => isWithin(depth - 1, part)));

/**
 * A status report goes on to the leader in one message. Its frame is no measure: a byte that is no UTF-8 grows to
 * three.
 */
const fitsMessage = (account: unknown): boolean =>
  toBytes(toJson(account)).byteLength <= siteLimits.statusReportBytesMax;

function isOutcome(outcome: unknown): boolean {
  if (!isObject(outcome)) return false;
  const { ok, value, error } = outcome;
  if (ok === true) return isObject(value);
  if (ok !== false || !isObject(error) || JSON.stringify(error).length > errorLengthMax) return false;
  return Object.hasOwn(knownErrors, String(error.code)) && typeof error.message === 'string' && isObject(error.details);
}

export const siteFrames: Checks<SiteFrame> = {
  ping: isBare,
  account: ({ account }) => isStatusReport(account) && fitsMessage(account),
  answer: ({ id, outcome }) => Number.isSafeInteger(id) && isOutcome(outcome),
  waiting: isBare,
  left: isBare,
};

export const homeFrames: Checks<HomeFrame> = {
  ping: isBare,
  receipt: ({ receipt }) => isReceipt(receipt),
  poke: isBare,
  call: ({ id, call }) => Number.isSafeInteger(id) && isSiteCall(call),
  removed: isBare,
};

export const encodeFrame = (frame: SiteFrame | HomeFrame): Uint8Array =>
  toBytes(toJson({ version: siteFrameVersion, ...frame }));

/**
 * Decodes and checks a frame of the other side. Returns the problem for a frame that ends the link, and undefined for
 * one without meaning here: an empty frame, or a type of a later release.
 */
export function decodeFrame<F extends { type: string }>(bytes: Uint8Array, checks: Checks<F>): F | string | undefined {
  if (bytes.byteLength === 0) return undefined;
  const { frameBytesMax } = siteLimits;
  if (bytes.byteLength > frameBytesMax) return `a frame has more than ${frameBytesMax} bytes`;
  try {
    const frame = fromJson(fromBytes(bytes));
    if (!isObject(frame) || typeof frame.type !== 'string') return 'a frame has no type';
    if (frame.version !== siteFrameVersion) return `a frame has another version than ${siteFrameVersion}`;
    if (!Object.hasOwn(checks, frame.type)) return undefined;
    const isRight = isWithin(depthMax, frame) && checks[frame.type as F['type']](frame);
    return isRight ? (frame as F) : `a frame of type ${frame.type} is malformed`;
  } catch {
    return 'a frame is no JSON';
  }
}

/**
 * One end of an open link. TCP takes minutes to notice a peer that is gone, so both ends send heartbeats. Their timeout
 * profiles may differ: the slower one decides when the connection is silent, and the faster one how often heartbeats
 * go, since a new leader knows only its own.
 */
export class LinkEnd<Frame extends SiteFrame | HomeFrame> {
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

  /** Notes the time that a status report or a receipt tells. */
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

  /** Status reports and receipts are heartbeats, too. A ping is needed only while one of them is late. */
  pingIfQuiet(): void {
    if (this.#context.nowMs - this.#sentMs >= 2 * this.heartbeatMs) this.sendBytes(encodeFrame({ type: 'ping' }));
  }
}

/** The wall clock at an earlier time of the monotonic clock, ms since 1970. */
export const wallMsAt = ({ wallMs, nowMs }: Context, atMs: number): number =>
  Math.max(0, Math.floor(wallMs - (nowMs - atMs)));

const rates = { entryMs: 2, bytesPerMs: 1_000, burstMs: 2_000 };

/**
 * A leaky bucket that bounds what the other side writes into this log: 500 entries or 1 MB a second, after a burst. It
 * outlives a link, or each new link would bring a new burst.
 */
export class RateLimiter {
  readonly #context: Context;
  #paidUntilMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether the next exchange has to wait, because the other side has sent too much for the log. */
  get isThrottled(): boolean {
    return this.#context.nowMs < this.#paidUntilMs;
  }

  /** Whether a whole burst is allowed, as by a new bucket. */
  get isEmpty(): boolean {
    return this.#paidUntilMs <= this.#context.nowMs - rates.burstMs;
  }

  /** Counts a frame that leads to so many log entries. */
  charge(entries: number, bytes: number): void {
    const costMs = rates.entryMs * (1 + entries) + bytes / rates.bytesPerMs;
    this.#paidUntilMs = Math.max(this.#paidUntilMs, this.#context.nowMs - rates.burstMs) + costMs;
  }
}

const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** A JSON value from a site without control characters. Its texts appear in many views and events of home. */
export const withoutControls = <T>(value: T): T =>
  JSON.parse(JSON.stringify(value), (_name, part) =>
    typeof part === 'string' ? part.replaceAll(controls, ' ') : part,
  );

/** What home keeps of a site's error. Details are read as texts, and that conversion throws for some objects. */
export function errorOfSite({ code, message, details }: ErrorBody): ErrorBody {
  const flat = Object.entries(details).filter(([, value]) => typeof value !== 'object' || value === null);
  const error = { code, message, details: Object.fromEntries(flat) };
  // These quote the agent, whose text may have several lines, as at home.
  return code === 'taskFailed' || code === 'taskSetAside' ? error : withoutControls(error);
}
