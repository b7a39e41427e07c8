import { type Command, InvalidArgumentError, Option } from 'commander';
import type { PullPolicy } from '../../../docker/base-image.ts';
import { FleetError } from '../../../docker/fleet.ts';
import { passphraseOption } from '../../features/backup/cli/backup-file.ts';
import { type Migrated, migrateCluster, needsMigration, planText } from '../../migrations/cli/cluster-upgrade.ts';
import type { Globals, Session } from '../client/session.ts';
import { openFleet } from '../local-cluster/fleet.ts';
import { ownDistDirectory } from '../local-cluster/package-directory.ts';
import { allowPauseOption, pullOption, upTimeoutS } from '../options/fleet-options.ts';
import { UsageError } from '../output/command-error.ts';
import { onInterrupt } from '../output/interrupt.ts';
import { type Console, exitCodes, print } from '../output/output.ts';
import { plainProgress, progressOn } from '../output/progress-view.ts';
import { printableLines } from '../output/terminal-text.ts';
import { type Upgraded, upgradeNodes } from '../rolling/program-change.ts';
import { RollStopped } from '../rolling/roll.ts';
import { memberOf, type Status, watch, wellnessCheck, whyNotThere } from '../rolling/wellness.ts';
import { httpsOf, httpsText } from './https.ts';

interface Options {
  to?: string;
  back?: boolean;
  dryRun?: boolean;
  allowPause?: boolean;
  yes?: boolean;
  backup?: boolean;
  passphraseFile?: string;
  unsafePlainHttp?: boolean;
  base?: string;
  pull?: PullPolicy;
}

const upgradeHelp = `
Each node is drained, replaced on its disk and with its settings, and awaited;
the leader is last. A node that does not come back is put back, and the command
stops. Run it again to go on. --timeout limits each wait (default: ${upTimeoutS}).
After "conclave down", it starts all nodes with the new program instead.

Nodes of an older protocol version cannot run beside the new ones. For these the
command says how long the stop will take, asks, takes a backup, stops all nodes,
and starts them with the new program. The last four options are for that case.

Examples:
  conclave upgrade-nodes --dry-run
  conclave upgrade-nodes
  conclave upgrade-nodes --back
  conclave upgrade-nodes --to ../other-release`;

/** Registers `conclave upgrade-nodes`, the upgrade of the nodes that `up` or `join` made. */
export function registerUpgradeNodes(program: Command, session: Session): void {
  program
    .command('upgrade-nodes')
    .description('give the nodes this program, one after the other, without a pause')
    .option('--to <directory-or-build>', 'another program: the directory of a package, or a kept build')
    .addOption(new Option('--back', 'the program that the nodes had before the last upgrade').conflicts('to'))
    .option('--dry-run', 'check the cluster and show the order; change nothing')
    .addOption(allowPauseOption())
    .option('--base <image>', 'in Docker: another base image (default: the one that each node has)')
    .addOption(pullOption())
    .option('--yes', 'stop all nodes without asking')
    .option('--no-backup', 'take no backup before the stop')
    .addOption(passphraseOption())
    .option('--unsafe-plain-http', 'keep plain HTTP although other machines reach the API')
    .addHelpText('after', upgradeHelp)
    .action((options: Options) => session.run((globals) => run(options, globals, session.console)));
}

async function run(options: Options, globals: Globals, console: Console): Promise<void> {
  const { name, json, token, timeout = upTimeoutS } = globals;
  const { to = ownDistDirectory(), base, pull, dryRun = false } = options;
  if (globals.admin !== undefined) {
    throw new UsageError(
      '"upgrade-nodes" replaces the nodes that "up" or "join" made here, so "--admin" has no meaning. Nothing was changed. ' +
        'docs/operate/upgrades.md has the steps for other nodes.',
    );
  }
  const startedMs = performance.now();
  const { fleet, home } = await openFleet({ name, base, pull });
  const abort = new AbortController();
  const shared = { ...options, fleet, home, token, to, timeoutMs: timeout * 1_000, signal: abort.signal };
  const migrates = await needsMigration(shared);
  // Live lines would overwrite the question, and the report of the backup.
  const view = migrates ? plainProgress(console.err) : progressOn(console, json || dryRun);
  using _listening = onInterrupt(() => abort.abort());
  try {
    const upgrade = { ...shared, console, onProgress: view.report };
    const result = await (migrates ? migrateCluster : upgradeNodes)(upgrade);
    if (!dryRun && result.nodes.length > 0 && !result.were_stopped)
      view.report({ phase: 'cluster', text: 'the cluster is well', done: true });
    await view.end();
    const https = await httpsOf({ home });
    const elapsedMs = Math.round(performance.now() - startedMs);
    print(console, json, { ok: true, dry_run: dryRun, ...result, https, elapsed_ms: elapsedMs }, () =>
      migrates
        ? httpsText(https) + migratedText(result as Migrated, dryRun, name)
        : [textOf(result, dryRun, name), ...result.notes].join('\n'),
    );
  } catch (error) {
    await view.end(error);
    if (!abort.signal.aborted || error instanceof RollStopped) throw error;
    throw new FleetError('Interrupted. No node was touched.', exitCodes.interrupted);
  }
}

