import { bytesText, colors, tableOf } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { FullAgent } from '../../../http/json/views.ts';
import type { AllowanceAnswer, DirectiveAnswer, HomeAnswer, HomeLineAnswer, SiteAnswer } from '../http/site-json.ts';

/** Number of settled directives that `site show` lists, besides all that wait. */
const settledShownMax = 10;

const timeText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`;
const yesOrNo = (isAllowed: boolean): string => (isAllowed ? 'yes' : 'no');
const listText = (names: readonly string[]): string => names.join(',') || 'none';

/** The state of a line, such as `autonomous since 2026-01-02T03:04:05Z`. */
export function stateText({ state, since_ms: sinceMs }: { state: string; since_ms: number | null }): string {
  const text = sinceMs === null ? state : `${state} since ${timeText(sinceMs)}`;
  return state === 'connected' ? colors.green(text) : colors.yellow(text);
}

const siteStateText = (site: SiteAnswer): string =>
  site.state === 'invited' && site.expires_ms !== null ? `invited until ${timeText(site.expires_ms)}` : stateText(site);

export const homeLineText = (home: HomeLineAnswer): string =>
  `site ${home.site} of cluster ${printable(home.cluster)}   ${stateText(home)}`;

/** What the owner allows, each line with the option of `conclave site allow` that changes it. */
function allowanceLines(allow: AllowanceAnswer): string[] {
  const amounts = Object.entries(allow.resources).map(([name, amount]) => `${name}=${amount}`);
  const rows = [
    ['--code', yesOrNo(allow.code), 'run code of its own'],
    ['--types', listText(allow.types), "run these types with the site's code"],
    ['--runtimes', listText(allow.runtimes), 'use these runtimes'],
    ['--agents', String(allow.agents_max), 'have so many agents'],
    ['--resources', listText(amounts), 'reserve so much for them'],
    ['--tasks', yesOrNo(allow.tasks), 'give them tasks'],
    ['--state-reads', yesOrNo(allow.state_reads), 'read their states'],
    ['--moves-in', yesOrNo(allow.moves_in), 'move agents to the site'],
    ['--moves-out', yesOrNo(allow.moves_out), 'move agents back'],
  ];
  const settings = rows.map(([option, value]) => `${option} ${value}`);
  const width = Math.max(...settings.map(({ length }) => length));
  return settings.map((setting, at) => `  ${setting.padEnd(width)}   ${rows[at]?.[2]}`);
}

export function homeText(home: HomeAnswer): string {
  const { last_error: error, agents, intents, events_waiting: events } = home;
  return [
    homeLineText(home),
    ...(error === null ? [] : [`no link: ${printable(error)}`]),
    `${intents} intents received   ${events} events wait for home`,
    `agents of home: ${agents.join(', ') || 'none'}`,
    'Home may ("conclave site allow" changes this):',
    ...allowanceLines(home.allow),
  ].join('\n');
}

function siteRow(site: SiteAnswer): string[] {
  const { nodes, agents, load } = site;
  const shareText = (count: number, of: number): string =>
    site.allow === null ? '-' : `${site.state === 'connected' ? count : '?'}/${of}`;
  return [
    site.site,
    siteStateText(site),
    shareText(nodes.filter(({ alive }) => alive).length, nodes.length),
    shareText(agents.filter(({ status }) => status === 'active').length, agents.length),
    load === null ? '-' : `${Math.round(load.cpu * 100)} %`,
    load === null ? '-' : bytesText(load.memory_bytes),
    String(site.intents_pending),
    site.via ?? '-',
  ];
}

export function sitesTable(sites: readonly SiteAnswer[]): string {
  if (sites.length === 0) return 'No remote sites yet: conclave site invite eu-1';
  return tableOf(['site', 'state', 'nodes', 'agents', 'cpu', 'memory', 'intents waiting', 'via'], sites.map(siteRow));
}

/** A site has written the names of nodes and the reasons. */
export function siteAgentsTable(agents: SiteAnswer['agents']): string {
  const rows = agents.map(({ id, type, status, node, version, reason }) => [
    id,
    type,
    status === 'active' ? colors.green(status) : colors.yellow(status),
    printable(node ?? '-'),
    String(version),
    printable(reason ?? ''),
  ]);
  return tableOf(['agent', 'type', 'status', 'node', 'version', 'why'], rows);
}

export const directiveLine = ({ number, text, outcome, reason }: DirectiveAnswer): string =>
  `intent ${number} (${text}): ${outcome}${reason === null ? '' : `: ${printable(reason)}`}`;

export function siteText(site: SiteAnswer): string {
  const { agents, nodes, intents, allow } = site;
  const nodeNames = nodes.map(({ name, alive }) => printable(name) + (alive === false ? ' (dead)' : ''));
  return [
    sitesTable([site]),
    ...(site.state === 'autonomous' && allow !== null
      ? ['Whether the site still runs is unknown. The rest is as it last reported.']
      : []),
    ...(nodes.length > 0 ? [`nodes: ${nodeNames.join(', ')}`] : []),
    ...(agents.length > 0 ? [siteAgentsTable(agents)] : []),
    ...intents.slice(-(settledShownMax + site.intents_pending)).map(directiveLine),
    ...(allow === null ? [] : ['Its owner allows this cluster to:', ...allowanceLines(allow)]),
  ].join('\n');
}

type Move = NonNullable<FullAgent['site_move']>;

const phaseTexts: Record<Move['phase'], (agent: string, move: Move, target: string) => string> = {
  asking: (agent, { site }) => `${agent} keeps running while ${site} is asked`,
  sealing: (agent) => `${agent} ends its running task and is sealed; new tasks wait`,
  copying: (agent, _, target) => `${agent} is sealed, and ${target} gets its state; its tasks wait`,
  switching: (agent, { site }, target) => `${agent} belongs to ${target} now; ${site} has yet to confirm that`,
  aborting: (agent, { site, direction, reason }) =>
    `the move of ${agent} is aborted: ${reason}; ` +
    (direction === 'out' ? `${site} has yet to drop its copy` : `it runs again once ${site} has learned that`),
  done: (agent, { site, direction }) =>
    `${agent} has moved ${direction === 'out' ? `to ${site}` : `home from ${site}`}`,
  failed: (agent, { reason }, target) => `the last move of ${agent}, to ${target}, failed: ${reason}`,
  unknown: (agent, { site, reason }) => `it is unknown whether ${agent} has run at ${site}: ${reason}`,
};

/** Says how far a move between home and a site is. */
export const siteMoveText = (agent: string, move: Move): string =>
  phaseTexts[move.phase](agent, move, move.direction === 'out' ? move.site : 'home');

/** What there is to say about an agent and remote sites; nothing for most agents. */
export function siteAgentLines({ id, site, site_move: move, sealed }: Omit<FullAgent, 'decision'>): string[] {
  const lines = move === undefined ? [] : [siteMoveText(id, move)];
  if (site !== undefined && site.cut_since_ms !== null)
    lines.push(
      `the line to ${site.name} has been cut since ${new Date(site.cut_since_ms).toISOString()}; this is as of then`,
    );
  if (sealed?.orphaned === false && move === undefined) lines.push(`${id} is sealed until home ends its move`);
  if (sealed?.orphaned === true)
    lines.push(
      `This copy is sealed for a move that can no longer end. If the agent does not run on the other side, ` +
        `"conclave migrate ${id} --cancel" runs it here; otherwise "conclave delete ${id}" drops the copy.`,
    );
  return lines;
}
