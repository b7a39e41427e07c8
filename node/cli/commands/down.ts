import { type ChosenFleet, openFleet } from '../local-cluster/fleet.ts';
import { othersText } from '../local-cluster/home.ts';
import { claimHome } from '../local-cluster/home-claim.ts';
import { confirm } from '../output/confirm.ts';
import { type Console, guarded, print, standardConsole } from '../output/output.ts';
import { type ClusterOptions, clusterNameDefault, fleetOptions } from './up.ts';

export interface DownOptions extends ClusterOptions {
  /** Delete the nodes with their data and the cluster's keys, in place of only stopping them. */
  volumes?: boolean | undefined;
  yes?: boolean | undefined;
}

/** `conclave down`: stops the nodes that `up` or `join` started here, or deletes them. Returns the exit code. */
export async function down(options: DownOptions = {}, console = standardConsole): Promise<number> {
  return guarded(console, options.json, async () => {
    const chosen = await openFleet(fleetOptions(options));
    if (options.volumes) await confirmRemoval(chosen, options, console);
    const report = await (options.volumes ? remove : stop)(chosen);
    const { fleet, home } = chosen;
    const { text, notices = [], ...result } = report;
    const nothing = `There is nothing of cluster "${fleet.name}" to ${options.volumes ? 'remove' : 'stop'}.${await othersText(home)}`;
    if (options.json || text !== undefined || notices.length === 0)
      print(console, options.json, { ok: true, name: fleet.name, ...result, notices }, () => text ?? nothing);
    for (const notice of notices) console.err.write(`${notice}\n`);
  });
}

/** `text` is undefined if there was nothing to stop or to remove. */
type Report = { text: string | undefined; notices?: string[] } & ({ stopped: string[] } | { removed: string[] });

async function stop({ fleet, home }: ChosenFleet): Promise<Report> {
  await using _claim = await claimHome(home);
  const stopped = await fleet.stopAll();
  if ((await fleet.list()).length === 0) return { stopped, text: undefined };
  const name = fleet.name === clusterNameDefault ? '' : ` --name ${fleet.name}`;
  const start = (await home.hostSettings()).nodeName === undefined ? 'up' : 'join';
  const what = stopped.length === 0 ? 'No node was running' : `Stopped ${stopped.join(', ')}`;
  const next = `"conclave ${start}${name}" starts again, and "conclave down --volumes${name}" deletes everything`;
  return { stopped, text: `${what}. All data and keys are kept: ${next}.` };
}

/** Removes containers or processes, networks, data, secrets, and images that no other container needs. */
async function remove({ fleet, home }: ChosenFleet): Promise<Report> {
  await using _claim = await claimHome(home);
  const notices: string[] = [];
  const removed = await fleet.down({ images: true, onNotice: (text) => notices.push(text) });
  const lines = ['Removed, with all data:', ...removed.map((line) => `  ${line}`)];
  return { removed, notices, text: removed.length === 0 ? undefined : lines.join('\n') };
}

async function confirmRemoval({ fleet, home }: ChosenFleet, { yes }: DownOptions, console: Console): Promise<void> {
  if (yes) return;
  const nodes = (await fleet.list()).map(({ name }) => name);
  const hasSigningKey = (await home.tokenPrivateKey()) !== undefined;
  if (nodes.length === 0 && !hasSigningKey && (await home.note()) === undefined) return;
  const keys = hasSigningKey ? ', and the key that signs its tokens' : '';
  const what = `${nodes.join(', ') || 'what is left'} of cluster "${fleet.name}"`;
  await confirm(`This deletes ${what}, with all states and runs on their disks${keys}.`, {}, console);
}
