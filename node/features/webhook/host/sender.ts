import { createHmac } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Report } from '../../../kernel/interface/effect.ts';
import { counter, Histogram, histogram, labelled, type Metric } from '../../../kernel/interface/metric.ts';
import type { OperationOf, Outcome, Results } from '../../../kernel/interface/operation.ts';
import { delayAfter } from '../../../lib/backoff.ts';
import { modules } from '../../../modules.ts';
import type { OutgoingHttp } from '../../../outgoing/outgoing-http.ts';
import { type WebhookProgress, webhookLimits } from '../backlog.ts';

export interface Receiver {
  url: string;
  /** Each key signs every request, so that a receiver can change its secret without a gap. */
  keys: readonly Uint8Array[];
}

export const answerWithinMs = 15_000;

/** An event in the JSON format of CloudEvents 1.0. Its id is the same from every node and in every attempt. */
export function cloudEventOf(cluster: string, { index, atMs, kind, details }: Report, data: unknown) {
  const subject = details['agent'] ?? details['name'];
  return {
    specversion: '1.0',
    id: String(index),
    source: `/conclave/${cluster}`,
    type: `conclave.${kind}`,
    time: new Date(atMs).toISOString(),
    ...(typeof subject === 'string' && subject !== '' && { subject }),
    level: modules.levelOf(kind),
    datacontenttype: 'application/json',
    data,
  };
}

