// The entry of dist/backup.mjs.

import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import type { KeyFiles } from '../../../host/network/key-files.ts';
import { fileText, isGarbled, withLineFeeds } from '../../../lib/file-text.ts';
import type { BackupService } from '../operations.ts';
import type { BackupSchedule, ScheduledBackups } from '../state.ts';
import { type Ask, beginCut, cutRecords, endCut } from './cut-records.ts';
import { listBackups } from './file/location.ts';
import { writeBackup } from './file/records.ts';
import { type BackupSecrets, passphraseName } from './file/store.ts';
import { dueMsOf, placeOf, type ScheduleHost, takeNextBackup } from './scheduled-backup.ts';

export interface NodeBackupsInit {
  ask: Ask;
  keyFiles(): KeyFiles;
  release: string;
  /** Has lines `NAME=value`. */
  secretsFile: string | undefined;
  /** The node's own variables for proxy and region. Those of the file come first. */
  variables?: BackupSecrets;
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
  const text = withLineFeeds(fileText(bytes)).replace(/=[ \t]+$/gm, '=');
  const secrets = parseEnv(text);
  checkPassphrase(text, secrets[passphraseName]);
  return secrets;
}

/**
 * Throws unless the passphrase is what its line shows. `parseEnv` ends a value at any `#`, for example, and the operator
 * would learn only at a restore that the passphrase does not open the backups.
 */
function checkPassphrase(text: string, passphrase: string | undefined): void {
  if (passphrase === undefined) return;
  const lines = [...text.matchAll(new RegExp(`^\\s*(?:export\\s+)?${passphraseName}\\s*=(.*)`, 'gm'))];
  const written = lines.at(-1)?.[1]?.trim();
  if (['', "'", '"'].some((quote) => written === quote + passphrase + quote) && !isGarbled(passphrase)) return;
  throw new Error(
    `${passphraseName} is not read as it is written: put it in single quotes, in UTF-8, without a comment`,
  );
}

async function check(host: ScheduleHost, schedule: BackupSchedule): Promise<void> {
  const nowMs = host.nowMs();
  if (dueMsOf({ schedule, setMs: nowMs, doneThroughMs: nowMs }, nowMs) === undefined)
    throw new Error('the cron expression names no time that will come');
  if (schedule.encrypt && !(await host.secrets())[passphraseName])
    throw new Error(
      `${passphraseName} is not set in the file of CONCLAVE_BACKUP_SECRETS_FILE, and only "--unsafe-unencrypted" does without it`,
    );
  const { store } = await placeOf(host, schedule);
  const probe = `.conclave-probe-${randomUUID()}`;
  await store.list();
  await store.write(probe, []);
  // A store that refuses deletions may have a retention of its own.
  await store.remove(probe).catch((error: Error) => host.warn(`old backups cannot be removed: ${error.message}`));
}

export function createNodeBackups(init: NodeBackupsInit): NodeBackups {
  const { ask, keyFiles, release, secretsFile, variables, warn } = init;
  const host: ScheduleHost = {
    ask,
    release,
    warn,
    keys: () => ({ tokenPublicKeysPem: keyFiles().tokenPublicKeysPem }),
    secrets: async () => ({ ...variables, ...(await readSecrets(secretsFile)) }),
    nowMs: Date.now,
    pause: (ms, signal) => delay(ms, undefined, { signal, ref: false }).catch(() => undefined),
  };
  return {
    async *take(options) {
      const cut = await beginCut(host, options);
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
