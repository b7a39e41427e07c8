import type { Operation, Outcome } from '../interface/operation.ts';
import { checkRead, checkTask, checkTaskCancel, isTtl } from '../interface/operation-check.ts';
import { errors, refusal } from '../model/errors.ts';
import { limits } from '../model/settings.ts';
import type { SiteCall } from '../model/sites/account.ts';
import type { Fields } from '../primitives/plain-json.ts';
import { notAllowed } from '../state-machine/sites/allowance-check.ts';
import { agentOfHome } from '../state-machine/sites/move-orders.ts';
import type { CallHandler } from './call-scope.ts';
import { tryAgain } from './link-notices.ts';

const tasks = { allowance: 'tasks', reason: notAllowed('tasks from home', '--tasks') } as const;
const reads = { allowance: 'stateReads', reason: notAllowed('home to read states', '--state-reads') } as const;
const read = { ...reads, check: checkRead, fields: [] };

/**
 * The operations on an agent that cross the line, with the fields that do. `progress` and `answerTo` do not: both would
 * need the site to call home.
 */
const crossing = {
  task: {
    ...tasks,
    check: checkTask,
    fields: ['task', 'payload', 'contentHash', 'priority', 'key', 'retry', 'settledBelow', 'sentBeforeMs'],
  },
  tasks: { ...tasks, check: checkRead, fields: [] },
  unfinishedWork: { ...tasks, check: checkRead, fields: [] },
  taskCancel: { ...tasks, check: checkTaskCancel, fields: ['task', 'waitsAtHome'] },
  state: read,
  history: read,
  output: read,
  mailbox: read,
};

export type CrossingType = keyof typeof crossing;
export type CrossingOperation = Extract<Operation, { type: CrossingType }>;

export const crosses = (operation: Operation): operation is CrossingOperation =>
  Object.hasOwn(crossing, operation.type);

const fieldsOf = (type: CrossingType, from: Fields): Fields =>
  Object.fromEntries(['agent', 'ttlMs', ...crossing[type].fields].map((field) => [field, from[field]]));

/** The call for an operation on the agent that has this name at the site. */
export const agentCall = (operation: CrossingOperation, agent: string): SiteCall => ({
  ...fieldsOf(operation.type, { ...operation, agent }),
  kind: operation.type,
});

const handlerOf =
  (type: CrossingType): CallHandler =>
  (call, { decisions: { state }, home, ask }, done) => {
    const { allowance, reason, check } = crossing[type];
    const wrong = check(call);
    if (wrong !== undefined) return done(refusal(errors.bodyMalformed({ reason: `${type} has a wrong ${wrong}` })));
    if (!home.allow[allowance]) return done(refusal(errors.siteRefuses({ site: home.site, reason })));
    const agent = String(call.agent);
    const unknown = refusal(errors.agentUnknown({ agent }));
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
    const { context, decisions } = at;
    const arrivedMs = context.nowMs;
    decisions.read((isLeader) => {
      const home = decisions.state.home.record;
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
