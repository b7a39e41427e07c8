import { FleetError } from '../../../../docker/fleet.ts';
import type { Deletion } from '../../../cli/commands/deletion.ts';
import { CallRefused, ClusterUnreachable, CommandRefused } from '../../../cli/output/command-error.ts';
import { bytesText, plural } from '../../../cli/output/output.ts';
import type { StatusLine } from '../../../cli/output/progress-view.ts';
import type { OpenedBackup } from '../host/opened-backup.ts';
import type { RestoreTarget } from '../restore/restore.ts';
import type { ReadPieces, RestoreClient, RestoreJson, Waiting } from './restore-client.ts';

const waitingShownMax = 10;

function waitingLines(waiting: readonly Waiting[]): string[] {
  if (waiting.length === 0) return [];
  const shown = waiting.slice(0, waitingShownMax).map(({ id, reason }) => `  ${id}: ${reason}`);
  const count = plural(waiting.length, 'agent');
  return [`Not running yet, with the state kept: ${count}. See "conclave explain <agent>".`, ...shown];
}

/** The end of a restore is refused if nodes that had checkpoints were lost. These are sent again, in so many rounds. */
const roundsMax = 3;

/** What a restore would do to a cluster as it is. */
interface Forecast {
  action: 'restore' | 'resume' | 'replace' | 'nothing' | 'refuse';
  text: string;
}

interface Done {
  id: string;
  action: Forecast['action'];
  agents: number;
  paused: boolean;
  /** Restored agents that do not answer yet, and agents whose states the backup lacks. */
  waiting: Waiting[];
  lacking: string[];
  text: string;
}

/** The restore of a whole cluster, or that of one agent. */
export interface Job {
  forecast(cluster: RestoreClient): Promise<Forecast>;
  run(cluster: RestoreClient): Promise<Done>;
}

const counted = (count: number): string => plural(count, 'agent');

function progressIn(line: StatusLine, agents: number, awaited: ReadonlySet<string>): (bytes: number) => void {
  let sent = 0;
  return (bytes) => {
    sent += bytes;
    line.show(() => `stored ${agents - awaited.size} of ${counted(agents)}, ${bytesText(sent)}`);
  };
}

const pausedLines = (option = ''): string[] => [
  'It is paused: states and runs can be read, and nothing runs or is sent.',
  `  conclave restore --resume${option}    lets it run; if the original still runs, both fire its timers and repeat its steps`,
  `  conclave restore --abandon${option}   deletes it`,
];

/** Errors say that nothing was changed, which is true only of their own request. */
async function midway<T>(work: () => Promise<T>, state = 'The restore is not finished'): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const cause = (error as Error).message?.replace(' Nothing was changed.', '');
    const message = `${cause}\n${state}. Run the same command again.`;
    if (error instanceof CallRefused) throw new CallRefused({ ...error.body, message }, error.status);
    if (error instanceof ClusterUnreachable) throw new ClusterUnreachable(message);
    throw error instanceof TypeError ? error : new CommandRefused(message);
  }
}

function clusterForecast(id: string, agents: number, { cluster, contents, restore }: RestoreJson): Forecast {
  const isOwn = restore?.id === id;
  if (restore?.abandoned)
    return { action: 'refuse', text: `A restore would be refused: cluster ${cluster} still deletes an abandoned one.` };
  if (isOwn && !restore.done)
    return { action: 'resume', text: `The restore into cluster ${cluster} would be finished.` };
  if (contents === null)
    return {
      action: 'restore',
      text: `Cluster ${cluster} is empty. It would get all of this, with ${counted(agents)}.`,
    };
  if (isOwn) return { action: 'nothing', text: `Cluster ${cluster} was restored from this backup already.` };
  return { action: 'refuse', text: `A restore would be refused: cluster ${cluster} has ${contents}.` };
}

function tieLines(what: readonly string[], takesOver: boolean): string[] {
  if (what.length === 0) return [];
  if (takesOver) return [`From the old cluster, this one takes over ${what.join(' and ')}.`];
  return [`Left to the old cluster: ${what.join(' and ')}. Once it is gone for good, repeat with "--take-over".`];
}

function secretLines(commands: readonly string[]): string[] {
  if (commands.length === 0) return [];
  const advice =
    'A backup has only the names of secrets. Put again those that this cluster lacks; agents and flows wait for them:';
  return [advice, ...commands.map((command) => `  ${command}`)];
}

const accessLine = (keepsAccess: boolean): string =>
  keepsAccess
    ? "The old cluster's tokens and accounts count here. Revoke again what you have revoked since the backup."
    : `The old cluster's tokens and accounts do not count here. Make new ones, or repeat with "--unsafe-old-tokens".`;