/** The headers of Standard Webhooks 1.0. Dots divide the parts of the signed text, so the id must have none. */
function signed(keys: Receiver['keys'], name: string, body: string): Record<string, string> {
  const id = name.replaceAll(/[^\w-]/g, '_');
  const timestamp = String(Math.floor(Date.now() / 1_000));
  const signatures = keys.map((key) => createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64'));
  return {
    'webhook-id': id,
    'webhook-timestamp': timestamp,
    'webhook-signature': signatures.map((signature) => `v1,${signature}`).join(' '),
  };
}

/** Sends an event once. Resolves with the reason if the receiver did not accept it, and never rejects. */
export async function deliver(
  outgoing: OutgoingHttp,
  { url, keys }: Receiver,
  event: ReturnType<typeof cloudEventOf>,
  withinMs = answerWithinMs,
): Promise<string | undefined> {
  const body = JSON.stringify(event);
  const headers = {
    'content-type': 'application/cloudevents+json; charset=utf-8',
    'user-agent': 'conclave',
    ...signed(keys, `${event.source.slice(1)}/${event.id}`, body),
  };
  const signal = AbortSignal.timeout(withinMs);
  try {
    const status = statusOf(await outgoing.send({ url, headers, body, signal }));
    if (status >= 200 && status < 300) return undefined;
    // A redirect would send the events to a place that the operator did not choose.
    const isRedirect = status >= 300 && status < 400;
    return `the receiver answered with status ${status}${isRedirect ? ', and redirects are not followed' : ''}`;
  } catch (error) {
    if (signal.aborted) return `the receiver did not answer within ${withinMs} ms`;
    // The error's own message may repeat the URL, whose path can be a secret.
    const { code, name } = error as NodeJS.ErrnoException;
    return `the receiver cannot be reached (${code ?? name})`;
  }
}

/** Returns the status of an answer, and discards its body. */
function statusOf(answer: IncomingMessage): number {
  answer.on('error', () => {}).resume();
  // The connection is used again only if the body came with the status: another body may never end.
  setImmediate(() => answer.complete || answer.destroy());
  return answer.statusCode ?? 0;
}

export interface WebhookSenderInit {
  isLeader(): boolean;
  ask(operation: OperationOf<'webhookNext'>): Promise<Outcome>;
  /** Sends an event once; resolves with the reason if that failed. */
  deliver(cluster: string, event: Report): Promise<string | undefined>;
  /** Several attempts in a row have failed. Called once until an attempt succeeds. */
  onFailing(reason: string): void;
  /** Wall clock, ms since 1970. */
  nowMs(): number;
  pause(ms: number): Promise<void>;
}

const pauses = { msMin: 1_000, msMax: 300_000 };
/** A receiver that restarts is no news. */
const failuresReported = 3;
/** Progress is recorded at least this often, ms, which limits what the next leader sends again. */
const recordEveryMs = 1_000;
const noProgress: WebhookProgress = { through: 0, isGivenUp: false };

/**
 * Delivers the webhook's backlog while this node leads: one event at a time, in the order of the log, each at least once.
 * The sender has no timer while the backlog is empty, and nothing else in the node waits for it.
 */
export class WebhookSender {
  readonly #init: WebhookSenderInit;
  #isRunning = false;
  /** Whether the backlog may have grown since it was last read. */
  #hasNews = false;
  /** Failed attempts in a row. */
  #failures = 0;
  readonly #attempts = { accepted: 0, failed: 0 };
  readonly #times = new Histogram();

  constructor(init: WebhookSenderInit) {
    this.#init = init;
  }

  /** To be called with every event of this node. One of them, `leaderElected`, starts the sender of a new leader. */
  onReport({ index, kind }: Report): void {
    if (index === 0 || modules.isFrequentEvent(kind) || !this.#init.isLeader()) return;
    this.#hasNews = true;
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    const { isLeader, ask, pause } = this.#init;
    this.#isRunning = true;
    let progress = noProgress;
    let pauseMs = 0;
    while (isLeader() && (this.#hasNews || progress.through > 0)) {
      this.#hasNews = false;
      const outcome = (await ask({ type: 'webhookNext', ...progress })) as Outcome<'webhookNext'>;
      if (outcome.ok) progress = noProgress;
      if (!outcome.ok || pauseMs > 0) {
        // The progress is in the log before the pause begins. The backlog is read again after it, as it may overflow.
        await pause(Math.max(pauseMs, pauses.msMin));
        pauseMs = 0;
        this.#hasNews = true;
      } else ({ progress, pauseMs } = await this.#send(outcome.result));
      if (pauseMs > 0) this.#hasNews = true;
    }
    this.#isRunning = false;
  }

  /** Sends events until one fails or progress has to be recorded. `pauseMs`: time until the next attempt. */
  async #send({ cluster, events }: Results['webhookNext']): Promise<{ progress: WebhookProgress; pauseMs: number }> {
    const { isLeader, nowMs } = this.#init;
    const untilMs = nowMs() + recordEveryMs;
    let progress = noProgress;
    for (const event of events) {
      if (!isLeader()) break;
      if (!(await this.#attempt(cluster, event))) {
        const isGivenUp = nowMs() - event.atMs >= webhookLimits.retryForMs;
        if (isGivenUp) return { progress: { through: event.index, isGivenUp }, pauseMs: pauses.msMin };
        return { progress, pauseMs: delayAfter(this.#failures, pauses) };
      }
      progress = { through: event.index, isGivenUp: false };
      if (nowMs() >= untilMs) break;
    }
    return { progress, pauseMs: 0 };
  }

  async #attempt(cluster: string, event: Report): Promise<boolean> {
    const begunMs = performance.now();
    const failure = await this.#init.deliver(cluster, event);
    this.#times.observe(performance.now() - begunMs);
    this.#attempts[failure === undefined ? 'accepted' : 'failed'] += 1;
    this.#failures = failure === undefined ? 0 : this.#failures + 1;
    if (failure !== undefined && this.#failures === failuresReported) this.#init.onFailing(failure);
    return failure === undefined;
  }

  metrics(): Metric[] {
    return attemptMetrics(this.#attempts, this.#times);
  }
}

/** The number of requests to the receiver by their outcomes, and their times. */
export const attemptMetrics = (
  attempts: Readonly<Record<'accepted' | 'failed', number>>,
  times: Histogram,
): Metric[] => [
  counter(
    'conclave_webhook_attempts_total',
    'Requests of this node to the receiver of the webhook',
    labelled('outcome', attempts),
  ),
  histogram(
    'conclave_webhook_attempt_duration_seconds',
    'Time of a request to the receiver of the webhook',
    times.value(),
  ),
];
