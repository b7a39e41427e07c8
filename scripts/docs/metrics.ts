// A node declares a metric where it computes the value. So this file calls those functions with one sample of everything,
// which makes every metric and every label appear.
import { runMetrics } from '../../node/features/flows/host/node-flows.ts';
import { inboxMetrics } from '../../node/features/hub/http/statistics.ts';
import { auditMetric } from '../../node/features/observability/host.ts';
import { clusterMetrics, eventMetric } from '../../node/features/observability/http/metrics.ts';
import { probeMetric } from '../../node/features/registrants/host.ts';
import { attemptMetrics } from '../../node/features/webhook/host/sender.ts';
import { backlogMetrics } from '../../node/features/webhook/host.ts';
import { diskMetrics, HostMetrics } from '../../node/host/host-metrics.ts';
import { Histogram, type Metric } from '../../node/kernel/interface/metric.ts';
import type { CountsView } from '../../node/kernel/interface/views.ts';
import { blocks, code, codes, prose, table } from './markdown.ts';

/** A sample has only the fields that decide which metrics and labels there are. */
const sample = <T>(fields: NoInfer<{ [Name in keyof T]?: unknown }>): T => fields as T;

function ofCluster(): Metric[] {
  const counts = sample<CountsView>({
    nodes: [],
    agents: { active: 0 },
    registrants: { active: 0 },
    log: { termChanges: 0, moves: { planned: 0 } },
    sites: [{}],
    home: {},
  });
  return [...clusterMetrics(counts, true), eventMetric({ memberJoined: 0 })];
}

function ofHost(): Metric[] {
  const host = new HostMetrics();
  host.onSent('ping', 0);
  host.onReceived('ping', 0);
  host.onAnswered('task', sample({ ok: true }), 0);
  return host.all({ openRequests: 0, connections: 0, agents: { cpuMs: 0, residentBytes: 0 } });
}

const ofContainers = (): Metric[] => [
  probeMetric({ reached: 0, failed: 0, outside: 0 }),
  ...inboxMetrics([sample({ topics: [], labels: { container: '' } })], [sample({})]),
];

const ofWebhook = (): Metric[] => [
  ...backlogMetrics(undefined, 0),
  ...attemptMetrics({ accepted: 0, failed: 0 }, new Histogram()),
];

function rowOf(metric: Metric): string[] {
  const labels = metric.type === 'histogram' ? {} : (metric.values[0]?.labels ?? {});
  return [code(metric.name), metric.type, codes(Object.keys(labels)), prose(metric.help)];
}

/** Every metric with its type, labels and help text. */
export function metricsPart(): string {
  const subjects: Record<string, Metric[]> = {
    'The cluster and its log': [...ofCluster(), auditMetric(0)],
    'Requests, disk, network and processes': [...ofHost(), ...diskMetrics(undefined)],
    Flows: runMetrics([sample({ type: '' })]),
    'Registered containers and the hub': ofContainers(),
    Webhook: ofWebhook(),
  };
  return blocks(
    ...Object.entries(subjects).flatMap(([heading, metrics]) => [
      `## ${heading}`,
      table(['metric', 'type', 'labels', 'meaning'], metrics.map(rowOf)),
    ]),
  );
}
