import type { WriteStream } from 'node:tty';
import type { Command } from 'commander';
import type { Globals, Session } from '../client/session.ts';
import { onInterrupt } from '../output/interrupt.ts';
import { StatusLine } from '../output/progress-view.ts';
import { printableJson } from '../output/terminal-text.ts';
import { leftovers } from '../verify/failure-phases.ts';
import type { Trial } from '../verify/phase.ts';
import { outcomeText, phaseText, runPhases } from '../verify/run.ts';

const timeoutSDefault = 15;

const examples = `
Phases: runtime (engine or processes), addresses (names and ports), token,
members, leader, confinement, deployment, task, move, lost-node, sites, cleanup.
The run deploys one small agent and deletes it again, also after Ctrl-C.

Examples:
  conclave verify
  conclave verify --with-failures
  conclave verify --admin node-1.example.org:8000 --token "$token" --json

Exit codes: 0 no phase failed, 1 a phase failed, 3 no node answers or there is
no leader, 130 interrupted.`;

/** Registers `conclave verify`, which checks a deployment in phases. */
export function registerVerify(program: Command, session: Session): void {
  program
    .command('verify')
    .description('check a deployment in phases, and say what to do about each failure')
    .option('--with-failures', 'also kill a node and start it again; its agents pause and move')
    .addHelpText('after', examples)
    .action(({ withFailures = false }: { withFailures?: boolean }) =>
      session.run((globals) => verify(session, { ...globals, withFailures })),
    );
}

async function verify(session: Session, options: Globals & { withFailures: boolean }): Promise<void> {
  const { console } = session;
  const { json, timeout = timeoutSDefault } = options;
  const abort = new AbortController();
  const { signal } = abort;
  const trial: Trial = { options, withinMs: timeout * 1_000, signal, nodes: [], entries: [], hasFailed: false };
  const columns = (console.out.isTTY && (console.out as WriteStream).columns) || Number.POSITIVE_INFINITY;
  const isLive = console.out.isTTY === true && !json;
  const status = new StatusLine(console, isLive);
  const interrupt = (): void => {
    abort.abort();
    status.clear();
    const left = leftovers(trial);
    if (left !== '') console.err.write(`\nCleaning up. If a second Ctrl-C prevents that: ${left}\n`);
  };
  using listening = onInterrupt(interrupt);
  const end = (): void => abort.abort();
  process.on('SIGTERM', end).on('SIGHUP', end);
  listening.defer(() => void process.off('SIGTERM', end).off('SIGHUP', end));
  listening.defer(() => status.clear());
  const { report, exitCode } = await runPhases(trial, {
    onStart: (name) => status.show(() => `${name} …`),
    onEnd(phase) {
      status.clear();
      if (isLive) console.out.write(`${phaseText(phase, columns)}\n`);
    },
  });
  const phases = isLive ? [] : report.phases.map((phase) => phaseText(phase, columns));
  console.out.write(`${json ? printableJson(report) : [...phases, outcomeText(report)].join('\n')}\n`);
  session.exitCode = exitCode;
}
