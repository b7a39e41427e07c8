import { type Static, type TSchema, Type } from 'typebox';
import { flag, list, number, orNull, text } from '../../../http/json/fields.ts';
import type { FlowType } from '../../flows/model/directory.ts';
import type { Failure } from '../../flows/model/executor-protocol.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import type { Budget } from '../../flows/model/manifest.ts';
import {
  type ApprovalView,
  endStatuses,
  type OperationView,
  type RunDetail,
  type RunEvent,
  type RunSummary,
  runStatuses,
} from '../../flows/model/views.ts';
import type { Usage } from '../model/model-call.ts';

/** What calls of models have cost, by the prices at the time of each call. */
const costFields = {
  usd: orNull(number(), '`null` if a model had no price, so that the cost is unknown'),
  priced_usd: Type.Optional(number('if `usd` is `null`: the cost of the calls that had a price')),
  unpriced_calls: Type.Optional(number('if `usd` is `null`: the calls without a price')),
};

interface CostJson {
  usd: number | null;
  priced_usd?: number;
  unpriced_calls?: number;
}

const costJson = ({ usd, unpriced }: Omit<Usage, 'tokens'>): CostJson =>
  unpriced === undefined ? { usd } : { usd: null, priced_usd: usd, unpriced_calls: unpriced };

// The JSON of flows, runs and approvals, each schema with the function that makes it.

const time = (description?: string) => Type.String({ format: 'date-time', ...(description && { description }) });
/** The end of the year 9999. Users' code may ask for a longer wait than a date can show. */
const timeMsMax = 253_402_300_799_999;
const timeJson = (atMs: number): string => new Date(Math.max(0, Math.min(atMs, timeMsMax))).toISOString();
const timeOrNull = (atMs: number | undefined): string | null => (atMs === undefined ? null : timeJson(atMs));

const Kind = Type.Enum(['step', 'stream', 'call', 'approval', 'event', 'sleep']);
const RunFailure = Type.Object(
  {
    name: text(),
    message: text(),
    code: Type.Optional(
      Type.Union([text(), Type.Integer()], { description: 'the `code` of the error, if it had one' }),
    ),
  },
  { title: 'RunFailure' },
);
const RunUsage = Type.Object({ tokens: number(), ...costFields }, { title: 'RunUsage' });
const usageJson = (usage: Usage): Static<typeof RunUsage> => ({ tokens: usage.tokens, ...costJson(usage) });
const failureJson = (error: Failure | undefined) => error ?? null;

const BudgetAnswer = Type.Object(
  { tokens: orNull(number()), usd: orNull(number()), on_limit: Type.Enum(['fail', 'ask']) },
  { title: 'Budget' },
);

const budgetJson = (budget: Budget | undefined): Static<typeof BudgetAnswer> | null =>
  budget ? { tokens: budget.tokens ?? null, usd: budget.usd ?? null, on_limit: budget.onLimit ?? 'fail' } : null;

export const FlowAnswer = Type.Object(
  {
    name: text(),
    type: text('the type of agents that has the code'),
    main: flag('whether the name of the type stands for this flow'),
    runtime: Type.Enum(['node', 'python3']),
    description: orNull(text()),
    a2a: flag('whether the flow has an A2A card'),
    parallel: orNull(number(), 'most runs that execute at one agent at a time, if the flow sets it'),
    budget: orNull(BudgetAnswer),
    keep_ms: number('how long a run stays after its end'),
    schedule: orNull(Type.Object({ cron: text(), time_zone: text(), missed: Type.Enum(['once', 'skip']) })),
    agents: list(text(), 'the agents that keep the runs'),
  },
  { title: 'Flow' },
);
export type FlowAnswer = Static<typeof FlowAnswer>;

export const flowsJson = ({ type, manifest, agents }: FlowType): FlowAnswer[] =>
  manifest.flows.map(({ name, description, a2a, parallel, budget, keepMs, schedule }, at) => ({
    name,
    type,
    main: at === 0,
    runtime: manifest.code.runtime,
    description: description ?? null,
    a2a: a2a ?? false,
    parallel: parallel ?? null,
    budget: budgetJson(budget),
    keep_ms: keepMs ?? flowLimits.keepMsDefault,
    schedule: schedule
      ? { cron: schedule.cron, time_zone: schedule.timeZone ?? 'UTC', missed: schedule.missed ?? 'once' }
      : null,
    agents: agents.map(({ id }) => id),
  }));

