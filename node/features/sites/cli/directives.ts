import { setTimeout as delay } from 'node:timers/promises';
import { partOf, pathOf } from '../../../cli/client/agent-path.ts';
import type { Client } from '../../../cli/client/client.ts';
import type { Session } from '../../../cli/client/session.ts';
import { Deletion, forced } from '../../../cli/commands/deletion.ts';
import { type DeployOptions, deploymentOf } from '../../../cli/options/deploy-options.ts';
import { CallRefused, CommandRefused, UsageError } from '../../../cli/output/command-error.ts';
import { print } from '../../../cli/output/output.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import type { FullAgent } from '../../../http/json/views.ts';
import { lostIn } from '../../../lib/loss-text.ts';
import type { DirectiveAnswer, SiteAnswer } from '../http/site-json.ts';
import { directiveLine, siteAgentsTable, siteMoveText, stateText } from './site-text.ts';

export const atOption = ['--at <site>', 'do it at a remote site, also while its line is cut'] as const;

const pollMs = 50;
const waitSDefault = 15;

export const pathOfSite = (site: string): string => `/sites/${partOf(site)}`;
const pathOfGroup = (site: string, group: string): string => `${pathOfSite(site)}/groups/${partOf(group)}`;
const agentsOf = ({ agents }: SiteAnswer, group: string) => agents.filter((agent) => agent.group === group);

/** A group whose agents a command waits for. */
interface Wanted {
  group: string;
  replicas: number;
}

/** Whether waiting for the agents of a group is over: all answer, or one of them fails. */
function isSettled(site: SiteAnswer, { group, replicas }: Wanted): boolean {
  const agents = agentsOf(site, group);
  if (agents.some(({ status }) => status === 'crash_looping')) return true;
  return agents.length === replicas && agents.every(({ status }) => status === 'active');
}

/**
 * Submits a directive, and waits for its outcome while the site is connected. A directive that still waits is no
 * failure. Throws `CommandRefused` when the site refuses it.
 */
async function order(
  session: Session,
  client: Client,
  name: string,
  submit: Promise<DirectiveAnswer>,
  wanted?: Wanted,
) {
  const { json, timeout = waitSDefault } = session.globals;
  let intent = await submit;
  let site: SiteAnswer;
  for (const untilMs = performance.now() + timeout * 1_000; ; await delay(pollMs)) {
    site = await client.get<SiteAnswer>(pathOfSite(name));
    intent = site.intents.find(({ id }) => id === intent.id) ?? intent;
    const isOver = intent.outcome === 'applied' ? !wanted || isSettled(site, wanted) : intent.outcome !== 'pending';
    if (isOver || site.state !== 'connected' || performance.now() >= untilMs) break;
  }
  const lost = intent.outcome === 'refused' ? lostIn(intent.reason ?? '') : undefined;
  if (lost !== undefined)
    throw new CallRefused(
      { code: 'workUnfinished', message: `${name} refused it: ${intent.reason}.`, details: { lost } },
      409,
    );
  const agents = wanted && intent.outcome === 'applied' ? agentsOf(site, wanted.group) : [];
  const waits = `${name} is ${stateText(site)}. The intent waits for it: "conclave site show ${name}" has the outcome.`;
  print(session.console, json, { site: name, intent, agents }, () =>
    [
      directiveLine({ ...intent, reason: null }),
      ...(intent.outcome === 'pending' ? [waits] : []),
      ...(agents.length > 0 ? [siteAgentsTable(agents)] : []),
    ].join('\n'),
  );
  const failing = agents.find(({ status }) => status === 'crash_looping');
  const fail = (text: string): CommandRefused => new CommandRefused(printable(text), { isAnswered: true });
  if (intent.outcome === 'refused') throw fail(`${name} refused it: ${intent.reason}. Nothing was changed there.`);
  if (intent.outcome === 'unknown') throw fail(`It is unknown whether ${name} applied it: ${intent.reason}.`);
  if (failing !== undefined)
    throw fail(`${failing.id} does not run: ${failing.reason}. ${name} keeps trying to start it.`);
}