function migratedText(result: Migrated, dryRun: boolean, cluster: string): string {
  const { version, backup, notes } = result;
  if (dryRun) return `${planText(result, cluster)}\nNothing was changed.`;
  const kept = backup === null ? [] : [`Delete ${backup} when you no longer want to return to the former release.`];
  return [`All nodes here run ${version}.`, ...notes, ...kept].join('\n');
}

function textOf(result: Upgraded, dryRun: boolean, cluster: string): string {
  const { version, build, nodes, previous } = result;
  if (nodes.length === 0) return `All nodes run ${version} already.`;
  const lines = dryRun
    ? [
        `The cluster can be upgraded to ${version}. Nothing was changed. The order:`,
        ...nodes.map(({ name, from }) => `  ${name}, now ${from ?? 'an unknown build'}`),
      ]
    : [`All nodes run ${version}.`];
  if (result.were_stopped && !dryRun)
    lines.push(`"conclave nodes wait --name ${cluster}" ends when the cluster is well.`);
  if (previous !== null && previous !== build)
    lines.push(`"conclave upgrade-nodes --back --name ${cluster}" leads back to ${previous}.`);
  return lines.join('\n');
}

interface WaitOptions {
  build?: string;
  ignoreFailing?: boolean;
}

const exitCodeTimedOut = 124;

const waitHelp = `
A cluster is well if it has a leader, all voters answer, and every agent that
has a node runs with all its holders up to date. The exit code is 124 if that
takes longer than --timeout (default: ${upTimeoutS}).

Examples:
  conclave nodes wait
  conclave nodes wait node-3 --build 4e39b3ed160b --timeout 300`;

function buildIn(text: string): string {
  const build = text.replace(/^.*\+/, '');
  if (/^[0-9a-f]{4,64}$/.test(build)) return build;
  throw new InvalidArgumentError('Give at least four digits of the hash in dist/build.json.');
}

/** Registers `conclave nodes wait` below the command `nodes`. */
export function registerNodesWait(nodes: Command, session: Session): void {
  nodes
    .command('wait')
    .argument('[node]', 'name, id or end of an id')
    .description('wait until the cluster is well, with this node as a member')
    .option('--build <hash>', 'also until the node runs this build', buildIn)
    .option('--ignore-failing', 'do not wait for agents that keep failing or have lost their holders')
    .addHelpText('after', waitHelp)
    .action((node: string | undefined, { build, ignoreFailing = false }: WaitOptions) =>
      session.withClient(async (client, { json, timeout = upTimeoutS }) => {
        if (build !== undefined && node === undefined)
          throw new UsageError('"--build" needs a node. Nothing was changed. Name the node that is to run it.');
        const whyUnwell = wellnessCheck(({ status }) => ignoreFailing || status === 'pending');
        const missing = (status: Status | undefined): string[] => {
          if (status === undefined) return [];
          const away = node === undefined ? undefined : whyNotThere(status, node, build);
          return away === undefined ? whyUnwell(status) : [away];
        };
        const onWaiting = (reasons: string): void => void session.console.err.write(`${printableLines(reasons)}\n`);
        const seen = await watch({ client: async () => client, withinMs: timeout * 1_000, missing, onWaiting });
        if (!seen.ok) {
          throw new FleetError(
            `The cluster is not well after ${timeout} s: ${seen.reasons}. Nothing was changed. Stop no further node; ` +
              '"conclave verify" says what to do.',
            exitCodeTimedOut,
          );
        }
        const member = node === undefined ? undefined : memberOf(seen.status, node);
        const text =
          member === undefined ? 'The cluster is well.' : `${member.name} is a member, and the cluster is well.`;
        print(session.console, json, { ok: true, node: member ?? null }, () => text);
      }),
    );
}
