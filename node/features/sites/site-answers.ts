import { agentErrors } from '../../agents/model/errors.ts';
import { beginnings } from '../../agents/model/inspection.ts';
import { rowKeyOf } from '../../agents/model/store-rows.ts';
import { readMailPage } from '../../agents/tasks/mail-view.ts';
import { isIndex } from '../../kernel/interface/checks.ts';
import type { OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import { type ErrorCode, errors, refusal } from '../../kernel/model/errors.ts';
import { type Fields, isObject } from '../../lib/json.ts';
import { fromBytes } from '../../lib/text.ts';
import { sitesErrors } from './codes.ts';

/** The operations on an agent that cross the line. */
export type CrossingType =
  'task' | 'taskCancel' | 'tasks' | 'unfinishedWork' | 'state' | 'rows' | 'history' | 'output' | 'mailbox';
export type CrossingOperation = OperationOf<CrossingType>;

/** Returns what is to be kept of a value from a site. Throws if the value has another form. */
type Reader = (value: unknown) => unknown;

const only =
  (isRight: (value: unknown) => boolean): Reader =>
  (value) => {
    if (!isRight(value)) throw new TypeError('another form');
    return value;
  };
const optional =
  (read: Reader): Reader =>
  (value) =>
    value === undefined ? undefined : read(value);
const listOf =
  (read: Reader): Reader =>
  (value) =>
    (only(Array.isArray)(value) as unknown[]).map(read);
/** Fields that are not named are dropped: a later release may send them. */
const fields =
  (readers: Record<string, Reader>): Reader =>
  (value) => {
    const given = only(isObject)(value) as Fields;
    const kept = Object.entries(readers).map(([name, read]) => [name, read(given[name])]);
    return Object.fromEntries(kept.filter(([, part]) => part !== undefined));
  };

const text = only((value) => typeof value === 'string');
const whole = only(isIndex);
const amount = only((value) => Number.isFinite(value) && Math.abs(Number(value)) < 1e15);
const bytes = only((value) => value instanceof Uint8Array);
const oneOf = (values: readonly unknown[]): Reader => only((value) => values.includes(value));
/** The API puts a result into its answer as it is. */
const json = only((value) => JSON.parse(fromBytes(bytes(value) as Uint8Array)) !== undefined);
const page = only((value) => isObject(readMailPage(bytes(value) as Uint8Array)));

const provisional = { provisional: optional(oneOf([true])), branch: optional(text) };
const fromHost = { hostName: text, branch: optional(text) };
const begins = oneOf(beginnings);
const pastStep = { epoch: whole, sequence: whole, task: text, atMs: amount, bytes: whole, state: optional(bytes) };
const flag = oneOf([true, false]);
const row = { key: only((key) => rowKeyOf(key) !== ''), isBytes: flag, size: whole, bytes: optional(bytes) };

const results: Record<CrossingType, Reader> = {
  task: fields({ value: json, ...provisional }),
  taskCancel: fields({ was: oneOf(['waiting', 'running', 'setAside', 'cancelled']), ...provisional }),
  tasks: fields({
    running: optional(fields({ task: text, forMs: amount })),
    waiting: whole,
    first: listOf(fields({ task: text, priority: whole, key: text })),
    setAside: listOf(fields({ task: text, tries: whole, reason: text, bytes: whole, to: optional(text) })),
    setAsideCount: whole,
    meanTaskMs: amount,
    silent: optional(whole),
  }),
  unfinishedWork: fields({ runs: whole, approvals: whole, tasks: whole, messages: whole, forks: whole }),
  state: fields({ epoch: whole, sequence: whole, state: bytes, ...provisional }),
  rows: fields({ ...fromHost, sequence: whole, storedBytes: amount, rows: listOf(fields(row)), hasMore: flag }),
  history: fields({ ...fromHost, begins, steps: listOf(fields(pastStep)) }),
  output: fields({ ...fromHost, begins, lines: listOf(fields({ atMs: amount, text })) }),
  mailbox: fields({ ...fromHost, page }),
};

/** Errors of a site that mean the same at home. */
const passed: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'taskFailed',
  'taskCancelled',
  'taskSetAside',
  'taskUnknown',
  'taskOver',
  'resultDropped',
  'idExpired',
  'outcomeUnknown',
  'idReused',
  'backlogFull',
  'bodyMalformed',
  'commandInvalid',
  'answerTooLarge',
  'stateTooLargeToTell',
]);

/**
 * The outcome of an operation, from what a site has answered. `mayHaveHappened`: an earlier attempt may have taken
 * effect. Other errors lead to another attempt, also `agentUnknown`: the agent may have moved, which only home's log
 * can tell.
 */
export function outcomeFromSite(
  operation: CrossingOperation,
  site: string,
  outcome: Outcome<'siteCall'>,
  mayHaveHappened: boolean,
): Outcome {
  const { type, agent } = operation;
  if (!outcome.ok) {
    const { code, details } = outcome.error;
    if (code === 'siteRefuses')
      return refusal(sitesErrors.siteRefuses({ site, reason: String(details.reason), mayHaveHappened }));
    if (code === 'agentPending' && !mayHaveHappened)
      return refusal(agentErrors.agentPending({ agent, reason: `no node of the site ${site} can take it` }));
    if (code === 'agentPaused' && !mayHaveHappened)
      return refusal(
        agentErrors.agentPaused({ agent, reason: `it is paused at the site ${site}, whose owner can resume it` }),
      );
    return passed.has(code) ? outcome : refusal(errors.agentNotReady({ agent }));
  }
  try {
    const named = { agent, ...('task' in operation && { task: operation.task }) };
    return { ok: true, result: { ...named, ...(results[type](outcome.result.value) as object) } } as Outcome;
  } catch {
    return refusal(sitesErrors.siteAnswerInvalid({ site }));
  }
}
