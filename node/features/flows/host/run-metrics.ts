import type { Metric } from '../../../kernel/interface/metric.ts';
import type { Answers } from '../../flows/model/requests.ts';
import { runStatuses } from '../../flows/model/views.ts';

/** The runs of the agents on one node. A scrape sends no message, and the sums over all nodes are the cluster's. */
export function runMetrics(agents: readonly (Answers['counts'] & { type: string })[]): Metric[] {
  const types = [...Map.groupBy(agents, ({ type }) => type)];
  const sum = (all: typeof agents, key: keyof Answers['counts']) => all.reduce((total, one) => total + one[key], 0);
  return [
    {
      name: 'conclave_runs',
      help: 'Runs that the agents on this node keep, by type and status',
      type: 'gauge',
      values: types.flatMap(([type, all]) =>
        runStatuses.map((status) => ({ value: sum(all, status), labels: { type, status } })),
      ),
    },
    {
      name: 'conclave_approvals_open',
      help: 'Approvals that the runs on this node wait for, by type',
      type: 'gauge',
      values: types.map(([type, all]) => ({ value: sum(all, 'approvals'), labels: { type } })),
    },
  ];
}
