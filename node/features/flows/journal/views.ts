import { flowLimits } from '../model/limits.ts';
import { type Answers, type ApprovalFilter, approvalIdOf, type Query, type RunFilter } from '../model/requests.ts';
import { bytesOf } from '../model/value.ts';
import {
  type ApprovalView,
  type EventPage,
  type OperationView,
  type RunDetail,
  type RunStatus,
  type RunSummary,
  runStatuses,
} from '../model/views.ts';
import { limitOf } from './budget.ts';
import type { Journal } from './journal.ts';
import { questionsOf } from './lifecycle.ts';
import { type Operation, peerOf, type Run } from './run.ts';

const blobsListedMax = 10_000;
const answeredLine = /^\d+ \{"t":"answered"/;
const blobInLine = /(?<!\\)"blob":"([^"]+)"/g;

/** The first items, as many as fit into an answer. */
function pageOf<T>(items: Iterable<T>, limit: number): T[] {
  const page: T[] = [];
  let bytes = 0;
  for (const item of items) {
    bytes += bytesOf(item);
    if (page.length >= limit || (page.length > 0 && bytes > flowLimits.pageBytesMax)) break;
    page.push(item);
  }
  return page;
}

const isOlder = (a: { startedMs: number; id: string }, b: typeof a): boolean =>
  a.startedMs < b.startedMs || (a.startedMs === b.startedMs && a.id < b.id);

/** Answers the queries about a journal. */
export class Views {
  readonly #journal: Journal;
  readonly #activityOf: (run: Run) => 'running' | 'waiting' | undefined;

  /** `activityOf`: what the run does in its executor, if it is in one. */
  constructor(journal: Journal, activityOf: (run: Run) => 'running' | 'waiting' | undefined) {
    this.#journal = journal;
    this.#activityOf = activityOf;
  }

  answer(query: Query): Answers[Query['kind']] {
    if (query.kind === 'runs') return this.#runs(query.filter, Math.min(query.limit, flowLimits.listedMax));
    if (query.kind === 'approvals')
      return pageOf(this.#approvals(query.filter ?? {}), Math.min(query.limit, flowLimits.listedMax));
    if (query.kind === 'counts') return this.#counts();
    if (query.kind === 'unfinished') return this.#unfinished();
    if (query.kind === 'blobs') return this.#blobs(query.after ?? '');
    const run = this.#journal.runs.get(query.run);
    if (run === undefined) return null;
    if (query.kind === 'events') return this.#events(run, query.after);
    return query.kind === 'run' ? this.detail(run) : this.summary(run);
  }

  summary(run: Run): RunSummary {
    const { id, flow, atMs: startedMs, by, parent, labels } = run.start;
    const { end, agent, usage } = run;
    const current = end ? undefined : run.operations.values().find(({ closed }) => closed === undefined);
    const [asked] = end ? [] : questionsOf(run);
    return {
      id,
      flow,
      type: this.#journal.type,
      agent,
      status: this.#statusOf(run),
      startedMs,
      usage,
      operations: run.operations.size,
      ...(run.retries > 0 && { retries: run.retries, haltedMs: run.haltedMs }),
      ...(end && { endedMs: end.atMs }),
      ...(end?.error && { error: end.error }),
      ...(run.cancellation && { cancelReason: run.cancellation.reason }),
      ...(by !== undefined && { startedBy: by }),
      ...(parent && { parent: { agent: parent.agent, run: parent.run } }),
      ...(current && { current: { kind: current.kind, name: current.name } }),
      ...(asked && { asked }),
      ...(labels && { labels }),
    };
  }

  detail(run: Run): RunDetail {
    const { input, traceparent } = run.start;
    const budget = limitOf(run);
    const result = run.end?.value ?? run.end?.result;
    const latest = [...run.operations.values()].reverse().values();
    return {
      ...this.summary(run),
      input,
      position: run.events.length,
      steps: pageOf(
        latest.map((operation) => operationView(run, operation)),
        flowLimits.listedMax,
      ).reverse(),
      ...(result !== undefined && { result }),
      ...(budget && { budget }),
      ...(traceparent && { traceparent }),
    };
  }

  #statusOf(run: Run): RunStatus {
    if (run.end === undefined && run.cancellation !== undefined) return 'cancelling';
    return run.end?.status ?? this.#activityOf(run) ?? (run.isRunnable ? 'queued' : 'waiting');
  }

