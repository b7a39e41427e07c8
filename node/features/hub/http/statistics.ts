import { setTimeout as delay } from 'node:timers/promises';
import { type Api, perform } from '../../../http/routes/route.ts';
import { counter, type Metric, type MetricValue } from '../../../kernel/interface/metric.ts';
import { type Counts, containerOf, countNames } from '../protocol.ts';
import { queryInbox } from './messages.ts';
import type { BreakerView } from './state.ts';

const answerMsMax = 3_000;
/** A scrape has to show a disk that hangs, so it does not wait long for an inbox. */
const scrapeMsMax = 1_000;
const askedAtOnceMax = 32;

/** Asks a few at a time. Undefined for each that fails. */
export async function askEach<T, R>(all: readonly T[], ask: (one: T) => Promise<R>): Promise<(R | undefined)[]> {
  const answers: (R | undefined)[] = [];
  const queue = all.entries();
  const work = async (): Promise<void> => {
    for (const [at, one] of queue) answers[at] = await ask(one).catch(() => undefined);
  };
  await Promise.all(Array.from({ length: askedAtOnceMax }, work));
  return answers;
}

async function readCounts(api: Api, agent: string, ttlMs: number): Promise<Counts & { waiting: number }> {
  const { counts, waiting } = await queryInbox(api, agent, { kind: 'summary' }, ttlMs);
  return { ...counts, waiting };
}

/** The sums of what all inboxes have counted. The counts are among their rows, so they outlast restarts. */
export async function messageStatistics(api: Api) {
  const { inboxes } = await perform(api, { type: 'inboxes', consistency: 'leader' }).catch(() =>
    perform(api, { type: 'inboxes' }),
  );
  const counts = await askEach(inboxes, ({ agent }) => readCounts(api, agent, answerMsMax));
  const sums = { sent: 0, routed: 0, received: 0, failed: 0, expired: 0, waiting: 0 };
  for (const one of counts) for (const name of [...countNames, 'waiting'] as const) sums[name] += one?.[name] ?? 0;
  const subscribed = inboxes.filter(({ topics }) => topics.length > 0);
  return {
    ...sums,
    inboxes: inboxes.length,
    subscriptions: Object.fromEntries(
      subscribed.map(({ agent, topics }) => [containerOf(agent) ?? agent, [...topics]]),
    ),
    silent: inboxes.filter((_, at) => counts[at] === undefined).map(({ agent }) => agent),
  };
}

const gauges = (name: string, help: string, values: MetricValue[]): Metric => ({ name, help, type: 'gauge', values });

/** The metrics of the inboxes that this node hosts, and of its breakers. Their sums over all nodes are the cluster's. */
export async function hubMetrics(api: Api): Promise<Metric[]> {
  const inboxes = (await perform(api, { type: 'inboxes' })).inboxes.filter(({ isHere }) => isHere);
  const reading = askEach(inboxes, ({ agent }) => readCounts(api, agent, scrapeMsMax));
  const counts = inboxes.length === 0 ? [] : await Promise.race([reading, delay(scrapeMsMax, [], { ref: false })]);
  const read = inboxes.flatMap(({ agent, topics }, at) => {
    const one = counts[at];
    return one === undefined ? [] : [{ ...one, topics, labels: { container: containerOf(agent) ?? '' } }];
  });
  return inboxMetrics(read, api.hub.breakers.views());
}

type ReadInbox = Counts & { waiting: number; topics: readonly string[]; labels: { container: string } };

/** The metrics of inboxes that have been read, and of circuit breakers. */
export function inboxMetrics(read: readonly ReadInbox[], breakers: readonly BreakerView[]): Metric[] {
  return [
    counter(
      'conclave_hub_messages_total',
      'Messages that the inboxes on this node have counted, by container and stage',
      read.flatMap((one) => countNames.map((stage) => ({ value: one[stage], labels: { ...one.labels, stage } }))),
    ),
    gauges(
      'conclave_hub_waiting_messages',
      'Messages that wait in the inboxes on this node, by container',
      read.map(({ waiting, labels }) => ({ value: waiting, labels })),
    ),
    gauges(
      'conclave_hub_subscriptions',
      'Topics of the inboxes on this node, by container',
      read.map(({ topics, labels }) => ({ value: topics.length, labels })),
    ),
    counter(
      'conclave_hub_proxied_total',
      'Requests to the proxy of this node, by target and outcome',
      breakers.flatMap((one) =>
        (['answered', 'failed', 'refused'] as const).map((outcome) => ({
          value: one[outcome],
          labels: { target: one.target, outcome },
        })),
      ),
    ),
    gauges(
      'conclave_hub_breaker_open',
      'Whether the circuit breaker of this node refuses requests, by target',
      breakers.map(({ target, state }) => ({ value: Number(state !== 'closed'), labels: { target } })),
    ),
  ];
}
