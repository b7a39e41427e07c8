import { join } from 'node:path';
import { type Command, Option } from 'commander';
import type { PullPolicy } from '../../../../docker/base-image.ts';
import { FleetError } from '../../../../docker/fleet.ts';
import type { Globals, Session } from '../../client/session.ts';
import { openFleet } from '../../local-cluster/fleet.ts';
import { packageDirectory } from '../../local-cluster/package-directory.ts';
import { allowPauseOption, pullOption, upTimeoutS } from '../../options/fleet-options.ts';
import { UsageError } from '../../output/command-error.ts';
import { onInterrupt } from '../../output/interrupt.ts';
import { type Console, exitCodes, print } from '../../output/output.ts';
import { progressOn } from '../../output/progress-view.ts';
import { type Upgraded, upgradeNodes } from '../../rolling/program-change.ts';
import { RollStopped } from '../../rolling/roll.ts';
import { checkNotExposedInPlain } from '../access/https.ts';

interface Options {
  to?: string;
  back?: boolean;
  dryRun?: boolean;
  allowPause?: boolean;
  unsafeMixedReleases?: boolean;
  base?: string;
  pull?: PullPolicy;
}

const help = `
Each node is drained, replaced on its disk and with its settings, and awaited;
the leader is last. A node that does not come back is put back, and the command
stops. Run it again to go on. --timeout limits each wait (default: ${upTimeoutS}).
After "conclave down", it starts all nodes with the new program instead.

Examples:
  conclave upgrade-nodes --dry-run
  conclave upgrade-nodes
  conclave upgrade-nodes --back
  conclave upgrade-nodes --to ../other-release`;

/** Registers `conclave upgrade-nodes`, the rolling upgrade of the nodes that `up` or `join` made. */
export function registerUpgradeNodes(program: Command, session: Session): void {
  program
    .command('upgrade-nodes')
    .description('give the nodes this program, one after the other, without a pause')
    .option('--to <directory-or-build>', 'another program: the directory of a package, or a kept build')
    .addOption(new Option('--back', 'the program that the nodes had before the last upgrade').conflicts('to'))
    .option('--dry-run', 'check the cluster and show the order; change nothing')
    .addOption(allowPauseOption())
    .option('--unsafe-mixed-releases', 'roll although the releases must not run side by side')
    .option(
      '--base <image>',
      'in Docker: another base image (default: the one that each node has, but node:26-bookworm-slim for node:24-bookworm-slim)',
    )
    .addOption(pullOption())
    .addHelpText('after', help)
    .action((options: Options) => session.run((globals) => run(options, globals, session.console)));
}

async function run(options: Options, globals: Globals, console: Console): Promise<void> {
  const { name, json, token, timeout = upTimeoutS } = globals;
  const { to = join(packageDirectory(), 'dist'), base, pull, dryRun = false } = options;
  if (globals.admin !== undefined) {
    throw new UsageError(
      '"upgrade-nodes" replaces the nodes that "up" or "join" made here, so "--admin" has no meaning. Nothing was changed. ' +
        'docs/upgrades.md has the steps for other nodes.',
    );
  }
  const startedMs = performance.now();
  const { fleet, home } = await openFleet({ name, base, pull });
  await checkNotExposedInPlain({ fleet, home });
  const view = progressOn(console, json || dryRun);
  const abort = new AbortController();
  const stopListening = onInterrupt(() => abort.abort());
  try {
    const shared = { fleet, home, token, timeoutMs: timeout * 1_000, signal: abort.signal };
    const result = await upgradeNodes({ ...options, ...shared, to, onProgress: (progress) => view.report(progress) });
    if (!dryRun && result.nodes.length > 0 && !result.were_stopped)
      view.report({ phase: 'cluster', text: 'the cluster is well', done: true });
    await view.end();
    const elapsedMs = Math.round(performance.now() - startedMs);
    print(console, json, { ok: true, dry_run: dryRun, ...result, elapsed_ms: elapsedMs }, () =>
      [textOf(result, dryRun, name), ...result.notes].join('\n'),
    );
  } catch (error) {
    await view.end(error);
    if (!abort.signal.aborted || error instanceof RollStopped) throw error;
    throw new FleetError('Interrupted. No node was touched.', exitCodes.interrupted);
  } finally {
    stopListening();
  }
}

function textOf(result: Upgraded, dryRun: boolean, cluster: string): string {
  const { version, build, nodes, previous } = result;
  if (nodes.length === 0) return `All nodes run ${version} already.`;
  const back =
    previous === null
      ? 'The program that the nodes had is overwritten, so only "--to" with a copy of it leads back.'
      : `"conclave upgrade-nodes --back --name ${cluster}" leads back to ${previous}.`;
  const lines = dryRun
    ? [
        `The cluster can be upgraded to ${version}. Nothing was changed. The order:`,
        ...nodes.map(({ name, from }) => `  ${name}, now ${from ?? 'an unknown build'}`),
      ]
    : [`All nodes run ${version}.`];
  if (result.were_stopped)
    return [
      ...lines,
      ...(dryRun ? [] : [`"conclave nodes wait --name ${cluster}" ends when the cluster is well.`]),
    ].join('\n');
  return [...lines, ...(previous === build ? [] : [back])].join('\n');
}
