import { Cron } from 'croner';
import { scheduleLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import type { BackupSchedule, ScheduledBackups, StoredBackup } from '../state.ts';
import { beginCut, type CutSource, cutRecords, endCut, reasonIn } from './cut-records.ts';
import { encrypted } from './file/encryption.ts';
import { openStore } from './file/location.ts';
import { type BackupRecord, writeBackup } from './file/records.ts';
import { type BackupSecrets, backupName, outdated, passphraseName, type Store } from './file/store.ts';

function checkTimeZone(timeZone: string): void {
  try {
    new Intl.DateTimeFormat('en', { timeZone }).format(0);
  } catch {
    throw new Error(`"${timeZone}" is no time zone, such as Europe/Berlin`);
  }
}

/**
 * The time of the schedule that is to get the next backup, ms since 1970; undefined if there is none. Of the times that
 * were missed only the last counts. Throws for a malformed expression or an unknown time zone.
 */
export function dueMsOf(
  { schedule: { when }, setMs, doneThroughMs }: Pick<ScheduledBackups, 'schedule' | 'setMs' | 'doneThroughMs'>,
  nowMs: number,
): number | undefined {
  if ('everyMs' in when) {
    const passed = (untilMs: number): number => Math.floor((untilMs - setMs) / when.everyMs);
    return setMs + Math.max(passed(doneThroughMs) + 1, passed(nowMs)) * when.everyMs;
  }
  // Croner would take a text with a colon for a single date.
  if (when.cron.includes(':')) throw new Error('a cron expression has five fields');
  checkTimeZone(when.timeZone);
  const cron = new Cron(when.cron, { timezone: when.timeZone, mode: '5-part' });
  const nextMs = cron.nextRun(new Date(doneThroughMs))?.getTime();
  if (nextMs === undefined || nextMs > nowMs) return nextMs;
  return Math.max(nextMs, cron.previousRuns(1, new Date(nowMs))[0]?.getTime() ?? 0);
}

export interface ScheduleHost extends CutSource {
  /** Reads the node's file anew, so that credentials can change while it runs. */
  secrets(): Promise<BackupSecrets>;
  warn(text: string): void;
  /** Wall clock, ms since 1970. */
  nowMs(): number;
  /** Ends early, without an error, when the signal is aborted. */
  pause(ms: number, signal: AbortSignal): Promise<void>;
}

const attemptsMax = 3;
const retryMs = 20_000;
/** The wall clock may be set while a timer runs. */
const pauseMsMax = 60_000;
const recordRetryMs = 1_000;

/** The store of a schedule, and its passphrase. Throws if this node lacks a secret. */
export async function placeOf(host: ScheduleHost, { to, encrypt }: BackupSchedule) {
  const secrets = await host.secrets();
  const passphrase = encrypt ? secrets[passphraseName] : undefined;
  if (encrypt && !passphrase) throw new Error(`${passphraseName} is not set`);
  return { store: openStore(to, secrets), passphrase };
}

async function* until(signal: AbortSignal, records: AsyncIterable<BackupRecord>): AsyncGenerator<BackupRecord> {
  for await (const record of records) {
    signal.throwIfAborted();
    yield record;
  }
}

/** Old backups are removed only after a new one is stored. One that stays is no reason to call the new one failed. */
async function prune(host: ScheduleHost, store: Store, stored: string, keep: number): Promise<void> {
  try {
    for (const name of outdated(await store.list(), stored, keep)) await store.remove(name);
  } catch (error) {
    host.warn(`old backups cannot be removed: ${(error as Error).message}`);
  }
}

async function takeOnce(
  host: ScheduleHost,
  schedule: BackupSchedule,
  dueMs: number,
  signal: AbortSignal,
): Promise<StoredBackup> {
  const { store, passphrase } = await placeOf(host, schedule);
  const cut = await beginCut(host, { partial: schedule.partial, hasLinkKeys: passphrase !== undefined });
  const { cluster, takenMs, missing } = cut;
  const name = backupName(cluster, dueMs, missing.length > 0);
  const plain = writeBackup(until(signal, cutRecords(host, cut)));
  const written = store.write(name, passphrase === undefined ? plain : encrypted(plain, passphrase));
  const bytes = await written.finally(() => endCut(host, cut));
  if (passphrase === undefined) host.warn(`the backup ${name} is not encrypted, and has no keys of sites' links`);
  await prune(host, store, name, schedule.keep);
  return { name, bytes, takenMs, missing: missing.length };
}

/** Makes a few attempts, unless the next backup of the schedule comes as soon. */
async function take(
  host: ScheduleHost,
  backups: ScheduledBackups,
  dueMs: number,
  signal: AbortSignal,
): Promise<Input<'recordBackup'>['outcome']> {
  const followingMs = dueMsOf({ ...backups, doneThroughMs: dueMs }, dueMs) ?? Number.POSITIVE_INFINITY;
  for (let attempts = 1; ; attempts++) {
    try {
      signal.throwIfAborted();
      return await takeOnce(host, backups.schedule, dueMs, signal);
    } catch (error) {
      const reason = (reasonIn(error as object) ?? (error as Error).message).slice(0, scheduleLimits.textLengthMax);
      if (signal.aborted || attempts === attemptsMax || host.nowMs() + retryMs >= followingMs) return { reason };
      host.warn(`the scheduled backup is tried again in ${retryMs / 1_000} s: ${reason}`);
      await host.pause(retryMs, signal);
    }
  }
}

/**
 * Waits for the next time of a schedule, takes its backup, and records the outcome in the log. `signal` is aborted when
 * this node no longer leads, or the log has another schedule or outcome. A leader that follows finds the same time due,
 * and replaces the file if there is one.
 */
export async function takeNextBackup(
  host: ScheduleHost,
  backups: ScheduledBackups,
  signal: AbortSignal,
): Promise<void> {
  let dueMs = dueMsOf(backups, host.nowMs());
  while (dueMs !== undefined && dueMs > host.nowMs() && !signal.aborted) {
    await host.pause(Math.min(dueMs - host.nowMs(), pauseMsMax), signal);
    dueMs = dueMsOf(backups, host.nowMs());
  }
  if (dueMs === undefined) return;
  const outcome = await take(host, backups, dueMs, signal);
  while (!signal.aborted && !(await host.ask({ type: 'recordBackup', setMs: backups.setMs, dueMs, outcome })).ok)
    await host.pause(recordRetryMs, signal);
}
