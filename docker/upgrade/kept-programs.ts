import { randomUUID } from 'node:crypto';
import { constants, existsSync } from 'node:fs';
import { copyFile, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { buildOf, noteOf, readProgram, runtimeFilesOf } from '../program.ts';

export const keptProgramsDirectory = (home: string): string => join(home, 'programs');

const buildPattern = /^[0-9a-f]{12}$/;
const partPattern = /^\.part-[0-9a-f-]{36}$/;

/**
 * The copies of programs in a cluster's state directory, each in a directory with the name of its build. An update of the
 * package overwrites the program that the nodes were started from, so without a copy there would be no way back.
 */
export class KeptPrograms {
  readonly #directory: string;

  constructor(home: string) {
    this.#directory = keptProgramsDirectory(home);
  }

  directoryOf(build: string): string {
    return join(this.#directory, build);
  }

  has(build: string): boolean {
    return existsSync(this.directoryOf(build));
  }

  async builds(): Promise<string[]> {
    return (await this.#names()).filter((name) => buildPattern.test(name));
  }

  /** Copies the program in a directory, unless it is kept already, and returns its build. */
  async keep(directory: string): Promise<string> {
    const program = await readProgram(directory);
    const build = buildOf(program.hash);
    await this.add(build, async (placeOf) => {
      for (const file of await runtimeFilesOf(directory))
        await copyFile(join(directory, file), await placeOf(file), constants.COPYFILE_FICLONE);
      await writeFile(await placeOf('build.json'), noteOf(program));
    });
    return build;
  }

  /** Has `fill` write the files of a build that is not kept yet. The build appears with all its files, or not at all. */
  async add(build: string, fill: (placeOf: (file: string) => Promise<string>) => Promise<void>): Promise<void> {
    if (this.has(build)) return;
    const part = join(this.#directory, `.part-${randomUUID()}`);
    try {
      await fill(async (file) => {
        await mkdir(dirname(join(part, file)), { recursive: true, mode: 0o700 });
        return join(part, file);
      });
      await rename(part, this.directoryOf(build));
    } catch (error) {
      await rm(part, { recursive: true, force: true });
      if (!this.has(build)) throw error;
    }
  }

  /** Removes all builds but these, and the copies that a killed command left unfinished. */
  async keepOnly(builds: readonly (string | undefined)[]): Promise<void> {
    const isOwn = (name: string): boolean => buildPattern.test(name) || partPattern.test(name);
    for (const name of (await this.#names()).filter((one) => isOwn(one) && !builds.includes(one)))
      await rm(join(this.#directory, name), { recursive: true, force: true });
  }

  #names(): Promise<string[]> {
    return readdir(this.#directory).catch((): string[] => []);
  }
}