  #events(run: Run, after: number): EventPage {
    const events = pageOf(run.events.slice(after, after + flowLimits.listedMax), flowLimits.listedMax);
    return { events, isOver: run.end !== undefined && after + events.length >= run.events.length };
  }

  #runs({ flow, statuses, isRoot, label, before }: RunFilter, limit: number): RunSummary[] {
    const keyOf = ({ start }: Run) => ({ startedMs: start.atMs, id: start.id });
    const passes = (run: Run): boolean =>
      (flow === undefined || run.start.flow === flow) &&
      (!isRoot || run.start.parent === undefined) &&
      (label === undefined || run.start.labels?.[label[0]] === label[1]) &&
      (before === undefined || isOlder(keyOf(run), before)) &&
      (statuses === undefined || statuses.includes(this.#statusOf(run)));
    const runs = [...this.#journal.runs.values()].filter(passes);
    runs.sort((a, b) => b.start.atMs - a.start.atMs || (a.id < b.id ? 1 : -1));
    return pageOf(
      runs.values().map((run) => this.summary(run)),
      limit,
    );
  }

  *#approvals(filter: ApprovalFilter): Iterable<ApprovalView> {
    const { agent, type, approvals } = this.#journal;
    for (const [code, { run, operation }] of approvals) {
      const { name: question, atMs: askedMs, dueMs, approval, closed } = operation;
      if (closed !== undefined || run.end !== undefined) continue;
      if ((filter.flow ?? run.start.flow) !== run.start.flow || (filter.run ?? run.id) !== run.id) continue;
      const about = { id: approvalIdOf(agent, code), flow: run.start.flow, type, run: run.id };
      yield { ...about, question, details: approval?.details ?? '', askedMs, ...(dueMs !== undefined && { dueMs }) };
    }
  }

  #counts(): Answers['counts'] {
    const counts = Object.fromEntries([...runStatuses, 'approvals'].map((key) => [key, 0])) as Answers['counts'];
    for (const run of this.#journal.runs.values()) counts[this.#statusOf(run)] += 1;
    for (const { run, operation } of this.#journal.approvals.values()) {
      if (run.end === undefined && operation.closed === undefined) counts.approvals += 1;
    }
    return counts;
  }

  /** A run that has ended may still owe its result to its caller, in a link that waits for its next attempt. */
  #unfinished(): Answers['unfinished'] {
    const runs = [...this.#journal.runs.values()];
    const links = runs.flatMap((run) => [...run.links.values()]);
    return {
      runs: runs.filter(({ end }) => end === undefined).length,
      approvals: this.#counts().approvals,
      messages: links.filter((link) => link.notes.length > 0 && link.inFlight === undefined && peerOf(link)).length,
    };
  }

  /** The answers of models are needed only while their step is open, and a week of embeddings would fill the store. */
  #blobs(after: string): Answers['blobs'] {
    const all = new Set<string>();
    const add = (json: string): void => {
      for (const [, blob = ''] of json.matchAll(blobInLine)) if (blob > after) all.add(blob);
    };
    for (const line of this.#journal.log.linesWith('"blob":"')) if (!answeredLine.test(line)) add(line);
    for (const run of this.#journal.runs.values()) {
      const answers = run.open().flatMap((step) => [...(step.answers?.values() ?? [])]);
      for (const answer of answers) if (typeof answer !== 'string') add(JSON.stringify(answer));
    }
    return { blobs: [...all].sort().slice(0, blobsListedMax), isLast: all.size <= blobsListedMax };
  }
}

function operationView(run: Run, operation: Operation): OperationView {
  const { key, kind, name, atMs: openedMs, dueMs, tries, usage, closed, child, approval, halts } = operation;
  const answer = approval && typeof closed?.value === 'string' && (JSON.parse(closed.value) as OperationView['answer']);
  const error = closed === undefined ? operation.lastFailure : closed.error;
  return {
    key,
    kind,
    name,
    openedMs,
    tries,
    usage,
    ...(closed ? { closedMs: closed.atMs } : dueMs !== undefined && { dueMs }),
    ...(error && { error }),
    ...(child && { child: { agent: child.agent, run: child.run, type: child.type } }),
    ...(approval && { approval: approvalIdOf(run.agent, approval.code) }),
    ...(answer && { answer }),
    ...(halts && { halts }),
  };
}
