import { CommandRefused } from '../../../cli/output/command-error.ts';
import { plural } from '../../../cli/output/output.ts';
import type { RestoreTarget } from '../restore/restore.ts';
import type { RestoreJson, Restoring, Waiting } from './restoring.ts';

const waitingToldMax = 10;

/** What the end of a pause has done. */
export interface PauseEnd {
  id: string;
  action: 'resumed' | 'abandoned' | 'nothing';
  waiting: Waiting[];
  text: string;
}

export function waitingLines(waiting: readonly Waiting[]): string[] {
  if (waiting.length === 0) return [];
  const told = waiting.slice(0, waitingToldMax).map(({ id, reason }) => `  ${id}: ${reason}`);
  const count = plural(waiting.length, 'agent');
  return [`Not running yet, with the state kept: ${count}. See "conclave explain <agent>".`, ...told];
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
export async function resume(cluster: Restoring, agent: string | undefined): Promise<PauseEnd> {
  const { isPaused, ...target } = targetOf(await cluster.status(agent), agent);
  const what = agent ?? `the cluster that is restored from ${target.id}`;
  if (!isPaused) return { id: target.id, action: 'nothing', waiting: [], text: `Nothing to resume: ${what} runs.` };
  await cluster.step({ type: 'restoreResume', ...target });
  const waiting = await cluster.awaitStarts(agent === undefined ? undefined : [agent]);
  return { id: target.id, action: 'resumed', waiting, text: [`Resumed ${what}.`, ...waitingLines(waiting)].join('\n') };
}

/** Deletes a restored cluster's contents or a restored agent, if they have not run. */
export async function abandon(
  cluster: Restoring,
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