export const RunAnswer = Type.Object(
  {
    id: text(),
    flow: text(),
    type: text('as `flow` in a path, it finds every run of the type'),
    agent: text('the agent that keeps the run'),
    status: Type.Enum([...runStatuses], {
      description:
        "`queued`: the flow's `parallel` leaves no room yet; `waiting`: the run only waits; `cancelling`: it cleans up",
    }),
    started_at: time(),
    ended_at: orNull(time()),
    halted_ms: number('how long it lay failed or cancelled until a retry'),
    started_by: orNull(text(), 'the name of a token, `schedule` or `task`; `null` if another run called this one'),
    parent: orNull(Type.Object({ agent: text(), run: text() }), 'the run that called this one'),
    usage: RunUsage,
    operations: number('steps, streams, calls and waits so far'),
    current: orNull(Type.Object({ kind: Kind, name: text() }), 'the first operation that is not over'),
    error: orNull(RunFailure),
    labels: Type.Unsafe<Record<string, string>>({ type: 'object', additionalProperties: { type: 'string' } }),
  },
  { title: 'Run', description: '`usage` includes that of the runs which this one called' },
);
export type RunAnswer = Static<typeof RunAnswer>;

export const runJson = (run: RunSummary): RunAnswer => ({
  id: run.id,
  flow: run.flow,
  type: run.type,
  agent: run.agent,
  status: run.status,
  started_at: timeJson(run.startedMs),
  ended_at: timeOrNull(run.endedMs),
  halted_ms: run.haltedMs ?? 0,
  started_by: run.startedBy ?? null,
  parent: run.parent ?? null,
  usage: usageJson(run.usage),
  operations: run.operations,
  current: run.current ?? null,
  error: failureJson(run.error),
  labels: run.labels ?? {},
});

/** Only lists have the preview: a token that may answer an approval gets its run, but may not read the input. */
export const ListedRunAnswer = Type.Object(
  { ...RunAnswer.properties, input_preview: text("the first 200 characters of the input's JSON") },
  { title: 'ListedRun' },
);
export type ListedRunAnswer = Static<typeof ListedRunAnswer>;

export const listedRunJson = (run: RunSummary): ListedRunAnswer => ({ ...runJson(run), input_preview: run.preview });

export const StepAnswer = Type.Object(
  {
    key: text(),
    kind: Kind,
    name: text(),
    opened_at: time(),
    closed_at: orNull(time()),
    due_at: orNull(time(), 'when a sleep ends, a wait times out, or a step is tried again'),
    tries: number(),
    usage: RunUsage,
    error: orNull(RunFailure, 'of a step that is not closed: the failure of its last try'),
    child: orNull(Type.Object({ type: text(), agent: text(), run: text() }), 'the run that a call began'),
    approval: orNull(text(), 'the id of an approval'),
    answer: orNull(
      Type.Object({ approved: flag(), by: orNull(text(), '`null`: it has timed out'), comment: orNull(text()) }),
      'of an approval',
    ),
    halted_ms: number('how long it did nothing because its run lay failed or cancelled until a retry'),
  },
  { title: 'RunStep' },
);
export type StepAnswer = Static<typeof StepAnswer>;

export const stepJson = (step: OperationView): StepAnswer => ({
  key: step.key,
  kind: step.kind,
  name: step.name,
  opened_at: timeJson(step.openedMs),
  closed_at: timeOrNull(step.closedMs),
  due_at: timeOrNull(step.dueMs),
  tries: step.tries,
  usage: usageJson(step.usage),
  error: failureJson(step.error),
  child: step.child ?? null,
  approval: step.approval ?? null,
  answer: step.answer ? { ...step.answer, comment: step.answer.comment ?? null } : null,
  halted_ms: step.halts?.totalMs ?? 0,
});

export const RunDetailAnswer = Type.Object(
  {
    ...RunAnswer.properties,
    budget: orNull(BudgetAnswer, 'with all that persons have added to it'),
    position: number('that of the latest event'),
    steps: list(StepAnswer, 'the latest 1,000 operations, in their order'),
    input: Type.Unknown(),
    result: Type.Unknown({
      description: '`null` unless the run has succeeded, or its function has caught `Cancelled` and returned',
    }),
  },
  { title: 'RunDetail' },
);
export type RunDetailAnswer = Static<typeof RunDetailAnswer>;

