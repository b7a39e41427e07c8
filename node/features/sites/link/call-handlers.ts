import { errors, refusal } from '../../../kernel/model/errors.ts';
import { agentCalls } from './agent-calls.ts';
import type { CallHandler } from './call-scope.ts';
import { moveCalls } from './move-calls.ts';

/** The calls that a site answers, by kind. */
const callHandlers: Readonly<Record<string, CallHandler>> = {
  /** Shows that the site's leader answers now, and how far its log is. */
  cursor: (_call, { home }, done) => done({ ok: true, value: { cursor: home.cursor } }),
  ...agentCalls,
  ...moveCalls,
};

export const answerCall: CallHandler = (call, at, done) => {
  const handler = Object.hasOwn(callHandlers, call.kind) ? callHandlers[call.kind] : undefined;
  if (handler !== undefined) handler(call, at, done);
  else done(refusal(errors.commandInvalid({ reason: `the site's program knows no call "${call.kind}"; upgrade it` })));
};
