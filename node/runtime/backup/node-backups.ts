// The entry of dist/backup.mjs.
import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import type { BackupService } from '../../backup/service.ts';
import { listBackups } from '../../backup/stores/location.ts';
import type { BackupSecrets } from '../../backup/stores/store.ts';
import { writeBackup } from '../../backup/writer.ts';
import type { BackupSchedule, ScheduledBackups } from '../../core/model/backup/schedule.ts';
import { fileText, withLineFeeds } from '../../core/primitives/file-text.ts';
import type { KeyFiles } from '../network/key-files.ts';
import { type Ask, beginCut, cutRecords, endCut } from './cut-records.ts';
import { dueMsOf } from './due-times.ts';
import { placeOf, type ScheduleHost, takeNextBackup } from './scheduled-backup.ts';

export interface NodeBackupsInit {
  ask: Ask;
  keyFiles(): KeyFiles;
  release: string;
  /** Has lines `NAME=value`. */
  secretsFile: string | undefined;
  warn(text: string): void;
}

export interface NodeBackups extends BackupService {
  takeNext(backups: ScheduledBackups, signal: AbortSignal): Promise<void>;
}

async function readSecrets(file: string | undefined): Promise<BackupSecrets> {
  if (file === undefined) return {};
  const bytes = await readFile(file).catch((error: NodeJS.ErrnoException) => {
    throw new Error(`the file of CONCLAVE_BACKUP_SECRETS_FILE cannot be read (${error.code})`);
  });
  // `parseEnv` takes the next line for the value when only blanks follow the equals sign.
  return parseEnv(withLineFeeds(fileText(bytes)).replace(/=[ \t]+$/gm, '='));
}

async function check(host: ScheduleHost, schedule: BackupSchedule): Promise<void> {
  const nowMs = host.nowMs();
  if (dueMsOf({ schedule, setMs: nowMs, doneThroughMs: nowMs }, nowMs) === undefined)
    throw new Error('the cron expression names no time that will come');
  const { store } = await placeOf(host, schedule);
  const probe = `.conclave-probe-${randomUUID()}`;
  await store.list();
  await store.write(probe, []);
  // A store that refuses deletions may have a retention of its own.
  await store.remove(probe).catch((error: Error) => host.warn(`old backups cannot be removed: ${error.message}`));
}

export function createNodeBackups({ ask, keyFiles, release, secretsFile, warn }: NodeBackupsInit): NodeBackups {
  const host: ScheduleHost = {
    ask,
    release,
    warn,
    keys() {
      const { networkKey, tokenPublicKeysPem } = keyFiles();
      return { networkKey: networkKey ? Buffer.from(networkKey).toString('base64') : null, tokenPublicKeysPem };
    },
    secrets: () => readSecrets(secretsFile),
    nowMs: Date.now,
    pause: (ms, signal) => delay(ms, undefined, { signal, ref: false }).catch(() => undefined),
  };
  return {
    async *take(partial) {
      const cut = await beginCut(host, partial);
      try {
        yield* writeBackup(cutRecords(host, cut));
      } finally {
        await endCut(host, cut);
      }
    },
    check: (schedule) => check(host, schedule),
    list: async (store) => listBackups(store, await host.secrets()),
    dueMs: (backups) => dueMsOf(backups, host.nowMs()),
    takeNext: (backups, signal) => takeNextBackup(host, backups, signal),
  };
}
