import { existsSync, mkdirSync, mkdtempSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { chmod, lstat, mkdir, opendir, readdir, rename, rmdir, unlink } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

function isInPackage(directory: string): boolean {
  const parent = dirname(directory);
  return parent !== directory && (existsSync(join(parent, 'package.json')) || isInPackage(parent));
}

/**
 * Gives a directory an empty `package.json` if there is one above it, as when the state folder lies in a project. Node
 * runs no script whose nearest `package.json` it cannot read, and npm would install beside that file. Returns the files
 * that a confined process must be able to read. Throws the file system's error.
 */
export function endPackageScope(directory: string): string[] {
  if (!isInPackage(resolve(directory))) return [];
  const file = join(directory, 'package.json');
  if (!statSync(file, { throwIfNoEntry: false })?.size) writeFileSync(file, '{}\n');
  return [file];
}

/** Programs of an agent may still write for a moment after they were killed. */
const pauseMs = 200;
const trashSuffix = '.removed';
const mb = 1024 * 1024;
/** Size of the files in a working directory. */
export const mbMaxDefault = 1_024;
/** Disk space that each file takes at least, however small it is. */
const fileBytesMin = 4_096;
const blockBytes = 512;
const roundMsDefault = 5_000;
/** Largest share of the time that is spent on measuring directories. */
const lookingShare = 0.1;

export interface ScratchInit {
  directory: string;
  /** Called once, with the reason, when something cannot be removed. It stays until the next start. */
  trouble(reason: string): void;
  /**
   * Limit for the directory of one agent, MB. Measured at intervals, so an agent that writes fast exceeds it for a
   * while.
   */
  mbMax?: number | undefined;
  /** Time in which every directory is measured once, unless measuring takes too large a share of the time. */
  roundMs?: number | undefined;
}

/** Aborts the signal of the code that works, with this reason. */
type Warn = (why: string) => void;
/** Code that was warned has this long to remove files. */
const graceMs = 500;

/** Working directories of agents. Each exists for as long as its agent runs. */
export class Scratch {
  readonly #directory: string;
  readonly #mbMax: number;
  readonly #roundMs: number;
  readonly #trouble: (reason: string) => void;
  /** Callbacks for directories that exceed the limit, by path. The directory that was measured last is at the end. */
  readonly #callbacks = new Map<string, { tooMuch(mbMax: number): void; warn: Warn | undefined }>();
  #isLooking = false;
  #isTold = false;
  /** Removals run one after the other, because the node needs the disk first. */
  #lastRemoval: Promise<void> = Promise.resolve();

  /** Removes what an earlier start left behind. Throws the file system's error when the directory cannot be created. */
  constructor({ directory, trouble, mbMax = mbMaxDefault, roundMs = roundMsDefault }: ScratchInit) {
    this.#directory = directory;
    this.#mbMax = mbMax;
    this.#roundMs = roundMs;
    this.#trouble = trouble;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    for (const left of readdirSync(directory, { withFileTypes: true })) {
      this.remove(join(directory, left.name), left.isDirectory());
    }
  }

  /** Limit for one directory, MB. */
  get mbMax(): number {
    return this.#mbMax;
  }

  /**
   * Creates a directory. `tooMuch` is called once if the directory still exceeds the limit after `warn`. Throws the file
   * system's error.
   */
  make(tooMuch: (mbMax: number) => void, warn?: Warn): string {
    const path = mkdtempSync(join(this.#directory, 'agent-'));
    endPackageScope(path);
    this.#callbacks.set(path, { tooMuch, warn });
    if (!this.#isLooking) void this.#lookAround();
    return path;
  }

  /** Measures the directories one after the other, with long pauses, because the node needs the disk first. */
  async #lookAround(): Promise<void> {
    this.#isLooking = true;
    for (let tookMs = 0; this.#callbacks.size > 0;) {
      await delay(Math.max(this.#roundMs / this.#callbacks.size, tookMs / lookingShare), undefined, { ref: false });
      const [next] = this.#callbacks;
      if (next === undefined) break;
      const [path, callbacks] = next;
      const begunMs = performance.now();
      let isTooMuch = await holdsMore(path, this.#mbMax * mb);
      tookMs = performance.now() - begunMs;
      if (isTooMuch && callbacks.warn !== undefined && this.#callbacks.has(path)) {
        callbacks.warn(`the agent's directory exceeded its limit of ${this.#mbMax} MB of files`);
        await delay(graceMs, undefined, { ref: false });
        isTooMuch = await holdsMore(path, this.#mbMax * mb);
      }
      if (!this.#callbacks.delete(path)) continue;
      if (isTooMuch) callbacks.tooMuch(this.#mbMax);
      else this.#callbacks.set(path, callbacks);
    }
    this.#isLooking = false;
  }

  /** Removes a directory or file in the background, since an agent may leave many files. */
  remove(path: string, isDirectory = true): void {
    this.#callbacks.delete(path);
    this.#lastRemoval = this.#lastRemoval.then(async () => {
      if ((await removeScratch(path, isDirectory)) === undefined) return;
      await delay(pauseMs);
      const reason = await removeScratch(path, isDirectory);
      if (reason === undefined || this.#isTold) return;
      this.#isTold = true;
      this.#trouble(reason);
    });
  }

  /** Resolves when everything is removed that can be. Never rejects. */
  settled(): Promise<void> {
    return this.#lastRemoval;
  }
}

/**
 * Whether the files below a directory take more disk space than `bytesMax`. Files that disappear meanwhile do not
 * count. Never rejects.
 */
async function holdsMore(directory: string, bytesMax: number): Promise<boolean> {
  let bytes = 0;
  const directories = [directory];
  for (const path of directories) {
    try {
      for await (const entry of await opendir(path)) {
        const at = join(path, entry.name);
        if (entry.isDirectory()) directories.push(at);
        const found = await lstat(at).catch(() => undefined);
        // A file with several hard links counts once.
        if (found !== undefined) bytes += Math.max(fileBytesMin, (found.blocks * blockBytes) / found.nlink);
        if (bytes > bytesMax) return true;
      }
    } catch {
      // The directory was removed or cannot be read.
    }
  }
  return false;
}

/**
 * A program of the agent may have outlived it, and could replace a folder by a link to the node's data while the removal
 * descends into it. So the entries are first moved to where no confined process can change them. Never rejects.
 */
async function removeScratch(path: string, isDirectory: boolean): Promise<string | undefined> {
  if (!isDirectory || path.endsWith(trashSuffix)) return removeTree(path, isDirectory);
  const trash = path + trashSuffix;
  let reason: string | undefined;
  try {
    await chmod(path, 0o700);
    for (const entry of await readdir(path, { withFileTypes: true })) {
      await mkdir(trash, { recursive: true });
      // Moving a directory needs the permission to write it.
      if (entry.isDirectory()) await chmod(join(path, entry.name), 0o700);
      await rename(join(path, entry.name), join(trash, entry.name));
    }
    await rmdir(path);
  } catch (error) {
    reason = reasonOf(error);
  }
  return (await removeTree(trash, true)) ?? reason;
}

/** Removes as much as possible, and returns the reason if something is left. Never rejects. */
async function removeTree(path: string, isDirectory: boolean): Promise<string | undefined> {
  try {
    if (!isDirectory) {
      await unlink(path);
      return undefined;
    }
    // Some programs, such as package managers, leave directories without write permission.
    await chmod(path, 0o700);
    let reason: string | undefined;
    for (const entry of await readdir(path, { withFileTypes: true })) {
      const stays = await removeTree(join(path, entry.name), entry.isDirectory());
      reason ??= stays;
    }
    if (reason === undefined) await rmdir(path);
    return reason;
  } catch (error) {
    return reasonOf(error);
  }
}

/** Undefined if the file has gone by itself. */
function reasonOf(error: unknown): string | undefined {
  const { code, message } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' ? undefined : message;
}
