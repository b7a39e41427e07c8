import type { planJson } from '../../http/json/plan-json.ts';
import { bytesText, colors, plural, tableOf } from './output.ts';
import { printable } from './terminal-text.ts';

export type PlanJson = ReturnType<typeof planJson>;

/** Largest number of rows in a table; "--json" has all of them. */
const rowsMax = 40;

function cutTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const more = rows.length > rowsMax ? [`and ${rows.length - rowsMax} more: --json has all of them`] : [];
  return [tableOf(head, rows.slice(0, rowsMax)), ...more].join('\n');
}

function movesTable({ moves }: PlanJson): string {
  const rows = moves.map(
    ({ agent, from, from_name: fromName, to, to_name: toName, bytes, pause_ms: pauseMs, reason }) => [
      agent,
      from === null ? 'new' : (fromName ?? from),
      toName ?? to,
      from === null ? '-' : bytesText(bytes),
      from === null ? '-' : `${pauseMs} ms`,
      reason,
    ],
  );
  return cutTable(['agent', 'from', 'to', 'state', 'pause', 'why'], rows);
}

function unplacedTable({ unplaced }: PlanJson): string {
  const rows = unplaced.map(({ agent, from, from_name: fromName, reason }) => [agent, fromName ?? from ?? '-', reason]);
  return cutTable([colors.yellow('without a place'), 'is on', 'why'], rows);
}

/** Formats the nodes whose load would change. */
function nodesTable({ nodes }: PlanJson): string {
  const changed = nodes.filter(({ before, after }) => before.agents !== after?.agents || before.full !== after.full);
  const rows = changed.map(({ name, before, after }) => [
    name,
    after === null ? `${before.agents} → lost` : `${before.agents} → ${after.agents}`,
    after === null ? '-' : `${before.full} → ${after.full} %`,
  ]);
  return rows.length === 0 ? '' : cutTable(['node', 'agents', 'full'], rows);
}

function costText({ moves, copies }: PlanJson): string {
  const moved = moves.filter(({ from }) => from !== null);
  if (moved.length + copies.states === 0) return '';
  const unknown = copies.of_unknown_size === 0 ? '' : `, and ${copies.of_unknown_size} of unknown size`;
  const pauseMs = Math.max(0, ...moved.map(({ pause_ms: ms }) => ms));
  const pause = moved.length === 0 ? '' : `; the tasks of each agent that moves wait for some ${pauseMs} ms`;
  return `It costs ${plural(copies.states, 'copy of a state', 'copies of states')} (${bytesText(copies.bytes)}${unknown})${pause}.`;
}

function votersText({ voters }: PlanJson): string {
  if (voters === null) return '';
  const left = `${plural(voters.left, 'voter')} would be left, and ${voters.needed} are a majority`;
  if (voters.majority) return `${left}: the cluster continues.`;
  return colors.yellow(`${left}: nothing could be decided, and fenced agents wait on every node.`);
}

function siteLossText(plan: PlanJson, loss: NonNullable<PlanJson['remote_site']>): string {
  const { site, agents, cut_since_ms: cutSinceMs, intents_pending: pending } = loss;
  const rows = agents.map(({ agent, type, to_name: node, to_site: other, reason }) => [
    agent,
    type,
    node ?? (other === null ? colors.yellow('nowhere') : `site ${other}`),
    printable(reason ?? '-'),
  ]);
  const placed = agents.length - plan.unplaced.length;
  const parts = [
    agents.length === 0
      ? `No agent of this cluster is at ${site}.`
      : `${plural(agents.length, 'agent')} would be lost with ${site}; ${placed} could start anew, ${plan.unplaced.length} would have no place.`,
    rows.length > 0 ? cutTable(['agent', 'type', 'could start on', 'why not here'], rows) : '',
    nodesTable(plan),
    rows.length > 0
      ? colors.yellow(`Their states would be lost: only ${site} has them, and only a backup there saves them.`)
      : '',
    pending > 0 ? `${plural(pending, 'intent')} that the site has not confirmed would be lost, too.` : '',
    cutSinceMs === null
      ? ''
      : `The site is not connected: this is its account of ${new Date(cutSinceMs).toISOString()}.`,
    `Made for index ${plan.version} of the log; nothing was changed.`,
  ];
  return parts.filter((part) => part !== '').join('\n');
}

/** Formats a plan: tables, and one line for each other fact. */
export function planText(plan: PlanJson): string {
  if (plan.remote_site !== undefined) return siteLossText(plan, plan.remote_site);
  const { moves, unplaced, stays, cut, version } = plan;
  const head =
    moves.length + unplaced.length === 0
      ? `Nothing would move${stays === null ? '' : `: ${stays}`}.`
      : `${plural(moves.length, 'agent')} would ${plan.request.kind === 'deploy' ? 'be placed' : 'move'}, ${unplaced.length} would have no place.`;
  const parts = [
    ...plan.obstacles.map((obstacle) => colors.yellow(`This drain cannot finish. It would wait for ${obstacle}.`)),
    head,
    moves.length > 0 ? movesTable(plan) : '',
    unplaced.length > 0 ? unplacedTable(plan) : '',
    nodesTable(plan),
    votersText(plan),
    costText(plan),
    cut === null ? '' : colors.yellow(`The plan is incomplete: ${cut}.`),
    `Made for index ${version} of the log; nothing was changed.`,
  ];
  return parts.filter((part) => part !== '').join('\n');
}
