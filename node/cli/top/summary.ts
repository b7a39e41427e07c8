import { colors } from '../output/output.ts';
import { clipped } from '../output/terminal-text.ts';
import { clockText, durationText, rateText } from './panes.ts';
import { agentTotal, isUp, type RunsSnapshot, runsListedMax, type Snapshot } from './snapshot.ts';

/** Formats counts by state, such as `4 active, 1 inactive`. */
function countsText(counts: Record<string, number>): string {
  const present = Object.entries(counts).filter(([, count]) => count > 0);
  const inOrder = present.sort(([a], [b]) => (a < b ? -1 : 1));
  return inOrder.map(([state, count]) => `${count} ${state}`).join(', ') || 'none';
}

function headline({ at_ms: atMs, source, problem, leader }: Snapshot, width: number): string {
  const time = `${clockText(atMs)} UTC`;
  if (problem !== null) return colors.red(clipped(`Not updated since ${time}, still trying: ${problem}`, width));
  if (leader === null) return colors.red(clipped(`${time}  No leader: ${source.name} hears no majority`, width));
  const term = leader.term === null ? '' : ` in term ${leader.term}`;
  return clipped(`${time}  ${leader.name} leads${term}  (asking ${source.name})`, width);
}

function trafficText({ traffic, nodes }: Snapshot): string {
  if (traffic === null) return 'not measured';
  const { answered_per_s: answered, failed_per_s: failed, p50_ms: median, p99_ms: tail } = traffic;
  const latency = median === null || tail === null ? '' : `  p50 ${durationText(median)}  p99 ${durationText(tail)}`;
  const up = nodes.filter(isUp).length;
  const part = traffic.nodes < up ? `  (at ${traffic.nodes} of ${up} nodes)` : '';
  return `${rateText(answered)}/s ok, ${rateText(failed)}/s failed${latency}${part}`;
}

function runsText({ runs, approvals, more_approvals: more, silent_agents: silent }: RunsSnapshot): string {
  const unfinished = runs.filter(({ ended_at: ended }) => ended === null).length;
  const count = `${unfinished}${unfinished >= runsListedMax ? '+' : ''} unfinished`;
  const missing = silent.length === 0 ? '' : `; no answer from ${silent.join(', ')}`;
  return `Runs (f):  ${count}, ${approvals.length}${more ? '+' : ''} waiting for a person${missing}`;
}

/** Formats the lines above the panes. */
export function summaryLines(snapshot: Snapshot, width: number): string[] {
  const { nodes, agent_counts: agents, tasks, traffic, flows } = snapshot;
  if (snapshot.problem !== null)
    return [headline(snapshot, width), colors.yellow(clipped('Nodes, agents and tasks: unknown', width))];
  const states: Record<string, number> = {};
  for (const { status } of nodes) states[status] = (states[status] ?? 0) + 1;
  const age = snapshot.leader === null ? ' (as last decided)' : '';
  const isWell = (states['active'] ?? 0) === nodes.length && (agents['active'] ?? 0) === agentTotal(snapshot);
  const line = (text: string, isFine: boolean): string => (isFine ? String : colors.yellow)(clipped(text, width));
  return [
    headline(snapshot, width),
    line(`Nodes: ${countsText(states)}   Agents: ${countsText(agents)}${age}`, isWell),
    line(`Tasks in:  ${trafficText(snapshot)}`, !traffic?.failed_per_s),
    line(`Tasks run: ${rateText(tasks.run_per_s)}/s, ${tasks.waiting} waiting`, true),
    ...(flows ? [line(runsText(flows), flows.approvals.length + flows.silent_agents.length === 0)] : []),
  ];
}