/** Without users' values, which are added as text. */
export const runDetailJson = (run: RunDetail): Omit<RunDetailAnswer, 'input' | 'result'> => ({
  ...runJson(run),
  budget: budgetJson(run.budget),
  position: run.position,
  steps: run.steps.map(stepJson),
});

export const ApprovalAnswer = Type.Object(
  {
    id: text(),
    flow: text(),
    type: text(),
    run: text(),
    question: text(),
    asked_at: time(),
    expires_at: orNull(time(), 'without an answer by then, the run goes on as if it was rejected'),
    details: Type.Unknown({ description: 'what the run shows with its question' }),
  },
  { title: 'Approval' },
);
export type ApprovalAnswer = Static<typeof ApprovalAnswer>;

/** Without the details, which are added as text. */
export const approvalJson = (approval: ApprovalView): Omit<ApprovalAnswer, 'details'> => ({
  id: approval.id,
  flow: approval.flow,
  type: approval.type,
  run: approval.run,
  question: approval.question,
  asked_at: timeJson(approval.askedMs),
  expires_at: timeOrNull(approval.dueMs),
});

const silentAgents = list(text(), 'agents that did not answer in time, so that their items are missing');

export const FlowsAnswer = Type.Object({ flows: list(FlowAnswer) });
export type FlowsAnswer = Static<typeof FlowsAnswer>;

export const RunsAnswer = Type.Object({
  runs: list(ListedRunAnswer, 'from the newest or, with `prefix`, by id'),
  next: orNull(text(), 'more runs may follow, also after a page that is not full: ask again with this as `before`'),
  silent_agents: silentAgents,
});
export type RunsAnswer = Static<typeof RunsAnswer>;

export const ApprovalsAnswer = Type.Object({
  more: flag('more approvals may be open than this answer has room for'),
  silent_agents: silentAgents,
  approvals: list(ApprovalAnswer, 'from the oldest'),
});
export type ApprovalsAnswer = Static<typeof ApprovalsAnswer>;

const event = <T extends string, F extends Record<string, TSchema>>(type: T, fields: F, description: string) =>
  Type.Object({ type: Type.Literal(type), ...fields }, { description });
const ofStream = { stream: text('names one `run.stream`, of this run or of one that it called'), name: text() };
const ofOperation = { at: time(), key: text(), kind: Kind, name: text() };

export const RunEventAnswer = Type.Union(
  [
    event('piece', { ...ofStream, text: text() }, 'the next text of a stream'),
    event(
      'restarted',
      ofStream,
      'the earlier pieces of this stream are void: a new try begins, or the run succeeds without it',
    ),
    event(
      'delayed',
      { at: time(), run: text('this run or one that it called'), name: text(), due_at: time(), error: RunFailure },
      'a step has failed, as at a busy provider, and is tried again at `due_at`; sent once for each new reason',
    ),
    event('asked', { at: time(), approval: text(), run: text() }, 'a run that this one called waits for an approval'),
    event('settled', { at: time(), approval: text() }, 'that approval is answered, or no longer needed'),
    event('started', { at: time() }, 'the first event of each run'),
    event('retried', { at: time() }, 'an operator lets the run go on after its end'),
    event('opened', { ...ofOperation, approval: orNull(text(), 'the id of an approval') }, 'an operation begins'),
    event('closed', { ...ofOperation, error: orNull(RunFailure) }, 'an operation is over'),
    event('ended', { at: time(), status: Type.Enum([...endStatuses]), error: orNull(RunFailure) }, 'the run has ended'),
  ],
  { title: 'RunEvent' },
);
export type RunEventAnswer = Static<typeof RunEventAnswer>;

export function runEventJson(event: RunEvent): RunEventAnswer {
  if (!('atMs' in event)) return event;
  const at = timeJson(event.atMs);
  if (event.type === 'ended') return { type: 'ended', at, status: event.status, error: failureJson(event.error) };
  if (event.type === 'delayed')
    return { type: 'delayed', at, run: event.run, name: event.name, due_at: timeJson(event.dueMs), error: event.error };
  if (event.type === 'asked') return { type: 'asked', at, approval: event.approval, run: event.run };
  if (event.type === 'settled') return { type: 'settled', at, approval: event.approval };
  if (!('key' in event)) return { type: event.type, at };
  const operation = { at, key: event.key, kind: event.kind, name: event.name };
  return event.type === 'opened'
    ? { type: 'opened', ...operation, approval: event.approval ?? null }
    : { type: 'closed', ...operation, error: failureJson(event.error) };
}
