import type { StoredFile } from './store.ts';

/** A scheduled backup, as its name describes it. */
export interface ListedBackup extends StoredFile {
  cluster: string;
  /** When it was due, ms since 1970. */
  dueMs: number;
  isPartial: boolean;
}

const pattern = /^conclave-(.+)-(\d{4}-\d\d-\d\dT\d\d)(\d\d)(\d\d)Z(\.partial)?\.backup(\.\w+\.unfinished)?$/;

const inName = (cluster: string): string => cluster.replaceAll(/[^\w.]/g, '_');

export function backupName(cluster: string, dueMs: number, isPartial: boolean): string {
  const time = new Date(dueMs).toISOString().slice(0, 19).replaceAll(':', '');
  return `conclave-${inName(cluster)}-${time}Z${isPartial ? '.partial' : ''}.backup`;
}

/** The files that schedules wrote, newest first. */
function named(files: readonly StoredFile[]): (ListedBackup & { isUnfinished: boolean })[] {
  const all = files.flatMap((file) => {
    const [, cluster, hour, minute, second, partial, unfinished] = pattern.exec(file.name) ?? [];
    const dueMs = Date.parse(`${hour}:${minute}:${second}Z`);
    if (cluster === undefined || Number.isNaN(dueMs)) return [];
    return [{ ...file, cluster, dueMs, isPartial: partial !== undefined, isUnfinished: unfinished !== undefined }];
  });
  return all.sort((a, b) => b.dueMs - a.dueMs);
}

/** The backups of all clusters among the files of a store, newest first. */
export const backupsIn = (files: readonly StoredFile[]): ListedBackup[] =>
  named(files).flatMap(({ isUnfinished, ...backup }) => (isUnfinished ? [] : [backup]));

/**
 * The files that a cluster removes once `stored` is there: all but the newest `keep` backups, and what a node left that
 * died while it wrote. Partial backups are counted apart, so that they displace no whole one. Files of later times, of
 * other clusters and of other programs stay.
 */
export function outdated(files: readonly StoredFile[], stored: string, keep: number): string[] {
  const all = named(files);
  const newest = all.find(({ name }) => name === stored);
  const own = all.filter(({ cluster, dueMs }) => cluster === newest?.cluster && dueMs <= newest.dueMs);
  const kept = [false, true].flatMap((kind) =>
    own.filter(({ isPartial, isUnfinished }) => isPartial === kind && !isUnfinished).slice(0, keep),
  );
  return own.filter((file) => !kept.includes(file)).map(({ name }) => name);
}
