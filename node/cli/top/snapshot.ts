import type { RunChartAnswer } from '../../features/flows/http/run-chart.ts';
import type { ApprovalAnswer, RunAnswer } from '../../features/flows/http/run-json.ts';
import type { reportJson } from '../../http/json/report-json.ts';
import type { FullAgent, nodeJson } from '../../http/json/views.ts';
import type { Traffic } from './traffic.ts';

export type NodeJson = ReturnType<typeof nodeJson>;
/** `traffic`: the tasks that entered the cluster at this node. `stale`: no node answers, so the row may be untrue. */
export type NodeRow = NodeJson & { traffic: Traffic | null; stale?: true };
export type AgentJson = Omit<FullAgent, 'decision'>;
/** Whether the agent's host is up, and how many of its holders are. Without a leader, its `status` shows neither. */
export type AgentRow = AgentJson & { host_up: boolean; holders_up: number };
export type EventRow = ReturnType<typeof reportJson>;

/** Number of approvals that are read, and of unfinished and of newest runs. */
export const runsListedMax = 100;

export interface RunsSnapshot {
  /** Without those that other runs called: the unfinished ones, then the newest. */
  runs: RunAnswer[];
  /** From the oldest, without their details. */
  approvals: ApprovalAnswer[];
  more_approvals: boolean;
  silent_agents: readonly string[];
  /** Of the row that had the cursor at the last reading. */
  chart?: RunChartAnswer;
  approval?: ApprovalAnswer | undefined;
}

/** All that `top` knows of the cluster; `--json` prints it, with the rows filtered and sorted. */
export interface Snapshot {
  /** When a node last answered, ms since 1970. */
  at_ms: number;
  /** The node that answered. */
  source: { name: string; address: string; ready: boolean };
  /** Why the last attempt to read the cluster failed. */
  problem: string | null;
  leader: { name: string; term: number | null } | null;
  /** Number of agents by state, also of those that `agents` lacks. */
  agent_counts: Record<string, number>;
  /** Tasks that the agents run a second, also messages and timers, and tasks that wait: both from the load reports. */
  tasks: { run_per_s: number; waiting: number };
  /** The tasks of clients at the nodes whose metrics were read, and the number of those nodes. */
  traffic: (Traffic & { nodes: number }) | null;
  nodes: NodeRow[];
  agents: AgentRow[];
  /** Whether `agents` has all agents of the cluster. */
  agents_complete: boolean;
  /** In order of arrival. */
  events: EventRow[];
  /** Only in a cluster that has flows. */
  flows?: RunsSnapshot | undefined;
}

export const isUp = ({ status }: NodeJson): boolean => status === 'active' || status === 'draining';

export const agentTotal = ({ agent_counts: counts }: Snapshot): number =>
  Object.values(counts).reduce((sum, count) => sum + count, 0);

/** What remains true of a reading once no node answers: names and places, but no status or load. */
export const staleSnapshot = (last: Snapshot): Snapshot => ({
  ...last,
  agent_counts: { unknown: agentTotal(last) },
  traffic: null,
  nodes: last.nodes.map((node) => ({ ...node, load: null, traffic: null, stale: true })),
  agents: last.agents.map((agent) => ({ ...agent, status: 'unknown' })),
});
