import type { Context } from '../interface/context.ts';
import type { Done, Operation } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors, refusal } from '../model/errors.ts';
import type { SiteCall } from '../model/sites/account.ts';
import type { Home } from '../model/sites/home.ts';
import type { CallOutcome } from './frames.ts';

/** Carries out an operation as if a user had asked this node. */
export type Ask = (operation: Operation, done: Done) => void;

/** What the leader of a site answers calls with. */
export interface CallScope {
  context: Context;
  decisions: Decisions;
  home: Home;
  ask: Ask;
}

/** A handler checks the fields of its call and what the owner allows, and calls `done` once. */
type CallHandler = (call: SiteCall, at: CallScope, done: (outcome: CallOutcome) => void) => void;

/** The calls that a site answers, by kind. */
const callHandlers: Readonly<Record<string, CallHandler>> = {
  /** Shows that the site's leader answers now, and how far its log is. */
  cursor: (_call, { home }, done) => done({ ok: true, value: { cursor: home.cursor } }),
};

export const answerCall: CallHandler = (call, at, done) => {
  const handler = Object.hasOwn(callHandlers, call.kind) ? callHandlers[call.kind] : undefined;
  if (handler !== undefined) handler(call, at, done);
  else done(refusal(errors.commandInvalid({ reason: `the site's program knows no call "${call.kind}"; upgrade it` })));
};
