/**
 * Whether an error of LevelDB says that another process holds the lock. Other problems with the lock file have other
 * messages.
 */
export const isLockHeld = (cause: string): boolean =>
  /already held by process|Resource temporarily unavailable/.test(cause);

/** Whether an error of LevelDB reports corruption. A path that contains the word does not count. */
export const isCorruption = (cause: string): boolean => /(^|: )Corruption: /.test(cause);

const removeAndStart =
  "Remove this node's data directory and start it again: it joins as a new member and gets its state from the others.";

/**
 * The store differs from what was written. The node must not join with it, because it could break its promises, such as
 * its votes.
 */
export class StoreDamaged extends Error {
  override readonly name = 'StoreDamaged';

  /** The damage, without the directory and without advice. */
  readonly what: string;

  constructor(directory: string, what: string, next = removeAndStart) {
    super(`The store in ${directory} is damaged: ${what}. Nothing was changed. ${next}`);
    this.what = what;
  }
}

/** Another process has the store open. */
export class StoreBusy extends Error {
  override readonly name = 'StoreBusy';

  constructor(directory: string) {
    super(`The store in ${directory} is in use: another node runs on it. Nothing was changed. Stop that one first.`);
  }
}

/** The store was written by another version of this program. */
export class StoreOutdated extends Error {
  override readonly name = 'StoreOutdated';

  constructor(directory: string, version: number, versionRead: number) {
    super(
      `The store in ${directory} was written by another version of this program: its records are of version ${version}, ` +
        `this one reads version ${versionRead}. Nothing was changed. Start the node with the program that wrote it, or ` +
        "remove this node's data directory: it joins as a new member and gets its state from the others.",
    );
  }
}

/** The disk is full. Every acknowledged write is kept. */
export class StoreFull extends Error {
  override readonly name = 'StoreFull';

  constructor(directory: string) {
    super(
      `The disk under ${directory} is full. Nothing that was acknowledged is lost, and nothing more is written. ` +
        'Free some space and start again what has ended.',
    );
  }
}

/** The store cannot be opened or written for another reason. */
export class StoreUnavailable extends Error {
  override readonly name: string = 'StoreUnavailable';

  constructor(directory: string, reason: string) {
    super(
      `The store in ${directory} cannot be used: ${reason}. Nothing that was acknowledged is lost. ` +
        'See to the disk and the permissions of the directory, and start again what has ended.',
    );
  }
}

/**
 * A write of a running node failed, and the cause may pass. Another start is as safe as one after a crash: the write was
 * not acknowledged, the start checks the store, and LevelDB writes what it reads from its log to a new, synced file.
 */
export class StoreWriteFailed extends StoreUnavailable {
  override readonly name = 'StoreWriteFailed';
}

/** Whether an error of `node:fs` says that the disk is full. */
export const isDiskFull = (error: unknown): boolean =>
  ['ENOSPC', 'EDQUOT'].includes((error as NodeJS.ErrnoException | undefined)?.code ?? '');

/**
 * Returns the exit code for an error, after sysexits.h: 65 for a damaged store, 73 for one that is in use, of another
 * version or cannot be opened, 74 for a full disk or a failed write, 70 for any other error.
 */
export function storeExitCode(error: unknown): number {
  if (error instanceof StoreDamaged) return 65;
  if (error instanceof StoreFull || error instanceof StoreWriteFailed || isDiskFull(error)) return 74;
  return [StoreBusy, StoreOutdated, StoreUnavailable].some((kind) => error instanceof kind) ? 73 : 70;
}

export function causeOf(error: unknown): string {
  const { message, cause } = error as Error;
  return cause instanceof Error ? `${message}: ${cause.message}` : String(message);
}

export function diskError(directory: string, error: unknown, Otherwise = StoreUnavailable): Error {
  const cause = causeOf(error);
  return /No space left|disk is full|ENOSPC|EDQUOT|quota/i.test(cause)
    ? new StoreFull(directory)
    : new Otherwise(directory, cause);
}
