import { agentErrors } from '../../../agents/model/errors.ts';
import { isTtl } from '../../../kernel/interface/checks.ts';
import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import type { Fields } from '../../../lib/json.ts';
import { sitesErrors } from '../codes.ts';
import { notAllowed } from '../log/allowance-check.ts';
import { agentOfHome } from '../log/orders.ts';
import type { CrossingType } from '../site-answers.ts';
import { crossing, fieldsOf, tryAgain } from '../site-route.ts';
import { homeOf } from '../state.ts';
import type { CallHandler } from './call-scope.ts';

const refusals = {
  tasks: notAllowed('tasks from home', '--tasks'),
  stateReads: notAllowed('home to read states', '--state-reads'),
};

const handlerOf =
  (type: CrossingType): CallHandler =>
  (call, { log: { state }, home, ask }, done) => {
    const { allowance } = crossing[type];
    const wrong = state.modules.operations.get(type)?.check(fieldsOf(type, call));
    if (wrong !== undefined) return done(refusal(errors.bodyMalformed({ reason: `${type} has a wrong ${wrong}` })));
    if (!home.allow[allowance])
      return done(refusal(sitesErrors.siteRefuses({ site: home.site, reason: refusals[allowance] })));
    const agent = String(call.agent);
    const unknown = refusal(agentErrors.agentUnknown({ agent }));
    const created = agentOfHome(state, agent)?.created;
    if (created === undefined) return done(unknown);
    const fields = Object.entries(fieldsOf(type, call)).filter(([, value]) => value !== undefined);
    ask({ ...Object.fromEntries(fields), type } as Operation, (outcome: Outcome) => {
      // The agent may have moved home while the request waited, and the owner may have used its name since.
      const isSame = agentOfHome(state, agent)?.created === created;
      if (outcome.ok) done(isSame ? { ok: true, value: outcome.result as Fields } : unknown);
      else done(isSame ? outcome : unknown);
    });
  };

/** Runs a handler after a linearizable read: a deposed leader would check the call against stale permissions. */
const asConfirmedLeader =
  (handler: CallHandler): CallHandler =>
  (call, at, done) => {
    const { context, log } = at;
    const arrivedMs = context.nowMs;
    log.read((isLeader) => {
      const home = homeOf(log.state).record;
      if (!isLeader || home?.siteId !== at.home.siteId) return done(tryAgain);
      // The handler refuses a malformed time limit.
      if (!isTtl(call.ttlMs)) return handler(call, { ...at, home }, done);
      const waitedMs = Math.ceil(context.nowMs - arrivedMs);
      if (waitedMs >= call.ttlMs) return done(tryAgain);
      const { sentBeforeMs } = call;
      const age = isTtl(sentBeforeMs) && { sentBeforeMs: Math.min(sentBeforeMs + waitedMs, limits.taskTtlMsMax) };
      handler({ ...call, ...age, ttlMs: call.ttlMs - waitedMs }, { ...at, home }, done);
    });
  };

/** At a site: carries out what home's users ask of home's agents, as far as the owner allows. */
export const agentCalls: Record<string, CallHandler> = Object.fromEntries(
  (Object.keys(crossing) as CrossingType[]).map((type) => [type, asConfirmedLeader(handlerOf(type))]),
);
