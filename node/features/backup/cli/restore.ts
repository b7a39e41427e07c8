import type { Command } from 'commander';
import { Client } from '../../../cli/client/client.ts';
import type { Globals, Session } from '../../../cli/client/session.ts';
import { Deletion, yesOption } from '../../../cli/commands/deletion.ts';
import { loadBundle } from '../../../cli/commands/load-bundle.ts';
import { CommandRefused, UsageError } from '../../../cli/output/command-error.ts';
import { confirm } from '../../../cli/output/confirm.ts';
import { bytesText, print } from '../../../cli/output/output.ts';
import { StatusLine } from '../../../cli/output/progress-view.ts';
import { BackupError } from '../host/file/frames.ts';
import type { BackupRecord } from '../host/file/records.ts';
import { readBackup, SummaryBuilder } from '../host/file/records.ts';
import type * as Bundle from '../host/opened-backup.ts';
import { backupText, backupWarnings, openBackup, passphraseOption, readPassphrase } from './backup-file.ts';
import { type ReadPieces, RestoreClient } from './restore-client.ts';
import {
  type AgentOptions,
  abandon,
  agentRestore,
  type ClusterOptions,
  clusterRestore,
  dryRun,
  type Job,
  resume,
} from './restore-jobs.ts';

const help = `
Without --agent, the cluster has to be empty. The whole file is verified before
the first change. An interrupted restore is finished by running it again.
What is restored is paused: it can be read, and nothing runs or is sent until
--resume or --take-over. Nodes, tokens and accounts stay behind.

Examples:
  conclave restore shop.backup --dry-run
  conclave up 3 && conclave restore shop.backup --take-over
  conclave restore shop.backup && conclave runs && conclave restore --abandon
  ssh vault cat shop.backup | conclave restore -
  conclave restore shop.backup --agent cart-7 --as cart-7-monday
  conclave restore shop.backup --agent cart-7 --replace
  conclave restore --resume --agent cart-7`;

interface Given extends Partial<AgentOptions>, ClusterOptions {
  dryRun?: boolean;
  abandon?: boolean;
  yes?: boolean;
  passphraseFile?: string;
}

/** What is wrong with the options, and what to do; undefined if they fit together. */
function misuseOf(location: string | undefined, given: Given): [wrong: string, next: string] | undefined {
  const { agent, as, replace, takeOver, unsafeOldTokens, dryRun } = given;
  if (agent === undefined && (as !== undefined || replace))
    return ['"--as" and "--replace" are about one agent', 'Add "--agent <name>"'];
  if (agent !== undefined && (takeOver || unsafeOldTokens))
    return [`"${takeOver ? '--take-over' : '--unsafe-old-tokens'}" is about a whole cluster`, 'Leave out "--agent"'];
  if (given.abandon && (given.resume || location !== undefined))
    return ['"--abandon" takes neither a backup nor "--resume"', 'Run "conclave restore --abandon" alone'];
  const needsFile = as !== undefined || replace || takeOver || unsafeOldTokens || dryRun;
  if (location === undefined && (needsFile || !(given.resume || given.abandon)))
    return ['The backup is missing', 'Name its file; only "--resume" and "--abandon" need none'];
  return undefined;
}

/** Registers `conclave restore`. */
export function registerRestore(program: Command, session: Session): void {
  program
    .command('restore')
    .argument('[backup]', 'a file, an s3:// URL, or - for standard input')
    .description('restore a backup into a new cluster, or one agent into any; it is paused until it is resumed')
    .option('--agent <name>', 'restore only this agent, with its type if that is missing')
    .option('--as <name>', 'give that agent another name')
    .option('--replace', 'delete an agent that has the name, with its state')
    .option(...yesOption)
    .option('--resume', 'let the restored cluster or agent run')
    .option('--take-over', 'the old cluster is gone: resume, with its sites, its link to home and its backup schedule')
    .option('--abandon', 'delete what was restored and has not been resumed')
    .option(
      '--unsafe-old-tokens',
      "let the old cluster's tokens and accounts count, also those revoked after the backup",
    )
    .option('--dry-run', 'say what is in the backup and what would happen')
    .addOption(passphraseOption())
    .addHelpText('after', help)
    .action((location: string | undefined, given: Given) =>
      session.run(async (globals) => {
        const misuse = misuseOf(location, given);
        if (misuse !== undefined) throw new UsageError(`${misuse[0]}. Nothing was changed. ${misuse[1]}.`);
        if (location === undefined) return endPause(session, globals, given);
        const bundle = await loadBundle<typeof Bundle>('restore.mjs');
        await restore(session, globals, bundle, location, given).catch((error) => {
          const isOfFile = error instanceof BackupError || error instanceof bundle.BackupUnusable;
          throw isOfFile ? new CommandRefused(error.message) : error;
        });
      }),
    );
}

async function endPause({ console }: Session, globals: Globals, given: Given): Promise<void> {
  const cluster = new RestoreClient(await Client.open(globals));
  const { text, ...done } = given.abandon
    ? await abandon(cluster, given.agent, (statement) => confirm(statement, given, console))
    : await resume(cluster, given.agent);
  print(console, globals.json, { ok: true, ...done }, () => text);
}

async function restore(session: Session, globals: Globals, bundle: typeof Bundle, location: string, given: Given) {
  const { agent, as, replace } = given;
  const passphrase = await readPassphrase(given);
  const connect = async (options = globals) => new RestoreClient(await Client.open(options));
  // A missing cluster is reported before a long file is read.
  const cluster = given.dryRun ? undefined : await connect();
  const input = await openBackup(location, cluster !== undefined);
  const line = new StatusLine(session.console, globals.json !== true);
  try {
    const builder = new SummaryBuilder();
    const onOpened = (file: object) => Object.assign(builder.sums, file);
    async function* verified(): AsyncGenerator<BackupRecord> {
      for await (const record of readBackup(input.read(), { passphrase, onOpened })) {
        builder.add(record);
        line.show(() => `verified ${builder.sums.agents.length} agents, ${bytesText(builder.sums.agentBytes)}`);
        yield record;
      }
    }
    const backup = await bundle.OpenedBackup.read(verified());
    const read: ReadPieces = (options) => bundle.piecesIn(readBackup(input.read(), { passphrase }), options);
    const summary = builder.summary();
    const job: Job =
      agent === undefined
        ? clusterRestore(backup, read, line, given)
        : agentRestore(
            backup,
            read,
            line,
            { agent, as, replace, resume: given.resume },
            new Deletion({ yes: given.yes, mayAsk: location !== '-' }, session.console),
          );
    if (cluster === undefined) {
      const { text, ...would } = await dryRun(job, () => connect({ timeout: 3, ...globals }));
      line.clear();
      const json = { id: backup.id, backup: summary, ...would, text };
      return print(session.console, globals.json, json, () => `${backupText(summary)}\n\n${text}`);
    }
    const { text, ...done } = await job.run(cluster);
    line.clear();
    const warnings = agent === undefined ? backupWarnings(summary) : [];
    print(session.console, globals.json, { ok: true, ...done }, () => [text, ...warnings].join('\n'));
  } finally {
    line.clear();
    await input.close();
  }
}
