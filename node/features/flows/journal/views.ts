import { extending, partsOf } from '../../../lib/rows/tuple.ts';
import { fromBytes } from '../../../lib/text.ts';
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
import { type Head, type OpenApproval, type Progress, progressOf, type RunClass, storedStatusOf } from './head.ts';
import type { Journal } from './journal.ts';
import { keyIn } from './layout.ts';
import type { Operation, Run } from './run.ts';
import type { ListedApproval } from './run-table.ts';
import { candidatesFor, headPasses } from './search.ts';

const blobsListedMax = 10_000;
/** One query holds the node's thread for at most this many places of the indexes, and replays at most this much. */
const searchedMax = 2_000;
const replayedBytesMax = 8 * 1024 * 1024;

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

/** The runs that are in executors. */
export interface Activities {
  executing(): Iterable<Run>;
  activityOf(run: Run): 'running' | 'waiting' | undefined;
}

const noActivities: Activities = { executing: () => [], activityOf: () => undefined };

/** Answers the queries about a journal. */
export class Views {
  readonly #journal: Journal;
  readonly #activities: Activities;

  constructor(journal: Journal, activities = noActivities) {
    this.#journal = journal;
    this.#activities = activities;
  }

  answer(query: Query): Answers[Query['kind']] {
    this.#journal.runs.index();
    if (query.kind === 'runs') return this.#runs(query.filter, Math.min(query.limit, flowLimits.listedMax));
    if (query.kind === 'approvals')
      return this.#approvals(query.filter ?? {}, Math.min(query.limit, flowLimits.listedMax));
    if (query.kind === 'counts') return this.#counts();
    if (query.kind === 'unfinished') return this.#unfinished();
    if (query.kind === 'blobs') return this.#blobs(query.after ?? '');
    const run = this.#journal.find(query.run);
    if (run === undefined) return null;
    if (query.kind === 'events') return this.#events(run, query.after);
    return query.kind === 'run' ? this.detail(run) : this.summary(run);
  }

  summary(run: Run): RunSummary {
    const { id, flow, atMs: startedMs } = run.start;
    const { agent, labels } = run;
    const { type } = this.#journal;
    return {
      id,
      flow,
      type,
      agent,
      status: this.#statusOf(run),
      startedMs,
      ...progressOf(run),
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
    const status = storedStatusOf(run);
    return (status === 'queued' && this.#activities.activityOf(run)) || status;
  }

  #events(run: Run, after: number): EventPage {
    const events = pageOf(run.events.slice(after, after + flowLimits.listedMax), flowLimits.listedMax);
    return { events, isOver: run.end !== undefined && after + events.length >= run.events.length };
  }

  #runs(filter: RunFilter, limit: number): Answers['runs'] {
    const { runs: table } = this.#journal;
    const runs: RunSummary[] = [];
    let [searched, replayedBytes, bytes] = [0, 0, 0];
    for (const { mayPass, ...through } of candidatesFor(this.#journal, filter, this.#activities.executing())) {
      const head = mayPass ? table.head(through.id) : undefined;
      if (head !== undefined && headPasses(head, filter)) {
        const run = head.progress === undefined ? table.peek(through.id, head) : undefined;
        const summary = run === undefined ? this.#summaryIn(through.id, head) : this.summary(run);
        replayedBytes += run?.bytes ?? 0;
        if (filter.statuses?.includes(summary.status) ?? true) {
          runs.push(summary);
          bytes += bytesOf(summary);
        }
      }
      const isFull = runs.length >= limit || bytes > flowLimits.pageBytesMax;
      if (isFull || ++searched >= searchedMax || replayedBytes > replayedBytesMax) return { runs, through };
    }
    return { runs };
  }

  #summaryIn(id: string, { class: [flow, , status], startedMs, progress, labels }: Head): RunSummary {
    const { type, agent } = this.#journal;
    return { id, flow, type, agent, status, startedMs, ...(progress as Progress), ...(labels && { labels }) };
  }

  #approvals({ flow, run }: ApprovalFilter, limit: number): ApprovalView[] {
    const { runs, counters } = this.#journal;
    const head = run === undefined ? undefined : runs.head(run);
    const flows = run === undefined ? [...counters.all('approvals').keys()] : head ? [head.class[0]] : [];
    const pages = flows
      .filter((name) => name === (flow ?? name))
      .map((name) => pageOf(this.#openIn(name, head), limit));
    return pageOf(
      pages.flat().sort((a, b) => a.askedMs - b.askedMs),
      limit,
    );
  }

  /** The open approvals of a flow, or of one of its runs. */
  *#openIn(flow: string, head: Head | undefined): Iterable<ApprovalView> {
    const { agent, type, rows } = this.#journal;
    const ofRun = ([, askedMs, place]: OpenApproval) => [askedMs, head?.serial ?? 0, place];
    for (const parts of head === undefined ? [[]] : (head.approvals ?? []).map(ofRun)) {
      for (const { key, value } of rows.scan(extending(keyIn('openApproval', flow, ...parts)))) {
        const [, askedMs, , , dueMs] = partsOf(key, 1) as [string, number, number, number, number];
        const { code, ...asked } = JSON.parse(fromBytes(value)) as ListedApproval;
        yield { id: approvalIdOf(agent, code), flow, type, ...asked, askedMs, ...(dueMs > 0 && { dueMs }) };
      }
    }
  }

  /** Reads no row. */
  #counts(): Answers['counts'] {
    const { counters } = this.#journal;
    const counts = Object.fromEntries(runStatuses.map((key) => [key, 0])) as Record<RunStatus, number>;
    for (const [name, count] of counters.all('runs')) counts[(JSON.parse(name) as RunClass)[2]] += count;
    for (const run of this.#activities.executing()) {
      counts[storedStatusOf(run)] -= 1;
      counts[this.#statusOf(run)] += 1;
    }
    return { ...counts, approvals: counters.sum('approvals') };
  }

  /** A run that has ended may still owe its result to its caller, in a link that waits for its next attempt. */
  #unfinished(): Answers['unfinished'] {
    const { queued, running, waiting, cancelling, approvals } = this.#counts();
    const messages = this.#journal.counters.get('agent', 'owed');
    return { runs: queued + running + waiting + cancelling, approvals, messages };
  }

  #blobs(after: string): Answers['blobs'] {
    const all = [...this.#journal.counters.all('blobs').keys()].filter((blob) => blob > after);
    return { blobs: all.sort().slice(0, blobsListedMax), isLast: all.length <= blobsListedMax };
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