export interface ClusterOptions {
  resume?: boolean | undefined;
  takeOver?: boolean | undefined;
  unsafeOldTokens?: boolean | undefined;
}

export function clusterRestore(
  backup: OpenedBackup,
  read: ReadPieces,
  line: StatusLine,
  { takeOver: takesOver = false, resume = false, unsafeOldTokens = false }: ClusterOptions,
): Job {
  const staysPaused = !resume && !takesOver;
  const { id, lacking } = backup;
  const { agents, merged, begin, contents, end, access } = backup.wholeCluster();
  const ties = backup.ties();
  const notes = [
    ...(lacking.length > 0 ? [`Left out, as the backup has no state to go on from: ${counted(lacking.length)}.`] : []),
    ...tieLines(ties.what, takesOver),
    ...ties.keyless.map(
      (what) =>
        `A backup without encryption has no keys of links, so no take-over brings back ${what}. Use a new invitation.`,
    ),
    accessLine(unsafeOldTokens),
    ...secretLines(backup.secretCommands),
  ];
  const look = async (cluster: RestoreClient) => clusterForecast(id, agents.length, await cluster.status());
  const fill = async (cluster: RestoreClient, rounds = roundsMax): Promise<void> => {
    const awaited = new Set(merged);
    for (const step of contents) for (const agent of await cluster.step(step)) awaited.add(agent);
    await cluster.sendAll(id, read, awaited, progressIn(line, agents.length + merged.length, awaited));
    await cluster.step(end).catch((error) => {
      const isRefused = error instanceof CallRefused && error.body.code === 'restoreRefused';
      return isRefused && rounds > 1 ? fill(cluster, rounds - 1) : Promise.reject(error);
    });
  };
  const finish = async (cluster: RestoreClient): Promise<void> => {
    for (const step of unsafeOldTokens ? access : []) await cluster.step(step);
    if (!staysPaused) await cluster.step({ type: 'restoreResume', id });
    if (!takesOver) return;
    for (const step of ties.steps) await cluster.step(step);
    if (ties.schedule !== undefined) await cluster.schedule(ties.schedule);
  };
  return {
    async forecast(cluster) {
      const { action, text } = await look(cluster);
      const pause =
        staysPaused && action !== 'nothing' ? ['It would be paused until "--resume" or "--take-over".'] : [];
      return { action, text: [text, ...(action === 'refuse' ? [] : [...pause, ...notes])].join('\n') };
    },
    async run(cluster) {
      const { action, text: foreseen } = await look(cluster);
      if (action !== 'nothing') {
        // The cluster refuses by itself if it is not empty.
        await cluster.step(begin);
        await midway(() => fill(cluster));
      }
      await midway(() => finish(cluster), 'The agents are restored, but not all that the options ask for is done');
      const paused = (await cluster.status()).restore?.paused === true;
      const isNew = action !== 'nothing';
      const onLook = (left: number) => line.show(() => `placed ${agents.length - left} of ${counted(agents.length)}`);
      const waiting = isNew || !staysPaused ? await cluster.awaitStarts(agents, { staysPaused, onLook }) : [];
      const head = isNew ? `Restored ${id} with ${counted(agents.length)}.` : foreseen;
      const lines = [head, ...waitingLines(waiting), ...notes, ...(paused ? pausedLines() : ['The cluster runs.'])];
      return { id, action, agents: isNew ? agents.length : 0, paused, waiting, lacking, text: lines.join('\n') };
    },
  };
}

export interface AgentOptions {
  agent: string;
  as: string | undefined;
  replace: boolean | undefined;
  resume: boolean | undefined;
}

