import type { Context } from '../../kernel/interface/context.ts';
import type { Report } from '../../kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../kernel/interface/operation.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Registry } from '../../kernel/registry.ts';
import { delayAfter } from '../../lib/backoff.ts';

export type ReportEvent = Extract<Operation, { type: 'reportEvent' }>;

/** One kind of event about one agent or node, counted since it was last reported to the cluster. */
interface Repeated {
  subject: string;
  /** The latest of these events. */
  report: Report | undefined;
  firstMs: number;
  count: number;
  numbers: number[];
  /** Earliest time of the next report, by this node's clock. */
  dueMs: number;
  /** How often these events were reported; the time until the next report grows with it. */
  reports: number;
}

const backoff = { msMin: 60_000, msMax: 3_600_000 };
/** Pause between two reports of this node, of whatever kind, in ms. */
const pauseMs = 1_000;
const repeatedMax = 256;
const othersMax = 50;
export const numbersMax = 200;

const subjectOf = ({ details }: Report): string => String(details['agent'] ?? details['node'] ?? '');
const reasonOf = ({ kind, details }: Report): string => `${kind} ${String(details['reason'] ?? '')}`;

/** Formats a time of day, such as 03:12:59 UTC. */
function timeOfDay(atMs: number): string {
  const seconds = Math.floor(atMs / 1_000);
  const parts = [Math.floor(seconds / 3_600) % 24, Math.floor(seconds / 60) % 60, seconds % 60];
  return `${parts.map((part) => String(part).padStart(2, '0')).join(':')} UTC`;
}

/**
 * Reports to all nodes, through the log, what only this node saw. Each event is reported at once; while it repeats, it
 * is counted and reported at longer and longer intervals. So an agent that crashes all night costs the log some ten
 * entries. Without a leader, the reports wait.
 *
 * A lost node could not be asked for its events, and gossip would need an order, a memory and a repair of its own.
 */
export class ReportedEvents {
  readonly #modules: Registry;
  readonly #context: Context;
  readonly #ask: (operation: ReportEvent, done: (outcome: Outcome) => void) => void;
  readonly #repeatedReports = new Map<string, Repeated>();
  #isSending = false;
  #nextMs = 0;

  constructor(
    context: Context,
    ask: (operation: ReportEvent, done: (outcome: Outcome) => void) => void,
    modules: Registry,
  ) {
    this.#modules = modules;
    this.#context = context;
    this.#ask = ask;
  }

  /** Number of kinds of events that were reported lately, or are about to be. */
  get size(): number {
    return this.#repeatedReports.size;
  }

  /** Counts a local event, if its scope is `reported`. */
  add(report: Report): void {
    if (report.index > 0 || !this.#modules.isReported(report.kind)) return;
    const subject = subjectOf(report);
    let key = `${report.kind} ${subject}`;
    // Beyond the limit, events are counted by their kind alone.
    if (this.#repeatedReports.size >= repeatedMax && !this.#repeatedReports.has(key)) key = report.kind;
    const known = this.#repeatedReports.get(key);
    const repeated = known ?? { ...noneYet, subject, dueMs: this.#context.nowMs, numbers: [] };
    if (known === undefined) this.#repeatedReports.set(key, repeated);
    if (repeated.count === 0) repeated.firstMs = report.atMs;
    repeated.report = report;
    repeated.count += 1;
    if (repeated.numbers.length < numbersMax) repeated.numbers.push(report.number ?? 0);
  }

  /** `isMember`: no leader accepts commands of a node that is not a member. */
  tick(isMember: boolean): void {
    const { nowMs } = this.#context;
    if (!isMember || this.#isSending || nowMs < this.#nextMs) return;
    for (const [key, each] of this.#repeatedReports)
      if (each.count === 0 && nowMs >= each.dueMs + waitOf(each)) this.#repeatedReports.delete(key);
    const due = [...this.#repeatedReports.values()].filter(({ count, dueMs }) => count > 0 && nowMs >= dueMs);
    const first = due[0]?.report;
    if (first === undefined) return;
    // Events with the same reason, such as the crash of all agents in one process, are reported as one.
    const alike = due.filter(({ report }) => report !== undefined && reasonOf(report) === reasonOf(first));
    this.#send(first, alike);
  }

  #send(report: Report, alike: readonly Repeated[]): void {
    const { nowMs, start } = this.#context;
    const count = alike.reduce((sum, each) => sum + each.count, 0);
    const firstMs = Math.min(...alike.map((each) => each.firstMs));
    const others = alike.slice(1).map(({ subject }) => subject);
    const sentCounts = alike.map((each) => ({ each, count: each.count, numbers: each.numbers }));
    const operation: ReportEvent = {
      type: 'reportEvent',
      event: report.kind,
      text: textOf(report, others, count, firstMs),
      details: detailsOf(report, others),
      firstMs,
      lastMs: Math.max(...alike.map((each) => each.report?.atMs ?? 0)),
      count,
      start,
      numbers: alike.flatMap(({ numbers }) => numbers).slice(0, numbersMax),
    };
    for (const each of alike) Object.assign(each, { count: 0, numbers: [], dueMs: nowMs + waitOf(each) });
    this.#isSending = true;
    this.#ask(operation, (outcome) => {
      this.#isSending = false;
      this.#nextMs = this.#context.nowMs + pauseMs;
      for (const { each, count: before, numbers } of sentCounts) {
        if (outcome.ok) each.reports += 1;
        // The events are reported with later ones, after a pause.
        else {
          each.count += before;
          each.numbers = [...numbers, ...each.numbers].slice(0, numbersMax);
          each.firstMs = firstMs;
          each.dueMs = this.#context.nowMs + backoff.msMin / 4;
        }
      }
    });
  }
}

const noneYet = { report: undefined, firstMs: 0, count: 0, reports: 0 };

const waitOf = ({ reports }: Repeated): number => delayAfter(reports + 1, backoff);

function textOf({ text }: Report, others: readonly string[], count: number, firstMs: number): string {
  const more = others.length === 0 ? '' : `; the same of ${others.length} more: ${others.slice(0, 5).join(', ')}`;
  const often = count > others.length + 1 ? `; ${count} times since ${timeOfDay(firstMs)}` : '';
  const first = text.slice(0, limits.reasonLengthMax);
  return `${more + often === '' ? first : first.replace(/\.$/, '')}${more}${others.length > 5 ? ', …' : ''}${often}`;
}

function detailsOf({ details }: Report, others: readonly string[]): Record<string, unknown> {
  const more = others.length === 0 ? {} : { others: others.slice(0, othersMax) };
  const isLong = JSON.stringify(details).length > limits.eventDetailsMax;
  const { agent, node } = details;
  return { ...(isLong ? { agent, node } : details), ...more };
}
