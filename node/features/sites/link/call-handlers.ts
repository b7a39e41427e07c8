import { originOf } from '../../../agents/model/federation.ts';
import { type Check, checkAgent, isId, isIndex } from '../../../kernel/interface/checks.ts';
import type { Operation } from '../../../kernel/interface/operation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import type { Fields } from '../../../lib/json.ts';
import { operations as backupOperations } from '../../backup/operations.ts';
import { restoredCodeOf } from '../../backup/restore/restore-plan.ts';
import { sitesErrors } from '../codes.ts';
import { hasLanded } from '../log/move-apply.ts';
import { agentOfHome, leaving, whyNotArrive } from '../log/orders.ts';
import type { Mover } from '../model.ts';
import { operations } from '../operations.ts';
import { checkMover } from '../schemas.ts';
import { agentCalls } from './agent-calls.ts';
import { type CallHandler, type CallScope, whyUnplaceable } from './call-scope.ts';
import type { CallOutcome } from './frames.ts';

type Answer = (outcome: CallOutcome) => void;

const refused = ({ home }: CallScope, reason: string): CallOutcome =>
  refusal(sitesErrors.siteRefuses({ site: home.site, reason }));

const checked =
  (check: Check, handler: CallHandler): CallHandler =>
  (call, at, done) => {
    const wrong = check(call);
    if (wrong === undefined) handler(call, at, done);
    else done(refusal(errors.bodyMalformed({ reason: `${call.kind} has a wrong ${wrong}` })));
  };

/** Answers only about the copy that is sealed for the call's move. The directive that seals it may be on its way. */
const ofSealed = (check: Check, handler: CallHandler): CallHandler =>
  checked(
    (f) => (isId(f.agent) && isIndex(f.move) ? check(f) : 'agent or move'),
    (call, at, done) => {
      const agent = String(call.agent);
      if (agentOfHome(at.log.state, agent)?.sealedFor === call.move) handler(call, at, done);
      else done(refusal(errors.agentNotReady({ agent })));
    },
  );

const passOn = ({ ask }: CallScope, operation: Fields, done: Answer, more: Fields = {}): void =>
  ask(operation as unknown as Operation, (outcome) =>
    done(outcome.ok ? { ok: true, value: { ...outcome.result, ...more } } : outcome),
  );

/** Answers with the code of an agent that may leave. */
function ifLeaving(name: unknown, at: CallScope, done: Answer, then: (value: Fields) => void): void {
  const { state } = at.log;
  const agent = leaving(state, at.home, String(name));
  if (typeof agent === 'string') done(refused(at, agent));
  else then({ code: restoredCodeOf(state, agent) });
}

/** At a site: the questions and the data of a move. What changes the site's log comes as a directive. */
const moveCalls: Record<string, CallHandler> = {
  mayArrive: checked(checkMover, (call, at, done) => {
    const mover = call as unknown as Mover;
    const builtin = at.builtinTypes?.get(mover.code.type);
    const scope = { state: at.log.state, home: at.home, builtin };
    const reason = whyNotArrive(scope, mover) ?? whyUnplaceable(scope.state, at.preview, mover, 'the site');
    done(reason === undefined ? { ok: true, value: {} } : refused(at, reason));
  }),

  storePiece: ofSealed(
    (f) => backupOperations.restoreState.check({ ...f, id: 'any' }),
    ({ agent, move, piece }, at, done) =>
      passOn(at, { type: 'restoreState', agent, id: originOf(Number(move)), piece }, done),
  ),

  hasLanded: ofSealed(
    () => undefined,
    ({ agent }, { log }, done) =>
      done({ ok: true, value: { hasLanded: hasLanded(log.state.agents.get(String(agent))) } }),
  ),

  mayLeave: checked(checkAgent, ({ agent }, at, done) =>
    ifLeaving(agent, at, done, (value) => done({ ok: true, value })),
  ),

  sealedStep: ofSealed(operations.sealedStep.check, ({ agent, move, ttlMs }, at, done) =>
    ifLeaving(agent, at, done, (code) => passOn(at, { type: 'sealedStep', agent, move, ttlMs }, done, code)),
  ),

  sealedPiece: ofSealed(operations.sealedPiece.check, ({ agent, move, sequence, from, ttlMs }, at, done) =>
    ifLeaving(agent, at, done, () => passOn(at, { type: 'sealedPiece', agent, move, sequence, from, ttlMs }, done)),
  ),
};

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
