import type { windDown } from '../../agents/model/node-code.ts';
import { homeLineText, siteAgentLines } from '../../features/sites/cli/site-text.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import type { FullAgent, nodeJson } from '../../http/json/views.ts';
import { plainApiLines, roleOf, shortId } from '../output/cluster-table.ts';
import { confinementOf } from '../output/confinement-text.ts';
import { decisionLines, stuckText } from '../output/decision-lines.ts';
import { brief, bytesText, colors, plural, tableOf } from '../output/output.ts';
import { mixedText, versionText } from '../output/program-text.ts';
import { branchesTable } from './agents/forks.ts';

export type StatusJson = AnswerOf<'GET /api/v1/cluster/status'>;
export type NodeJson = ReturnType<typeof nodeJson>;
export type AgentJson = Omit<FullAgent, 'decision'>;

const megabyte = 1024 * 1024;
const colored = (status: string): string => (status === 'active' ? colors.green(status) : colors.yellow(status));

function loadOf({ load }: NodeJson): [string, string] {
  if (load === null) return ['-', '-'];
  return [`${Math.round(load.cpu * 100)} %`, `${Math.round(load.memory_bytes / megabyte)} MB`];
}

/** Says whether a node votes and why. The reason is known only if the leader answered. */
function votingOf({ voter, voter_reason: reason }: NodeJson): string {
  if (reason === null) return voter ? 'votes' : 'does not vote';
  return `${voter ? 'votes' : 'does not vote'}: ${reason}`;
}

/** Says why nodes get no new agents, one per line. The reasons are known only if the leader answered. */
function degradedText(nodes: readonly NodeJson[]): string[] {
  return nodes.flatMap(({ name, membership, health }) => {
    const sinceMs = health?.degraded_since_ms ?? null;
    if (membership !== 'alive' || health === null || sinceMs === null) return [];
    const since = new Date(sinceMs).toISOString();
    return [colors.yellow(`${name} is degraded since ${since} and gets no new agents: ${health.reason}`)];
  });
}

/** Says why nodes are down, from their last message, one per line. */
function endedText(nodes: readonly NodeJson[]): string[] {
  return nodes.flatMap(({ name, status, exit }) => {
    if (status === 'left' || !exit) return [];
    const text = `${name} ended at ${new Date(exit.at_ms).toISOString()} with code ${exit.code}: ${exit.reason}`;
    return [exit.code === 0 ? colors.yellow(text) : colors.red(text)];
  });
}

export function nodesTable(nodes: readonly NodeJson[]): string {
  const rows = nodes
    .filter(({ status }) => status !== 'left')
    .map((node) => {
      const [cpu, memory] = loadOf(node);
      const role = roleOf(node);
      return [
        node.name,
        shortId(node.id),
        role === 'leader' ? colors.green(role) : role,
        votingOf(node),
        colored(node.status),
        versionText(node.program),
        `${node.agents}/${node.agents_max}`,
        cpu,
        memory,
        node.health === null ? '-' : String(node.health.score),
        node.admin,
      ];
    });
  const head = ['node', 'id', 'role', 'why', 'status', 'version', 'agents', 'cpu', 'memory', 'health', 'admin address'];
  const optional = ['why', 'health', 'version', 'memory', 'cpu', 'admin address'];
  return [tableOf(head, rows, { optional }), ...endedText(nodes), ...degradedText(nodes)].join('\n');
}

/** Length limit for a reason in a table on a terminal; "conclave agent" prints the whole reason. */
const reasonLengthMax = 64;

function whyThere({ status, reason, migration, crash_loop: loop, stuck }: AgentJson): string {
  if (stuck !== null) return `holders are missing: ${stuck.missing.map(({ name }) => name).join(', ')}`;
  // The reason ends with the command that lets the agent run.
  if (status === 'paused') return reason.replace(/^the cluster is paused.*/, 'the cluster is paused');
  const text =
    migration === null ? reason : `${reason}; ${migration.phase} ${migration.container_name ?? migration.target_name}`;
  const why = loop === null ? text : `failed ${loop.failures} times: ${loop.reason}`;
  return brief(why, reasonLengthMax);
}

const statusOf = ({ status, stuck, sealed }: AgentJson): string =>
  stuck !== null ? 'stuck' : sealed ? 'sealed' : status;

export function agentsTable(agents: readonly AgentJson[]): string {
  if (agents.length === 0) return 'No agents yet: conclave deploy trading --count 5';
  const hasRemote = agents.some(({ remote }) => remote);
  const rows = agents.map((agent) => [
    agent.id,
    agent.type,
    colored(statusOf(agent)),
    agent.host_name ?? '-',
    ...(hasRemote ? [agent.container_name ?? '-'] : []),
    String(agent.epoch),
    agent.site ? '?' : `${agent.holders.length}/${agent.holders_wanted}`,
    canTake(agent),
    stateText(agent),
    bytesText(agent.stored_bytes),
    agent.strategy,
    whyThere(agent),
  ]);
  const place = hasRemote ? ['host', 'container'] : ['host'];
  const head = [
    'agent',
    'type',
    'status',
    ...place,
    'epoch',
    'holders',
    'can take',
    'state',
    'disk',
    'strategy',
    'why there',
  ];
  return tableOf(head, rows, { optional: ['strategy', 'epoch', 'state', 'disk', 'can take', 'type', 'holders'] });
}

