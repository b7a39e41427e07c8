import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { Client } from '../../cli/client/client.ts';
import type { Session } from '../../cli/client/session.ts';
import { defaultCommand } from '../../cli/options/default-command.ts';
import { duration, whole } from '../../cli/options/values.ts';
import { CommandRefused, UsageError } from '../../cli/output/command-error.ts';
import { bytesText, print, tableOf } from '../../cli/output/output.ts';
import { printable } from '../../cli/output/terminal-text.ts';
import { passphraseOption } from './cli/backup-file.ts';
import { type TakeOptions, takeBackup } from './cli/take-backup.ts';
import { isS3, listBackups } from './host/file/location.ts';
import type { BackupsAnswer, ScheduleAnswer } from './http.ts';
import type { scheduleLimits } from './limits.ts';

interface ScheduleOptions {
  cron?: string;
  timeZone?: string;
  every?: number;
  to?: string;
  keep?: number;
  encrypt?: boolean;
  unsafeUnencrypted?: boolean;
  partial?: boolean;
  off?: boolean;
}

/** The command line takes only types from the node; this type keeps the two limits equal. */
const everyMsMin: (typeof scheduleLimits)['everyMsMin'] = 5_000;

const timeText = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}Z`;

function scheduleText({ schedule }: ScheduleAnswer): string {
  if (schedule === null) return 'There is no schedule. "conclave backup schedule --help" says how to set one.';
  const {
    cron,
    time_zone: zone,
    every_ms: everyMs,
    to,
    keep,
    encrypt,
    partial,
    due_ms: dueMs,
    last,
    failure,
  } = schedule;
  const lacks = last?.missing ? `, PARTIAL: without ${last.missing} of the agents` : '';
  const lines = [
    `Schedule   ${cron === null ? `every ${(everyMs ?? 0) / 1_000} s` : `${cron} (${zone})`}${partial ? ', partial if need be' : ''}`,
    `Store      ${to}, the newest ${keep}`,
    `Encrypted  ${encrypt ? 'yes' : "no: the files have all data in the clear, and no keys of sites' links"}`,
    `Next       ${dueMs === null ? 'never' : timeText(dueMs)}`,
    `Last       ${last === null ? 'none' : `${timeText(last.taken_ms)}, ${bytesText(last.bytes)}${lacks}`}`,
    ...(failure === null ? [] : [`FAILED     ${timeText(failure.at_ms)}: ${failure.reason}`]),
  ];
  return lines.map(printable).join('\n');
}

function backupsText({ backups }: BackupsAnswer): string {
  if (backups.length === 0) return 'The store has no backups.';
  const rows = backups.map(({ due_ms: dueMs, bytes, location }) => [
    timeText(dueMs),
    bytesText(bytes),
    printable(location),
  ]);
  return tableOf(['TIME', 'SIZE', 'LOCATION'], rows);
}

/** Reads a store with the credentials in this process's environment: its cluster may be gone. */
async function listHere(store: string): Promise<BackupsAnswer> {
  const backups = await listBackups(isS3(store) ? store : resolve(store), process.env).catch((error: Error) => {
    throw new CommandRefused(`The store cannot be read: ${error.message}. Nothing was changed.`);
  });
  return { backups };
}

const schedulePath = '/backups/schedule';

function endedText({ schedule }: ScheduleAnswer): string {
  if (schedule === null) return 'There was no schedule. Nothing was changed.';
  return `The schedule has ended. Its backups stay in ${printable(schedule.to)}.`;
}

function changeSchedule(client: Client, { off, ...options }: ScheduleOptions): Promise<ScheduleAnswer> {
  if (Object.keys(options).length === 0) return off ? client.delete(schedulePath) : client.get(schedulePath);
  const { every, timeZone, unsafeUnencrypted, ...rest } = options;
  if (off || options.to === undefined || (every ?? options.cron) === undefined)
    throw new UsageError(
      'A schedule needs "--to" with "--cron" or "--every"; "--off" stands alone. Nothing was changed.',
    );
  return client.put(schedulePath, {
    ...rest,
    every_ms: every,
    time_zone: timeZone,
    unsafe_unencrypted: unsafeUnencrypted,
  });
}

const takeHelp = `
With a passphrase, from the file or from CONCLAVE_BACKUP_PASSPHRASE, the backup
is encrypted. Without one it has all data in the clear, and lacks the keys with
which a restored cluster takes over the links of sites.

