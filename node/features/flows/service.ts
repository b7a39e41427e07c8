import { errorFromBody } from '../../agents/model/errors.ts';
import { commandTaskId, newWorkTaskId } from '../../agents/model/task.ts';
import { isId } from '../../kernel/interface/checks.ts';
import type { Operation, OperationOf, OperationType, Outcome, Results } from '../../kernel/interface/operation.ts';
import { ConclaveError, errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import { cutText, fromBytes, toBytes } from '../../lib/text.ts';
import { refusesNewId, withoutTime } from '../../lib/timed-id.ts';
import {
  Directory,
  type FlowAgentEntry,
  type FlowType,
  type FoundFlow,
  findFlow,
  mayBeOlder,
  newestOf,
  rankedFor,
  takesRuns,
} from './model/directory.ts';
import { flowErrors } from './model/errors.ts';
import { whatIsWrongWithLabels } from './model/labels.ts';
import { flowLimits } from './model/limits.ts';
import {
  type Answers,
  type ApprovalFilter,
  type Command,
  type CommandResult,
  cancelledBy,
  encodeCommand,
  orderOf,
  type Query,
  type RunFilter,
  type RunPosition,
  readApprovalId,
  type ValueQuery,
  whyNotDeletable,
} from './model/requests.ts';
import {
  bytesOf,
  isInline,
  type LargeValue,
  textOf,
  type Value,
  type ValueSource,
  valueOf,
  whyRounded,
} from './model/value.ts';
import type { ApprovalView, EventPage, RunAddress, RunDetail, RunSummary } from './model/views.ts';
import type { RunNote } from './module.ts';

/** An agent may have cut a list that has no space for the largest item, which has an inline value and some texts. */
const isFull = (list: readonly unknown[]): boolean =>
  list.length >= flowLimits.listedMax || bytesOf(list) > flowLimits.pageBytesMax - 2 * flowLimits.inlineBytesMax;

/** The first items of the agents' sorted lists. The page ends with the first list that was cut, so it skips no item. */
export function merged<T>(
  lists: T[][],
  order: (a: T, b: T) => number,
  limit: number,
): { items: T[]; hasMore: boolean } {
  const sorted = lists.flat().sort(order);
  const ends = lists.filter(isFull).map((list) => sorted.indexOf(list.at(-1) as T) + 1);
  return { items: sorted.slice(0, Math.min(limit, ...ends)), hasMore: ends.length > 0 || sorted.length > limit };
}

const detailsOf = ({ agent, type, flow, id: run }: RunSummary, by: string) => ({ agent, type, flow, run, by });
const nameOf = ({ id, flow }: RunSummary): string => `the run ${id} of ${flow}`;
/** An id may be used again after its run is removed, and a run may be cancelled again after each retry. */
const roundOf = ({ agent, id, startedMs, retries = 0 }: RunSummary): string => `${agent} ${id} ${startedMs} ${retries}`;

const answerNote = (run: RunSummary, approval: string, approved: boolean, by: string): RunNote => ({
  event: approved ? 'approvalGiven' : 'approvalRefused',
  key: `${approval} ${run.startedMs}`,
  text: `${by} ${approved ? 'approved' : 'rejected'} ${approval} for ${nameOf(run)}`,
  details: { ...detailsOf(run, by), approval },
});

const cancelNote = (run: RunSummary, by: string, kills: boolean): RunNote => ({
  event: 'runCancelled',
  key: kills ? `${roundOf(run)} killed` : roundOf(run),
  text: `${by} cancelled ${nameOf(run)}${kills ? ' without its clean-up' : ''}`,
  details: detailsOf(run, by),
});

const retryNote = (run: RunSummary, by: string): RunNote => ({
  event: 'runRetried',
  key: roundOf(run),
  text: `${by} retried ${nameOf(run)}`,
  details: detailsOf(run, by),
});

const deleteNote = (run: RunSummary, by: string): RunNote => ({
  event: 'runDeleted',
  key: roundOf(run),
  text: `${by} deleted ${nameOf(run)}`,
  details: detailsOf(run, by),
});

export interface FlowServiceInit {
  ask(operation: Operation): Promise<Outcome>;
  blobs: ValueSource['blobs'];
  /** Returns an id that is unique in the cluster. An agent keeps the result of a command for less long if it is a timed id. */
  unique(): string;
  pause(ms: number): Promise<void>;
  /** The only type that the user may see. */
  onlyType?: string | undefined;
}

export interface Changed {
  run: RunSummary;
  /** False if the request had taken effect before. */
  isNew: boolean;
}

/** `silent`: the agents that did not answer in time, so that their items are missing. */
export interface Listed<T> {
  items: T[];
  silent: string[];
}

/** `hasMore`: further items may follow the last one. */
export type Page<T> = Listed<T> & { hasMore: boolean };

type Start = Extract<Command, { kind: 'start' }>;
type StartOptions = Pick<Start, 'by' | 'labels' | 'traceparent'> & { id?: string };
export type TypeFilter = (type: FlowType) => boolean;

const ttlMs = 30_000;
/** Longer than a step may ignore its signal after a cancellation, and shorter than clients wait for an answer. */
const cleanupWaitMs = 8_000;
/** A list does not wait long for an agent that is being recovered. */
const listTtlMs = 3_000;
/** An agent searches a bounded part of its indexes at a time. After this many turns a page ends, even if it is not full. */
const searchTurnsMax = 64;
/** Queries that wait for news leave the rest of a node's capacity to other requests, such as the one that ends their run. */
export const longPollsMax = (limits.forwardsPendingMax * 3) / 4;

/**
 * What an entry node does for the users of flows: it finds the agent of a run, and asks it. The HTTP API, A2A and MCP
 * all use this. Every method rejects with a `ConclaveError`. Users' values are JSON text.
 */
export class FlowService {
  readonly #init: FlowServiceInit;
  readonly #directory: Directory;
  readonly #longPolls: { count: number };

  constructor(init: FlowServiceInit, directory = new Directory(), longPolls = { count: 0 }) {
    this.#init = init;
    this.#directory = directory;
    this.#longPolls = longPolls;
  }

  /** The service for one request, which has a trace and a user of its own. It shares the manifests that were read. */
  forRequest(ask: FlowServiceInit['ask'], onlyType: string | undefined): FlowService {
    return new FlowService({ ...this.#init, ask, onlyType }, this.#directory, this.#longPolls);
  }

  /** The deployed types, as this node knows them or, with `consistency`, as the leader does. */
  async types(consistency?: 'leader'): Promise<FlowType[]> {
    const types = await this.#ask({ type: 'nodeCodeTypes', code: 'flows', ...(consistency && { consistency }) });
    const { onlyType } = this.#init;
    return this.#directory.read(types).filter(({ type }) => type === (onlyType ?? type));
  }

  async find(name: string): Promise<FoundFlow> {
    const here = findFlow(await this.types(), name);
    // This node may not have heard of a deployment yet.
    const found = here instanceof ConclaveError ? findFlow(await this.types('leader'), name) : here;
    if (found instanceof ConclaveError) throw found;
    return found;
  }

  /** Starts a run, unless the type has one with this id. */
  async start(name: string, input: string, { id, ...options }: StartOptions): Promise<Changed> {
    const reason = whatIsWrongWithLabels(options.labels ?? {});
    if (reason !== undefined) throw errors.bodyMalformed({ reason });
    const found = await this.find(name);
    const preview = cutText(input, flowLimits.previewLengthMax);
    const start = {
      kind: 'start',
      run: id ?? this.#init.unique(),
      flow: found.flow.name,
      input: await this.#valueOf(input, found),
      ...(!isInline(input) && { preview }),
      ...options,
    } as const;
    const result = await (id === undefined ? this.#startNew(found, start) : this.#startChosen(name, found, start));
    if (!result.ok || !result.isNew) return this.#changedBy(result);
    // A new run has no content but what came with its start.
    const { labels } = options;
    return { run: { ...result.run, preview, ...(labels && { labels }) }, isNew: true };
  }

  /** A new id that the agent takes for a spent one is replaced, for the reason that `refusesNewId` gives. */
  async #startNew({ agents }: FoundFlow, start: Start): Promise<CommandResult> {
    const send = (run: string) => this.#startAt(rankedFor(run, agents).find(takesRuns)?.id, { ...start, run });
    const result = await send(start.run);
    return !result.ok && result.error.code === 'runRefuses' ? send(withoutTime(start.run)) : result;
  }

  async #startChosen(name: string, found: FoundFlow, start: Start): Promise<CommandResult> {
    const result = await this.#startOnce(found.agents, { ...start, newest: newestOf(found.agents) });
    if (result.ok || result.newest === undefined) return result;
    // This node lags. The leader's list has the agent that was missing, unless that was deleted again.
    const agents = (await this.types('leader')).find(({ type }) => type === found.type)?.agents;
    if (agents === undefined) throw flowErrors.flowUnknown({ flow: name });
    return this.#startOnce(agents, { ...start, newest: Math.max(result.newest, newestOf(agents)) });
  }

  /** An id that a user chose may have gone to an older agent, before the preferred one existed, or to a retired one. */
  async #startOnce(agents: readonly FlowAgentEntry[], start: Start): Promise<CommandResult> {
    const first = rankedFor(start.run, agents).find(takesRuns);
    const mayHaveIt = (other: FlowAgentEntry): boolean =>
      other !== first && (first === undefined || !takesRuns(other) || mayBeOlder(other, first));
    const known = await this.#firstWith(start.run, agents.filter(mayHaveIt), newestOf(agents));
    return this.#startAt(known?.agent ?? first?.id, start);
  }

  #startAt(agent: string | undefined, start: Start): Promise<CommandResult> {
    if (agent !== undefined) return this.#send(agent, start);
    const reason = 'it was not started, since all agents of the type have retired. Deploy the type again';
    throw flowErrors.runRefuses({ run: start.run, reason });
  }

  /** Finds the agent that has a run. Only a run that none of the known agents has needs the leader. */
  async locate(name: string, run: string): Promise<RunSummary & RunAddress> {
    const { type, agents, copies = [] } = await this.find(name);
    const ranked = rankedFor(run, agents);
    const found =
      isId(run) &&
      ((await this.#firstWith(run, ranked.slice(0, 1))) ??
        (await this.#firstWith(run, ranked.slice(1))) ??
        (await this.#firstWith(run, await this.#agentsBeyond(type, agents))) ??
        (await this.#firstWith(run, copies)));
    if (!found) throw flowErrors.runUnknown({ flow: name, run });
    return { ...found, run };
  }

  /** The agents of a type that the leader knows, and that this node has not heard of yet. */
  async #agentsBeyond(type: string, known: readonly FlowAgentEntry[]): Promise<FlowAgentEntry[]> {
    const agents = (await this.types('leader')).find((one) => one.type === type)?.agents ?? [];
    const ids = new Set(known.map(({ id }) => id));
    return agents.filter(({ id }) => !ids.has(id));
  }

  /** With `waitMs`, the answer waits that long for the end of the run. */
  async detail({ agent, run }: RunAddress, waitMs = 0): Promise<RunDetail> {
    const ask = async (waitMs: number): Promise<RunDetail> =>
      (await this.query(agent, { kind: 'run', run, waitMs })) ?? this.#gone(agent, run);
    return this.#longPoll(ask, waitMs, ({ endedMs }) => endedMs !== undefined);
  }

  /** The events behind a position. The answer waits up to `waitMs` for one. */
  async events({ agent, run }: RunAddress, after: number, waitMs: number): Promise<EventPage> {
    const ask = async (waitMs: number): Promise<EventPage> =>
      (await this.query(agent, { kind: 'events', run, after, waitMs })) ?? this.#gone(agent, run);
    return this.#longPoll(ask, waitMs, ({ isOver, events }) => isOver || events.length > 0);
  }

  /** A reader who finds no capacity waits here and not at the agent, and gets news late. A refusal would make clients give up. */
  async #longPoll<T>(ask: (waitMs: number) => Promise<T>, waitMs: number, isNews: (answer: T) => boolean): Promise<T> {
    if (waitMs === 0) return ask(0);
    if (this.#longPolls.count < longPollsMax) {
      this.#longPolls.count += 1;
      return ask(waitMs).finally(() => (this.#longPolls.count -= 1));
    }
    const answer = await ask(0);
    if (isNews(answer)) return answer;
    await this.#init.pause(Math.min(waitMs, flowLimits.queryWaitMsMax));
    return ask(0);
  }

  /** The runs of all types that pass, in the order of `orderOf`. `next`: the `before` of the next page, if there may be one. */
  async runs(
    filter: RunFilter,
    limit: number,
    passes?: TypeFilter,
  ): Promise<Page<RunSummary> & { next?: RunPosition }> {
    const order = orderOf(filter);
    const items: RunSummary[] = [];
    let { before } = filter;
    for (let turn = 1; ; turn++) {
      const query = {
        kind: 'runs',
        filter: { ...filter, ...(before && { before }) },
        limit: limit + 1 - items.length,
      } as const;
      const { items: answers, silent } = await this.askAll(query, passes);
      // Beyond the first place at which an agent has stopped, the page would skip that agent's runs.
      const [through] = answers.flatMap((answer) => answer.through ?? []).sort(order);
      const found = answers.flatMap(({ runs }) => runs).sort(order);
      items.push(...found.filter((run) => through === undefined || order(run, through) <= 0).slice(0, query.limit));
      const next = items.length > limit ? items[limit - 1] : through;
      if (next === undefined) return { items, silent, hasMore: false };
      if (items.length > limit || silent.length > 0 || turn >= searchTurnsMax)
        return {
          items: items.slice(0, limit),
          silent,
          hasMore: true,
          next: { startedMs: next.startedMs, id: next.id },
        };
      before = through;
    }
  }

  /** The open approvals, from the oldest. */
  async approvals(limit: number, passes?: TypeFilter, filter: ApprovalFilter = {}): Promise<Page<ApprovalView>> {
    const { items, silent } = await this.askAll({ kind: 'approvals', limit: limit + 1, filter }, passes);
    return { ...merged(items, (a, b) => a.askedMs - b.askedMs, limit), silent };
  }

  /** The type whose run asks for an approval. */
  async typeOfApproval(approval: string): Promise<FlowType> {
    const { agent } = readApprovalId(approval);
    const hasAgent = ({ agents }: FlowType): boolean => agents.some(({ id }) => id === agent);
    const type = (await this.types()).find(hasAgent) ?? (await this.types('leader')).find(hasAgent);
    if (type === undefined) throw flowErrors.approvalUnknown({ approval });
    return type;
  }

  async answer(
    approval: string,
    answer: { approved: boolean; by: string; comment?: string; request?: string },
  ): Promise<Changed> {
    await this.typeOfApproval(approval);
    const { agent } = readApprovalId(approval);
    const note = (run: RunSummary): Promise<void> => this.#note(answerNote(run, approval, answer.approved, answer.by));
    const changed = await this.#command(agent, { kind: 'answer', approval, ...answer }).catch(
      async (error: unknown) => {
        // The earlier request may have ended with `auditMissing`, which asks for this one.
        const run = error instanceof ConclaveError ? error.details['alikeIn'] : undefined;
        if (typeof run === 'string') await note(await this.detail({ agent, run }));
        throw error;
      },
    );
    await note(changed.run);
    return changed;
  }

  /** Sends an event to a run. Of several with the same `id`, the first counts. */
  async signal({ agent, run }: RunAddress, name: string, value: string, id = this.#init.unique()): Promise<Changed> {
    const type = (await this.types()).find(({ agents }) => agents.some((each) => each.id === agent));
    return this.#command(agent, { kind: 'signal', run, name, id, value: await this.#valueOf(value, type) });
  }

  /** Waits some seconds for the run's clean-up, so that most answers show the end. `kills`: the run gets no clean-up. */
  async cancel({ agent, run }: RunAddress, by: string, kills = false): Promise<Changed> {
    const changed = await this.#command(agent, { kind: 'cancel', run, by, kills });
    // Another user, or the run that called this one, may have been first.
    const isOwn = [changed.run.cancelReason, changed.run.error?.message].includes(cancelledBy(by, kills));
    if (changed.isNew || isOwn) await this.#note(cancelNote(changed.run, by, kills));
    if (changed.run.endedMs !== undefined) return changed;
    // The cancellation has taken effect, whether or not the agent answers again.
    return { ...changed, run: await this.detail({ agent, run }, cleanupWaitMs).catch(() => changed.run) };
  }

  /** Lets a run that failed or was cancelled resume after its checkpointed steps. */
  async retry({ agent, run, endedMs = 0 }: RunSummary & RunAddress, by = 'an operator'): Promise<Changed> {
    const changed = await this.#command(agent, { kind: 'retry', run, endedMs });
    await this.#note(retryNote(changed.run, by));
    return changed;
  }

  /** Deletes a finished run, and those that it called. The audit trail comes first: no repeated request would find the run. */
  async delete(run: RunSummary, by: string): Promise<Changed> {
    const reason = whyNotDeletable(run);
    if (reason !== undefined) throw flowErrors.runRefuses({ run: run.id, reason });
    await this.#ask({ type: 'noteRun', note: deleteNote(run, by) });
    const result = await this.#send(run.agent, { kind: 'delete', run: run.id, startedMs: run.startedMs });
    if (!result.ok) throw errorFromBody(result.error);
    return { run, isNew: result.isNew };
  }

  /** The JSON text of a value of that run. */
  async text({ agent, run }: RunAddress, value: Value): Promise<string> {
    const read = async ({ hash }: LargeValue): Promise<Uint8Array> => {
      const question = JSON.stringify({ kind: 'value', run, hash } satisfies ValueQuery);
      const bytes = await this.#ask({ type: 'query', agent, question, ttlMs });
      return bytes.length > 0 ? bytes : this.#gone(agent, run);
    };
    return (await textOf(value, { blobs: this.#init.blobs, read })) || 'null';
  }

  async query<Q extends Query>(agent: string, query: Q, withinMs = ttlMs): Promise<Answers[Q['kind']]> {
    const waitMs = Math.min(('waitMs' in query && query.waitMs) || 0, flowLimits.queryWaitMsMax);
    const answer = await this.#ask({ type: 'query', agent, question: JSON.stringify(query), ttlMs: withinMs + waitMs });
    return JSON.parse(fromBytes(answer)) as Answers[Q['kind']];
  }

  /** Asks every agent of the types that pass. */
  async askAll<Q extends Query>(query: Q, passes: TypeFilter = () => true): Promise<Listed<Answers[Q['kind']]>> {
    const types = (await this.types()).filter(passes);
    const copies = query.kind === 'approvals' ? [] : types.flatMap((type) => type.copies ?? []);
    const agents = [...types.flatMap((type) => type.agents), ...copies].map(({ id }) => id);
    const answers = await Promise.allSettled(agents.map((agent) => this.query(agent, query, listTtlMs)));
    return {
      items: answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : [])),
      silent: agents.filter((_, at) => answers[at]?.status === 'rejected'),
    };
  }

  /** Resolves as soon as one of the agents has the run, so that an agent which is down delays only its own runs. */
  #firstWith(run: string, agents: readonly { id: string }[], newest?: number): Promise<RunSummary | undefined> {
    return new Promise((resolve, reject) => {
      const asked = agents.map(async ({ id }) => {
        const summary = await this.query(id, { kind: 'summary', run, ...(newest !== undefined && { newest }) });
        if (summary !== null) resolve(summary);
      });
      void Promise.allSettled(asked).then((answers) => {
        const failed = answers.find((answer) => answer.status === 'rejected' && answer.reason.code !== 'agentUnknown');
        return failed?.status === 'rejected' ? reject(failed.reason) : resolve(undefined);
      });
    });
  }

  #gone(agent: string, run: string): never {
    throw flowErrors.runUnknown({ flow: agent, run });
  }

  #valueOf(text: string, receiver: FlowType | undefined): Promise<Value> {
    const { valueBytesMax } = flowLimits;
    if (text.length * 3 > valueBytesMax && toBytes(text).byteLength > valueBytesMax) {
      throw errors.bodyMalformed({ reason: `a value has at most ${valueBytesMax} bytes of JSON` });
    }
    const reason = receiver && whyRounded(receiver.manifest.code.runtime, text);
    if (reason !== undefined) throw errors.bodyMalformed({ reason });
    return valueOf(text);
  }

  async #command(agent: string, command: Command): Promise<Changed> {
    return this.#changedBy(await this.#send(agent, command));
  }

  /** Reads the content that a command's result lacks. A failed read must not hide that the command has taken effect. */
  async #changedBy(result: CommandResult): Promise<Changed> {
    if (!result.ok) throw errorFromBody(result.error);
    const { run, isNew } = result;
    const read = this.query(run.agent, { kind: 'summary', run: run.id });
    const now = await (isNew ? read.catch(() => null) : read);
    if (now?.startedMs !== run.startedMs) return { run, isNew };
    const { preview, labels, current, error } = now;
    const progress = now.endedMs === run.endedMs && {
      ...(current && { current }),
      ...(error && { error }),
    };
    return { run: { ...run, preview, ...(labels && { labels }), ...progress }, isNew };
  }

  async #send(agent: string, command: Command): Promise<CommandResult> {
    const idOf = command.kind === 'start' ? newWorkTaskId : commandTaskId;
    const task = { type: 'task', agent, payload: encodeCommand(command), ttlMs } as const;
    const send = (id: string) => this.#init.ask({ ...task, task: idOf(id) }) as Promise<Outcome<'task'>>;
    const id = this.#init.unique();
    const first = await send(id);
    const outcome = refusesNewId(first) ? await send(withoutTime(id)) : first;
    if (!outcome.ok) throw errorFromBody(outcome.error);
    return JSON.parse(fromBytes(outcome.result.value)) as CommandResult;
  }

  /**
   * Writes a change into the audit trail before the user gets an answer. A repeated request sends its note again, since
   * the first entry node may have died in between.
   */
  async #note(note: RunNote): Promise<void> {
    const { ok } = await this.#init.ask({ type: 'noteRun', note });
    if (!ok) throw flowErrors.auditMissing({ run: note.details.run });
  }

  async #ask<T extends OperationType>(operation: OperationOf<T> & { type: T }): Promise<Results[T]> {
    const outcome = (await this.#init.ask(operation)) as Outcome<T>;
    if (!outcome.ok) throw errorFromBody(outcome.error);
    return outcome.result;
  }
}