/** `status` lists up to this many agents, or types of agents. */
const listedMax = 20;
/** The summary shows up to this many agents that need attention. */
const troubledMax = 10;

/** The reasons for which an agent needs attention, the most urgent one first. */
const troubles: readonly ((agent: AgentJson, nodeCount: number) => boolean)[] = [
  ({ stuck }) => stuck !== null,
  ({ crash_loop: loop }) => loop !== null,
  ({ status, migration }) => status !== 'active' && migration === null,
  ({ site, holders, holders_wanted: wanted }, nodeCount) => !site && holders.length < Math.min(wanted, nodeCount),
  (agent) => isLarge(agent),
];

/** Counts agents by type and status, the most numerous type first. */
function countsTable(agents: readonly AgentJson[]): string {
  const statuses = [...new Set(['active', ...agents.map(statusOf).sort()])];
  const rowOf = (name: string, some: readonly AgentJson[]): string[] => {
    const byStatus = Map.groupBy(some, statusOf);
    return [name, String(some.length), ...statuses.map((status) => String(byStatus.get(status)?.length ?? 0))];
  };
  const types = [...Map.groupBy(agents, ({ type }) => type)].sort(([, a], [, b]) => b.length - a.length);
  const rows = types.slice(0, listedMax).map(([type, some]) => rowOf(type, some));
  const others = types.slice(listedMax).flatMap(([, some]) => some);
  if (others.length > 0) rows.push(rowOf(plural(types.length - listedMax, 'other type'), others));
  return tableOf(['type', 'agents', ...statuses], rows);
}

/** Summarises more agents than fit on a screen. */
function agentsSummary({ agents, nodes }: StatusJson): string {
  const nodeCount = nodes.filter(({ status }) => status !== 'left').length;
  const troubled = [...new Set(troubles.flatMap((has) => agents.filter((agent) => has(agent, nodeCount))))];
  const needs = plural(troubled.length, 'agent needs', 'agents need');
  const which = troubled.length > troubledMax ? `, these ${troubledMax} most urgently` : '';
  const attention =
    troubled.length === 0
      ? ['No agent needs attention.']
      : [colors.yellow(`${needs} attention${which}:`), agentsTable(troubled.slice(0, troubledMax))];
  return [countsTable(agents), ...attention, `"conclave agents" lists all ${agents.length} agents.`].join('\n');
}

/** Share of the size limit from which on the size is highlighted; the event `stateNearLimit` uses the same share. */
const largeShare = 0.75;

const isLarge = ({ state_bytes: bytes, state_bytes_max: bytesMax }: AgentJson): boolean =>
  bytes !== null && bytesMax !== null && bytes >= largeShare * bytesMax;

/**
 * Formats the size of an agent's state, with the limit if that is near. The size is known only if the leader or the
 * agent's host answered.
 */
function stateText(agent: AgentJson): string {
  const size = bytesText(agent.state_bytes);
  return isLarge(agent) ? colors.yellow(`${size} of ${bytesText(agent.state_bytes_max)}`) : size;
}

/**
 * Formats how many failures of any kind the agent tolerates now. The number is known only if the leader or the agent's
 * host answered.
 */
function canTake({ failures }: AgentJson): string {
  if (failures === null) return '?';
  const count = Math.min(failures.disks, failures.unreachable);
  // After such a failure the agent answers again once it has other holders, and nothing is lost.
  if (count === 0 && failures.disks > 0) return colors.yellow(`${failures.disks} with a pause`);
  const text = `${count} ${count === 1 ? 'failure' : 'failures'}`;
  return count === 0 && failures.holders > 1 ? colors.yellow(text) : text;
}

/** Describes the progress of an agent's migration. */
export function migrationText(agent: string, migration: NonNullable<AgentJson['migration']>): string {
  const { phase, target, target_name: name, bytes_copied: copied, bytes } = migration;
  const to = migration.container_name ?? name ?? target;
  const task = migration.waits_for_task;
  if (task === ('model calls' satisfies typeof windDown.task))
    return `${agent} keeps running until its model calls end, then it moves to ${to}`;
  if (task !== null)
    return `${agent} keeps running until task "${task}" ends, then it moves to ${to}, which is prepared`;
  if (phase === 'switching') return `${agent} is switching to ${to}; its tasks wait until it answers there`;
  return `${agent} keeps running while ${to} is prepared${bytes === null ? '' : `: ${copied} of ${bytes} bytes are copied`}`;
}