/** `conclave deploy --at`: the agents form a group at the site, which this command never shrinks. */
export async function deployAt(session: Session, client: Client, site: string, what: string, options: DeployOptions) {
  const unfit = (['isolation', 'prefer', 'config'] as const).find((option) => options[option] !== undefined);
  if (unfit !== undefined) throw new UsageError(`--${unfit} is not possible with --at. Nothing was changed.`);
  if (options.keepIds !== undefined) throw new UsageError('--keep-ids is not possible with --at. Nothing was changed.');
  const deployment = await deploymentOf(what, options);
  const { agent_type: type, deployment_strategy: strategy, count: replicas, name: group = type, ...rest } = deployment;
  const body = { type, strategy, replicas, ...rest };
  await order(session, client, site, client.put(`${pathOfGroup(site, group)}?if-replicas=0`, body), {
    group,
    replicas,
  });
}

/**
 * `conclave scale --at`. Home's last report may be old, so without `--yes` the site shrinks the group only if it still has
 * the size that the user was asked about.
 */
export async function scaleAt(session: Session, client: Client, site: string, wanted: Wanted, yes?: boolean) {
  const { group, replicas } = wanted;
  const { groups } = await client.get<SiteAnswer>(pathOfSite(site));
  const seen = groups.find((one) => one.group === group)?.replicas ?? 0;
  // Agents that the report lacks may have started since.
  const surplus = Array.from({ length: seen }, (_, at) => `${group}-${at + 1}`).slice(replicas);
  const path = pathOfGroup(site, group) + (yes ? '' : `?if-replicas=${seen}`);
  await deleteThere(session, client, site, { agents: surplus, yes }, (force) =>
    order(session, client, site, client.put(forced(path, force), { replicas }), wanted),
  );
}

/** `name`: a group, or a single agent. */
export async function deleteAt(session: Session, client: Client, site: string, name: string, yes?: boolean) {
  const agents = agentsOf(await client.get<SiteAnswer>(pathOfSite(site)), name).map(({ id }) => id);
  await deleteThere(session, client, site, { agents, yes }, (force) =>
    order(session, client, site, client.delete(forced(pathOfGroup(site, name), force))),
  );
}

/**
 * `--yes` goes with the first directive: the line may be cut, and nobody would see a later refusal in time to force it.
 */
async function deleteThere(
  { console }: Session,
  client: Client,
  site: string,
  { agents, yes }: { agents: readonly string[]; yes: boolean | undefined },
  send: (force: boolean) => Promise<void>,
): Promise<void> {
  if (yes === true) return send(true);
  const deletion = new Deletion({}, console);
  await deletion.confirmAgents(
    client,
    agents.map((agent) => `${site}:${agent}`),
  );
  await deletion.send(send);
}

export const upgradeAt = (session: Session, client: Client, site: string, type: string, body: object): Promise<void> =>
  order(session, client, site, client.post(`${pathOfSite(site)}/types/${partOf(type)}/upgrade`, body));

const movePollMs = 100;

/**
 * Moves an agent to a site or, without one, home. With `tell`, waits for the end of the move, however long it takes,
 * and tells its phases. Throws `CommandRefused` when the move failed, or waits for a line that is cut.
 */
export async function moveBetweenSites(
  client: Client,
  agent: string,
  site: string | undefined,
  tell: ((text: string) => void) | undefined,
): Promise<FullAgent> {
  const path = pathOf(agent);
  const body = { ...(site === undefined ? { home: true } : { site }), ...(tell && { wait: false }) };
  let answer = (await client.post<{ agent: FullAgent }>(`${path}/migrate`, body)).agent;
  // An ended move is an earlier one: the agent was there already.
  if (tell === undefined || ['done', 'failed', 'unknown'].includes(answer.site_move?.phase ?? 'done')) return answer;
  for (let told = ''; answer.site_move !== undefined;) {
    const move = answer.site_move;
    const text = siteMoveText(agent, move);
    if (move.reason !== null) throw new CommandRefused(`${text}. "conclave agent ${agent}" shows where it is.`);
    // At home the agent runs, whenever the site drops its copy.
    if (move.phase === 'done' || (move.phase === 'switching' && site === undefined)) break;
    if (move.phase === 'switching' && typeof answer.site?.cut_since_ms === 'number')
      throw new CommandRefused(`${text}, but its line is cut. The move ends by itself when the line is back.`);
    if (text !== told) tell(text);
    told = text;
    await delay(movePollMs);
    answer = await client.get<FullAgent>(`${path}?consistency=leader`);
  }
  return answer;
}
