import { existsSync } from 'node:fs';
import { glob, readFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { fileText } from '../../../lib/file-text.ts';
import { UsageError } from '../../output/command-error.ts';
import type { Template } from './templates.ts';

type Section = 'scripts' | 'dependencies' | 'devDependencies';
type Fields = { type?: string } & { [S in Section]?: Record<string, string> };

/** The script that `npm init` writes for a project without tests. */
const noTests = 'echo "Error: no test specified" && exit 1';
const testCommands = { typescript: 'node --test', python: 'python3 -m unittest' };
const typeScriptTools = { '@types/node': '^26', typescript: '^7' };

const packageNameOf = (project: string): string =>
  basename(resolve(project))
    .toLowerCase()
    .match(/[a-z\d]+/g)
    ?.join('-') ?? 'project';

/** The package.json of a project, in memory. It gains what a template needs, and keeps what the user has put there. */
export class Manifest {
  readonly isNew: boolean;
  /** The fields that were set, such as `scripts.test`. */
  readonly added: string[] = [];
  readonly #project: string;
  readonly #fields: Fields;
  readonly #indent: string;

  private constructor(project: string, text: string | undefined) {
    this.isNew = text === undefined;
    this.#project = project;
    this.#fields = text === undefined ? { name: packageNameOf(project), private: true } : JSON.parse(text);
    this.#indent = /^[ \t]+(?=")/m.exec(text ?? '')?.[0] ?? '  ';
    if (Object(this.#fields) !== this.#fields || Array.isArray(this.#fields)) throw new Error('it has no JSON object');
  }

  /** Throws `UsageError` if the project has a package.json that cannot be read. */
  static async read(project: string): Promise<Manifest> {
    const file = join(project, 'package.json');
    try {
      return new Manifest(project, existsSync(file) ? fileText(await readFile(file)) : undefined);
    } catch (error) {
      throw new UsageError(`${file} cannot be read: ${(error as Error).message}. Nothing was changed. Correct it.`);
    }
  }

  get text(): string {
    return `${JSON.stringify(this.#fields, null, this.#indent)}\n`;
  }

  dependsOn(name: string): boolean {
    return (this.#fields.dependencies?.[name] ?? this.#fields.devDependencies?.[name]) !== undefined;
  }

  add(section: Section, name: string, value: string): void {
    this.#fields[section] = { ...this.#fields[section], [name]: value };
    this.added.push(`${section}.${name}`);
  }

  /** Makes the project one of ES modules, unless it has code that would then be read differently. Returns whether it is one. */
  async useModules(): Promise<boolean> {
    if (this.#fields.type === 'module') return true;
    const exclude = (path: string): boolean => basename(path) === 'node_modules';
    for await (const _ of glob('**/*.{js,jsx,ts,tsx}', { cwd: this.#project, exclude })) return false;
    this.#fields.type = 'module';
    this.added.push('type');
    return true;
  }

  /** Adds the scripts and tools of a language. Returns the command that runs its tests. */
  addTools(language: Template['language']): string {
    const { scripts = {} } = this.#fields;
    const command = testCommands[language];
    const script = [undefined, noTests, command].includes(scripts['test']) ? 'test' : `test:${language}`;
    if ([undefined, noTests].includes(scripts[script])) this.add('scripts', script, command);
    if (language === 'typescript') {
      if (scripts['typecheck'] === undefined) this.add('scripts', 'typecheck', 'tsc');
      for (const [name, range] of Object.entries(typeScriptTools)) {
        if (!this.dependsOn(name)) this.add('devDependencies', name, range);
      }
    }
    return script === 'test' ? 'npm test' : `npm run ${script}`;
  }
}
