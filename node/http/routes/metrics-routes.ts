import { hubMetrics } from '../../features/hub/http/statistics.ts';
import { clusterMetrics, expositionOf, expositionType } from '../../features/observability/http/metrics.ts';
import type { Metric } from '../../kernel/interface/metric.ts';
import { perform, type Route } from './route.ts';

/** The route that Prometheus scrapes. */
export const metricsRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: '/metrics',
    rights: ['metrics'],
    summary: "Returns the node's metrics for Prometheus",
    answerType: 'text/plain',
    async handle(api, _request, reply) {
      const events: Metric = {
        name: 'conclave_events_total',
        help: 'Events since the start of this node, by code',
        type: 'counter',
        values: [...api.reports.counts()].map(([code, value]) => ({ value, labels: { code } })),
      };
      const counts = await perform(api, { type: 'counts' });
      reply.type(expositionType);
      return expositionOf([
        ...clusterMetrics(counts, api.ready().ready),
        events,
        ...api.metrics(),
        ...(await hubMetrics(api)),
      ]);
    },
  },
];