Examples:
  conclave backup > cluster.backup
  conclave backup --out cluster.backup --passphrase-file passphrase.txt
  conclave backup --partial > what-is-left.backup`;

const listHelp = `
Examples:
  conclave backup list
  conclave backup list 's3://backups/prod?region=eu-west-1'`;

const scheduleHelp = `
The leader takes the backups, so every node needs the store, and its secrets in
the file that CONCLAVE_BACKUP_SECRETS_FILE names. The backups are encrypted with
CONCLAVE_BACKUP_PASSPHRASE from that file.

Examples:
  conclave backup schedule --every 6h --to /mnt/backups --keep 28
  conclave backup schedule --cron '30 2 * * *' --time-zone Europe/Berlin \\
    --to 's3://backups/prod?region=eu-west-1'`;

const partialOption = ['--partial', 'go on without agents whose state cannot be read'] as const;

export function registerBackup(program: Command, session: Session): void {
  const { console } = session;
  const backup = program
    .command('backup')
    .description('write the whole cluster into a file, now or by a schedule')
    .addHelpText('after', takeHelp);
  defaultCommand(backup, 'take')
    .description('write a backup to standard output or a file')
    .option('--out <file>', 'the file, which appears only when it is whole')
    .addOption(passphraseOption())
    .option(...partialOption)
    .addHelpText('after', takeHelp)
    .action((options: TakeOptions) =>
      // The upgrade of nodes that were started by hand begins with this command.
      session.run(async (globals) =>
        takeBackup(await Client.openAnyRelease(globals), console, { ...options, json: globals.json }),
      ),
    );
  backup
    .command('list')
    .argument('[store]', 'a folder or an s3:// URL to read from here, without a cluster')
    .description('show the schedule and the backups in its store')
    .addHelpText('after', listHelp)
    .action((store: string | undefined) => {
      if (store !== undefined)
        return session.run(async ({ json }) => {
          const answer = await listHere(store);
          print(console, json, answer, () => backupsText(answer));
        });
      return session.withClient(async (client, { json }) => {
        const answer = {
          ...(await client.get<ScheduleAnswer>(schedulePath)),
          ...(await client.get<BackupsAnswer>('/backups')),
        };
        print(console, json, answer, () => scheduleText(answer) + (answer.schedule ? `\n${backupsText(answer)}` : ''));
      });
    });
  registerSchedule(backup, session);
}

function registerSchedule(backup: Command, session: Session): void {
  backup
    .command('schedule')
    .description('show, set or end the schedule of backups')
    .option('--cron <expression>', 'the times, in five fields')
    .option('--time-zone <name>', 'IANA time zone of these times (default: UTC)')
    .addOption(
      new Option('--every <duration>', 'an interval instead, such as 6h')
        .argParser(duration(366, everyMsMin / 1_000))
        .conflicts(['cron', 'timeZone']),
    )
    .option('--to <store>', 'an absolute path on the nodes, or an s3:// URL')
    .option('--keep <count>', 'number of backups to keep (default: 7)', whole(1, 1_000))
    .addOption(new Option('--encrypt', 'the default').hideHelp().conflicts('unsafeUnencrypted'))
    .option('--unsafe-unencrypted', 'store all data in the clear, without a passphrase')
    .option(...partialOption)
    .option('--off', 'end the schedule; its backups stay')
    .addHelpText('after', scheduleHelp)
    .action((options: ScheduleOptions) =>
      session.withClient(async (client, { json }) => {
        // The answer to the removal is the same whether or not there was a schedule.
        const before = options.off && !json ? await client.get<ScheduleAnswer>(schedulePath) : undefined;
        const answer = await changeSchedule(client, options);
        print(session.console, json, answer, () => (before ? endedText(before) : scheduleText(answer)));
      }),
    );
}
