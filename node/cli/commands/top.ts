import { constants } from 'node:os';
import type { WriteStream } from 'node:tty';
import { type Command, InvalidArgumentError } from 'commander';
import type { Session } from '../client/session.ts';
import { whole } from '../options/values.ts';
import { CallRefused, ClusterUnreachable } from '../output/command-error.ts';
import { printableJson } from '../output/terminal-text.ts';
import { helpText, reportOf, rowsOf } from '../top/frame.ts';
import { showLive } from '../top/live.ts';
import { Monitor } from '../top/monitor.ts';
import { paneNames, titlesOf } from '../top/panes.ts';
import { flowRowsOf } from '../top/runs-frame.ts';
import { firstView, needsAllAgents } from '../top/view.ts';

interface TopOptions {
  once?: boolean;
  interval: number;
  sort?: string;
  reverse?: boolean;
  filter?: string;
  runs?: boolean;
}

const examples = `
${helpText}

Examples:
  conclave top --sort cpu
  conclave top --once --filter node-2
  conclave top --once --json | jq .traffic.p99_ms`;

function column(text: string): string {
  const titles = [...new Set(paneNames.flatMap(titlesOf))];
  if (titles.includes(text.toLowerCase())) return text.toLowerCase();
  throw new InvalidArgumentError(`The columns are ${titles.join(', ')}.`);
}

/** The node that had just answered is gone before the first reading is complete. */
function lostAtStart(error: unknown): never {
  if (error instanceof CallRefused) throw error;
  throw new ClusterUnreachable(
    `The node stopped answering (${(error as Error).message}). Nothing was changed. Try again.`,
  );
}

/** Registers `conclave top`, the live view of a cluster. */
export function registerTop(program: Command, session: Session): void {
  program
    .command('top')
    .description('show nodes, agents, tasks a second, latency, events and runs, live')
    .option('--once', 'print one reading and end; the default with --json and without a terminal')
    .option('--interval <seconds>', 'time between readings; longer for large clusters', whole(1, 3_600), 1)
    .option('--sort <column>', 'title of the column to sort by, such as cpu', column)
    .option('--reverse', 'reverse the order')
    .option('--filter <words>', 'only rows with all of these words')
    .option('--runs', 'begin with the runs of flows')
    .addHelpText('after', examples)
    .action((options: TopOptions) =>
      session.withClient(async (client, { json }) => {
        const output = session.console.out as WriteStream;
        const isLive = !options.once && !json && output.isTTY === true && process.env['TERM'] !== 'dumb';
        const intervalMs = options.interval * 1_000;
        const view = firstView(options);
        const abort = new AbortController();
        const monitor = new Monitor(client, abort.signal);
        monitor.wantsAllAgents = !isLive || needsAllAgents(view);
        // The client retries, and explains a wrong address or token before the screen is taken.
        await client.get('/nodes?limit=1');
        await monitor.start().catch(lostAtStart);
        if (isLive) {
          const signal = await showLive({ monitor, view, intervalMs, output, abort });
          if (signal !== undefined) session.exitCode = 128 + constants.signals[signal];
          return;
        }
        await monitor.complete(intervalMs);
        const snapshot = monitor.snapshot();
        const width = (output.isTTY && output.columns) || Number.POSITIVE_INFINITY;
        const flows = snapshot.flows && { ...snapshot.flows, ...flowRowsOf(snapshot, view.filter) };
        const text = json
          ? printableJson({ ...snapshot, ...rowsOf(snapshot, view), flows })
          : reportOf(snapshot, view, width);
        output.write(`${text}\n`);
      }),
    );
}
