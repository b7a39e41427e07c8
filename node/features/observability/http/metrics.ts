import {
  counter,
  type Distribution,
  gauge,
  histogram,
  type LogCounts,
  labelled,
  type Metric,
  type MetricValue,
} from '../../../kernel/interface/metric.ts';
import type { CountsView, NodeView } from '../../../kernel/interface/views.ts';

const byState = (name: string, help: string, counts: Readonly<Record<string, number>>): Metric => ({
  name,
  help,
  type: 'gauge',
  values: labelled('state', counts),
});

/** Every state has a count, also 0: an alert cannot compare a value that is absent. */
function countNodes(nodes: readonly NodeView[]): Record<NodeView['status'], number> {
  const counts = { registering: 0, active: 0, inactive: 0, draining: 0, left: 0 };
  for (const { status } of nodes) counts[status] += 1;
  return counts;
}

const logMetrics = ({ entries, bytes, snapshotBytes, termChanges, commitTimes, moves }: LogCounts): Metric[] => [
  counter('conclave_term_changes_total', 'Changes of the Raft term that this node saw', termChanges),
  histogram(
    'conclave_commit_duration_seconds',
    'Time from the proposal of a command until it is committed and applied, while this node leads',
    commitTimes,
  ),
  gauge('conclave_log_entries', 'Entries that the log of this node holds', entries),
  gauge('conclave_log_size_bytes', 'Size of the commands in the log of this node', bytes),
  gauge('conclave_snapshot_size_bytes', 'Size of the latest snapshot of this node; 0 before the first', snapshotBytes),
  counter(
    'conclave_agent_moves_total',
    'Agents of the cluster that got another host: planned by a migration, unplanned after the loss of the host',
    labelled('cause', moves),
  ),
];

/** Only a home or a site has these. */
function siteMetrics({ sites = [], home }: CountsView): Metric[] {
  const bySite = (name: string, help: string, valueOf: (site: (typeof sites)[number]) => number): Metric => ({
    name,
    help,
    type: 'gauge',
    values: sites.map((site) => ({ value: valueOf(site), labels: { remote_site: site.name } })),
  });
  const ofSites = [
    bySite('conclave_site_connected', 'Whether a remote site has a link', ({ isConnected }) => Number(isConnected)),
    bySite('conclave_site_intents_pending', 'Intents that wait for a remote site', ({ pending }) => pending),
    bySite('conclave_site_agents', 'Agents of this cluster at a remote site, as last reported', ({ agents }) => agents),
  ];
  const ofHome = gauge(
    'conclave_home_connected',
    'Whether this site has a link to its home',
    home?.state === 'connected',
  );
  return [...(sites.length > 0 ? ofSites : []), ...(home === undefined ? [] : [ofHome])];
}

/** Without a schedule these have no value, so that no alert fires. */
const backupMetrics = (backup: CountsView['backup']): Metric[] => [
  {
    name: 'conclave_backup_age_seconds',
    help: 'Time since the last whole scheduled backup; before the first, since the schedule was set',
    type: 'gauge',
    values: backup === undefined ? [] : [{ value: backup.ageMs / 1_000 }],
  },
  {
    name: 'conclave_backup_failed',
    help: 'Whether the last scheduled backup failed',
    type: 'gauge',
    values: backup === undefined ? [] : [{ value: Number(backup.hasFailed) }],
  },
];

/** What this node knows of the cluster. */
export function clusterMetrics(counts: CountsView, isReady: boolean): Metric[] {
  const { cluster, mode, self, leader, nodes, agents, replicasMissing, index } = counts;
  const own = nodes.find(({ id }) => id === self);
  const labels = { cluster, id: self, name: own?.name ?? '', site: own?.site ?? '' };
  return [
    { name: 'conclave_node_info', help: 'This node', type: 'gauge', values: [{ value: 1, labels }] },
    gauge('conclave_ready', 'Whether this node is a member and hears a leader with a majority', isReady),
    // A learner has no election timeout, so it remembers a dead leader for ever.
    gauge(
      'conclave_leader_known',
      'Whether this node knows a leader and hears it',
      leader !== undefined && mode === 'quorum',
    ),
    gauge('conclave_is_leader', 'Whether this node leads', leader?.id === self),
    gauge('conclave_is_autonomous', 'Whether this node is cut off from the majority', mode === 'autonomous'),
    {
      name: 'conclave_term',
      help: 'Term of the known leader; each election raises it',
      type: 'gauge',
      values: leader === undefined ? [] : [{ value: leader.term }],
    },
    gauge('conclave_log_index', 'Log index up to which this node has applied the log', index),
    ...logMetrics(counts.log),
    byState('conclave_nodes', 'Nodes by state, as this node sees them', countNodes(nodes)),
    gauge('conclave_voters', 'Nodes that vote', nodes.filter(({ voter }) => voter).length),
    byState('conclave_agents', 'Agents by state', agents),
    gauge(
      'conclave_agents_waiting_for_room',
      'Agents that wait, and that a further node would take',
      counts.waitingForRoom,
    ),
    byState('conclave_registrants', 'Containers that registered or were found, by state', counts.registrants ?? {}),
    gauge('conclave_agents_here', 'Agents on this node', own?.agents ?? 0),
    gauge('conclave_tasks_waiting', 'Tasks that wait for the agents on this node', own?.load?.queueDepth ?? 0),
    gauge('conclave_replicas_missing', 'Replicas of agent states that are wanted and missing', replicasMissing),
    ...backupMetrics(counts.backup),
    ...siteMetrics(counts),
  ];
}

/** The number of this node's events, by their codes. */
export const eventMetric = (counts: Readonly<Record<string, number>>): Metric =>
  counter('conclave_events_total', 'Events since the start of this node, by code', labelled('code', counts));

/** Media type of the text format; Prometheus 3 refuses an answer without it. */
export const expositionType = 'text/plain; version=0.0.4; charset=utf-8';

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');

function labelsText(labels: Readonly<Record<string, string>>): string {
  const each = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value).replaceAll('"', '\\"')}"`);
  return each.length === 0 ? '' : `{${each.join(',')}}`;
}

const line = (name: string, { value, labels = {} }: MetricValue): string => `${name}${labelsText(labels)} ${value}`;

function histogramLines(name: string, { buckets, sum, count }: Distribution): string[] {
  return [
    ...buckets.map(([bound, value]) => line(`${name}_bucket`, { value, labels: { le: String(bound) } })),
    line(`${name}_bucket`, { value: count, labels: { le: '+Inf' } }),
    line(`${name}_sum`, { value: sum }),
    line(`${name}_count`, { value: count }),
  ];
}

/** Writes metrics in the text format 0.0.4 of Prometheus. */
export function expositionOf(metrics: readonly Metric[]): string {
  const lines = metrics.flatMap((metric) => {
    const { name, help, type } = metric;
    const values =
      metric.type === 'histogram' ? histogramLines(name, metric.value) : metric.values.map((each) => line(name, each));
    return [`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} ${type}`, ...values];
  });
  return `${lines.join('\n')}\n`;
}