export function agentRestore(
  backup: OpenedBackup,
  read: ReadPieces,
  line: StatusLine,
  { agent, as: name = agent, replace, resume = false }: AgentOptions,
  deletion: Deletion,
): Job {
  const { id, type, pieces, copiedFlows, step } = backup.oneAgent(agent, name);
  const forecastFor = ({ agent: there }: RestoreJson): Forecast => {
    const what = `the agent ${agent} of type ${type} from the backup`;
    if (there === null) return { action: 'restore', text: `${name} would be created as ${what}.` };
    if (there.origin === id && there.arriving)
      return { action: 'resume', text: `The restore of ${name} would be finished.` };
    if (replace)
      return { action: 'replace', text: `${name} would be deleted with its state, and replaced by ${what}.` };
    if (there.origin === id && there.paused) return { action: 'nothing', text: `${name} is restored, and paused.` };
    const next = 'Add "--replace" to delete it with its state, or restore beside it with "--as <name>".';
    const again = there.origin === id ? ', which was restored from this backup' : '';
    return { action: 'refuse', text: `There is already an agent "${name}"${again}. Nothing was changed. ${next}` };
  };
  return {
    forecast: async (cluster) => forecastFor(await cluster.status(name)),
    async run(cluster) {
      const status = await cluster.status(name);
      const { action, text } = forecastFor(status);
      if (action === 'refuse')
        throw new CallRefused({ code: 'agentExists', message: text, details: { agent: name } }, 409);
      const declaration = step(status.cluster, action === 'replace' ? status.agent?.created : undefined);
      if (action !== 'nothing') {
        await deletion.send((force) => cluster.step({ ...declaration, ...(force && { force }) }));
        const awaited = new Set([name]);
        await midway(() =>
          cluster.sendAll(id, () => pieces(read({ copiedFlows })), awaited, progressIn(line, 1, awaited)),
        );
      }
      const { created } = (await cluster.status(name)).agent ?? {};
      if (resume) await midway(() => cluster.step({ type: 'restoreResume', id, name, created }));
      const waiting = await cluster.awaitStarts([name], { staysPaused: !resume });
      const restored = `Restored ${agent}${name === agent ? '' : ` as ${name}`} from ${backup.id}.`;
      const lines = [restored, ...waitingLines(waiting), ...(resume ? [] : pausedLines(` --agent ${name}`))];
      return { id, action, agents: 1, paused: !resume, waiting, lacking: [], text: lines.join('\n') };
    },
  };
}

/** A dry run needs no cluster. */
export async function dryRun(job: Job, connect: () => Promise<RestoreClient>) {
  try {
    return await job.forecast(await connect());
  } catch (error) {
    if (![ClusterUnreachable, FleetError, CallRefused].some((kind) => error instanceof kind)) throw error;
    const [why] = (error as Error).message.split('. ');
    return { action: null, text: `The backup is whole. No cluster said what a restore would do: ${why}.` };
  }
}

/** What the end of a pause has done. */
interface PauseEnd {
  id: string;
  action: 'resumed' | 'abandoned' | 'nothing';
  waiting: Waiting[];
  text: string;
}

/** The restored agent of that name, or the cluster's last restore. */
function targetOf(status: RestoreJson, agent: string | undefined): RestoreTarget & { isPaused: boolean } {
  const { cluster, restore, agent: there } = status;
  if (agent === undefined && restore !== null) return { id: restore.id, isPaused: restore.paused };
  if (there?.origin)
    return {
      id: there.origin,
      name: agent,
      created: there.created,
      isPaused: there.paused || restore?.paused === true,
    };
  throw new CommandRefused(
    agent === undefined
      ? `Cluster ${cluster} is not restored from a backup. Nothing was changed. For one agent, add "--agent <name>".`
      : `There is no restored agent "${agent}". Nothing was changed. "conclave agents" shows which agents are paused.`,
  );
}

/** Lets a restored cluster or agent run. */
export async function resume(cluster: RestoreClient, agent: string | undefined): Promise<PauseEnd> {
  const { isPaused, ...target } = targetOf(await cluster.status(agent), agent);
  const what = agent ?? `the cluster that is restored from ${target.id}`;
  if (!isPaused) return { id: target.id, action: 'nothing', waiting: [], text: `Nothing to resume: ${what} runs.` };
  await cluster.step({ type: 'restoreResume', ...target });
  const waiting = await cluster.awaitStarts(agent === undefined ? undefined : [agent]);
  return { id: target.id, action: 'resumed', waiting, text: [`Resumed ${what}.`, ...waitingLines(waiting)].join('\n') };
}

/** Deletes a restored cluster's contents or a restored agent, if they have not run. */
export async function abandon(
  cluster: RestoreClient,
  agent: string | undefined,
  confirm: (statement: string) => Promise<void>,
): Promise<PauseEnd> {
  const status = await cluster.status(agent);
  const { isPaused, ...target } = targetOf(status, agent);
  const { id } = target;
  const what = agent ?? `the cluster's ${status.contents}`;
  // The cluster refuses by itself what has run.
  if (isPaused) await confirm(`This deletes ${what}, restored from ${id}.`);
  await cluster.step({ type: 'restoreAbandon', ...target });
  if (agent !== undefined) return { id, action: 'abandoned', waiting: [], text: `Deleted the restored ${agent}.` };
  await cluster.awaitEmpty();
  return { id, action: 'abandoned', waiting: [], text: `Abandoned the restore of ${id}. The cluster is empty.` };
}
