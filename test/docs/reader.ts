import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { type Block, blocksOf, fileOf, isSource, linesOf, root } from './manual.ts';

/** The packages that the manual tells its readers to install. */
const packages = ['@types/node', '@a2a-js/sdk', 'openai'];

/** Stands in for `npx`, which takes longer than most commands. Retries last longer, for machines that stall. */
const npx = `#!/bin/sh
[ "$1" = conclave ] || exit 127
shift
exec "${process.execPath}" "${join(root, 'dist', 'cli.mjs')}" --timeout 120 "$@"
`;

export interface Following {
  /** Only the blocks under these headings. */
  headings?: readonly string[];
  /** Commands that are left out, besides those that install packages. */
  without?: RegExp;
  /** What the reader types in place of a text such as `<host>`. */
  fill?: Record<string, () => Promise<string> | string>;
}

/** A reader of the manual, in a project that has this package installed. */
export class Reader {
  readonly folder: string;
  readonly env: NodeJS.ProcessEnv;

  private constructor(folder: string) {
    this.folder = folder;
    const inherited = Object.entries(process.env).filter(([name]) => !/^(CONCLAVE_|OPENAI_|NODE_OPTIONS)/.test(name));
    const PATH = [join(folder, '.bin'), dirname(process.execPath), process.env['PATH']].join(delimiter);
    this.env = { ...Object.fromEntries(inherited), PATH, PYTHONDONTWRITEBYTECODE: '1' };
  }

  static async open(): Promise<Reader> {
    const reader = new Reader(await mkdtemp(join(tmpdir(), 'conclave-reader-')));
    await reader.write('package.json', '{ "type": "module" }');
    await reader.write('.bin/npx', npx, 0o755);
    const links = {
      conclave: root,
      ...Object.fromEntries(packages.map((name) => [name, join(root, 'node_modules', name)])),
    };
    for (const [name, target] of Object.entries(links)) {
      const link = join(reader.folder, 'node_modules', name);
      await mkdir(dirname(link), { recursive: true });
      await symlink(target, link);
    }
    return reader;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return rm(this.folder, { recursive: true, force: true });
  }

  async write(file: string, text: string, mode = 0o644): Promise<void> {
    const path = join(this.folder, file);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, text, { mode });
  }

  /**
   * Saves all source code of the pages, and returns the names of the files. A second block with the same name is a later
   * version, and goes into the folder `version-2`.
   */
  async saveSources(pages: readonly string[]): Promise<string[]> {
    const files: string[] = [];
    for (const [name, versions] of Map.groupBy(pages.flatMap(blocksOf).filter(isSource), fileOf)) {
      for (const [at, { code }] of versions.entries()) {
        const file = at === 0 ? name : `version-${at + 1}/${name}`;
        await this.write(file, code);
        files.push(file);
      }
    }
    return files;
  }

  /** Runs a line in a shell, and returns its standard output. Rejects with all output unless the exit code is 0. */
  async type(line: string): Promise<string> {
    const running = promisify(execFile)('sh', ['-c', line], { cwd: this.folder, env: this.env });
    running.child.stdin?.end();
    const { stdout } = await running.catch((error: Error & { stdout: string }) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });
    return stdout;
  }

  /**
   * Saves the files of a page and types its commands, in their order. A command with the comment `# prints <JSON>` has to
   * print that value. Returns the output of each command.
   */
  async follow(page: string, { headings, without, fill = {} }: Following = {}): Promise<string[]> {
    const blocks = blocksOf(page).filter(({ heading }) => headings?.includes(heading) ?? true);
    const missing = headings?.find((wanted) => !blocks.some(({ heading }) => heading === wanted));
    assert.equal(missing, undefined, `${page} has no block under "${missing}"`);
    const outputs: string[] = [];
    for (const block of blocks) {
      if (isSource(block)) await this.#save(block);
      if (block.language !== 'sh') continue;
      for (let line of linesOf(block)) {
        if (/^(npm|pip) install\b/.test(line) || without?.test(line)) continue;
        for (const [text, value] of Object.entries(fill))
          if (line.includes(text)) line = line.replaceAll(text, await value());
        const output = await this.type(line);
        const promised = /# prints ([\d"[{].*)$/.exec(line)?.[1];
        if (promised !== undefined) assert.deepEqual(JSON.parse(output), JSON.parse(promised), `${line}\n${output}`);
        outputs.push(output);
      }
    }
    return outputs;
  }

  /** A file that exists was made by `conclave init`, and the page has to show it as it is. */
  async #save(block: Block): Promise<void> {
    const file = fileOf(block);
    const path = join(this.folder, file);
    if (!existsSync(path)) return this.write(file, block.code);
    assert.equal(block.code, `// ${file}\n${await readFile(path, 'utf8')}`);
  }
}