/** Describes one agent, and says for every node why it was or was not chosen. */
export function agentText(agent: FullAgent): string {
  const lines = [agentsTable([agent]), ...siteAgentLines(agent)];
  if (agent.runtime === 'flows') lines.push('runtime flows: it keeps runs, which "conclave runs" lists');
  if (agent.migration !== null) {
    const { since_ms: sinceMs, reason } = agent.migration;
    lines.push(`${migrationText(agent.id, agent.migration)}; since ${new Date(sinceMs).toISOString()}, ${reason}`);
  } else if (agent.migration_end !== null) lines.push(`its last failed move: ${agent.migration_end.reason}`);
  if (agent.partition === 'autonomous') lines.push('autonomous: without a majority it continues as a branch');
  if (agent.branches.length > 0) lines.push(branchesTable(agent.branches));
  if (agent.crash_loop !== null) {
    const { failures, reason, since_ms: sinceMs, next_ms: nextMs } = agent.crash_loop;
    const times = `since ${new Date(sinceMs).toISOString()}, last or next try at ${new Date(nextMs).toISOString()}`;
    lines.push(`it has failed ${failures} times in a row (${times}): ${reason}`);
  }
  if (agent.failures !== null) {
    const { text, age_ms: ageMs, disks, unreachable } = agent.failures;
    const each = `${disks} lost ${disks === 1 ? 'disk' : 'disks'}, ${unreachable} out of reach`;
    lines.push(`${text} (${each}), as its host reported ${ageMs} ms ago`);
  }
  if (agent.state_bytes !== null)
    lines.push(`its state has ${bytesText(agent.state_bytes)} of at most ${bytesText(agent.state_bytes_max)}`);
  if (agent.stuck !== null) lines.push(stuckText(agent.id, agent.stuck));
  if (agent.loss !== null) {
    const { epoch, sequence } = agent.loss;
    lines.push(
      `an operator accepted the loss of most of its holders; it continued from step ${sequence} of epoch ${epoch}`,
    );
    if (agent.waits !== null) lines.push(agent.waits.text);
  }
  if (agent.capabilities.length > 0) lines.push(`needs ${agent.capabilities.join(', ')}`);
  if (agent.decision?.ordered) lines.push('an operator chose the node; the strategy rated the nodes:');
  if (agent.decision !== null) lines.push(...decisionLines(agent.decision));
  return lines.join('\n');
}

/** Describes the side of a partition without a majority, as far as the node that answered knows. */
function sideText(side: NonNullable<StatusJson['autonomy']>, nodes: readonly NodeJson[]): string {
  const nameOf = (id: string): string => nodes.find((node) => node.id === id)?.name ?? shortId(id);
  const { since_ms: sinceMs, acting_manager: manager, agents } = side;
  const since = new Date(sinceMs).toISOString();
  const head = `autonomous since ${since}   acting manager ${nameOf(manager)}   with ${side.nodes.map(nameOf).join(', ')}`;
  if (agents.length === 0) return head;
  const rows = agents
    .slice(0, listedMax)
    .map(({ agent, branch, host, keepers, tasks, reason }) => [
      agent,
      branch ?? '-',
      host === null ? '-' : nameOf(host),
      keepers.map(nameOf).join(', ') || '-',
      String(tasks),
      reason,
    ]);
  const more = agents.length > listedMax ? [`and ${agents.length - listedMax} more: --json has all of them`] : [];
  return [head, tableOf(['agent', 'branch', 'host', 'keepers', 'tasks', 'why'], rows), ...more].join('\n');
}

function confinementLines(nodes: readonly NodeJson[]): string[] {
  const report = confinementOf(nodes);
  if (report === undefined) return [];
  const warnings = report.warnings.map((warning) => colors.yellow(`Warning: ${warning}. ${report.advice}`));
  return [`confinement: ${report.text}`, ...warnings];
}

export function statusText(status: StatusJson): string {
  const leader = status.leader === null ? 'no leader' : `${status.leader.name} leads in term ${status.leader.term}`;
  const mode =
    status.mode === 'quorum'
      ? colors.green('quorum')
      : colors.yellow('autonomous: this node hears no majority, fenced agents wait');
  const side = status.autonomy === null ? [] : [sideText(status.autonomy, status.nodes)];
  return [
    `cluster ${status.cluster}   ${leader}   mode ${mode}`,
    ...(status.paused === undefined ? [] : [colors.yellow(status.paused)]),
    ...(status.home === undefined ? [] : [homeLineText(status.home)]),
    ...plainApiLines(status.nodes).map(colors.yellow),
    ...side,
    nodesTable(status.nodes),
    ...mixedText(status.nodes),
    ...confinementLines(status.nodes),
    status.agents.length > listedMax ? agentsSummary(status) : agentsTable(status.agents),
  ].join('\n');
}
