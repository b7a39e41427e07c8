import { frameBytesMax } from '../../../kernel/interface/codec.ts';
import { type ErrorBody, errors } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { type Fields, isObject } from '../../../lib/json.ts';
import { fromBytes, fromJson, toBytes, toJson } from '../../../lib/text.ts';
import { sitesErrors } from '../codes.ts';
import type { Account, Receipt, SiteCall } from '../model/account.ts';
import { isAccount, isReceipt, isSiteCall } from '../schemas.ts';

/** Version of the frames; raised by a change that an older program would misread or refuse. */
export const siteFrameVersion = 1;

export type CallOutcome = { ok: true; value: Fields } | { ok: false; error: ErrorBody };

/** The sender's `siteSilentMs`, which accounts and receipts carry. */
interface Timed {
  silentMs?: unknown;
}

/** No frame names a site: the link does, which the host has authenticated. */
export type SiteFrame =
  | { type: 'ping' }
  | ({ type: 'account'; account: Account } & Timed)
  | { type: 'answer'; id: number; outcome: CallOutcome }
  /** The site hears home, and has no receipt for its last account: that may be behind other frames. */
  | { type: 'waiting' }
  | { type: 'left' };

export type HomeFrame =
  | { type: 'ping' }
  | ({ type: 'receipt'; receipt: Receipt } & Timed)
  /** There are new intents: the site sends its next account at once. */
  | { type: 'poke' }
  | { type: 'call'; id: number; call: SiteCall }
  | { type: 'removed' };

type Checks<F extends { type: string }> = { [T in F['type']]: (frame: Fields) => boolean };

const knownErrors = { ...errors, ...sitesErrors };
const errorLengthMax = 8_192;
/** Encoding is recursive, so a deeper frame could overflow the stack of the node that passes it on. */
const depthMax = 16;
const isBare = (): boolean => true;

const isWithin = (depth: number, value: unknown): boolean =>
  typeof value !== 'object' ||
  value === null ||
  value instanceof Uint8Array ||
  (depth > 0 && Object.values(value).every((part) => isWithin(depth - 1, part)));

/** An account goes on to the leader in one message. Its frame is no measure: a byte that is no UTF-8 grows to three. */
const fitsMessage = (account: unknown): boolean => toBytes(toJson(account)).byteLength <= limits.answerBytesMax;

function isOutcome(outcome: unknown): boolean {
  if (!isObject(outcome)) return false;
  const { ok, value, error } = outcome;
  if (ok === true) return isObject(value);
  if (ok !== false || !isObject(error) || JSON.stringify(error).length > errorLengthMax) return false;
  return Object.hasOwn(knownErrors, String(error.code)) && typeof error.message === 'string' && isObject(error.details);
}

export const siteFrames: Checks<SiteFrame> = {
  ping: isBare,
  account: ({ account }) => isAccount(account) && fitsMessage(account),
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
