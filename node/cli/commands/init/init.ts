import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Argument, type Command } from 'commander';
import type { Session } from '../../client/session.ts';
import { packageDirectory } from '../../local-cluster/package-directory.ts';
import { CommandRefused } from '../../output/command-error.ts';
import { print } from '../../output/output.ts';
import { quoted } from '../../output/terminal-text.ts';
import { pythonPath } from '../dev/dev-cluster.ts';
import { installedFrom, vendor } from './conclave-source.ts';
import { Manifest } from './manifest.ts';
import { filesOf, type Template, templates } from './templates.ts';

const help = `
Kinds:
  agent    an agent in TypeScript that keeps a total (account/)
  flow     a flow in TypeScript with steps and an approval (refund/)
  python   such a flow in Python (expense/)

No file is overwritten, and several kinds can share a project. An existing
package.json gains the fields that it lacks. The project depends on the tarball,
git URL or checkout from which this command was installed.

Examples:
  conclave init agent shop
  conclave init flow   # in the current folder`;

/** What `init` has done. Paths are relative to the project. */
interface Created {
  folder: string;
  created: string[];
  /** Files of the template that the project had already. */
  kept: string[];
  /** The fields that an existing package.json has gained. */
  added: string[];
  /** Commands for the user. */
  next: string[];
}

/** Registers `conclave init`. */
export function registerInit(program: Command, session: Session): void {
  program
    .command('init')
    .addArgument(new Argument('<kind>', 'what the project begins with').choices(Object.keys(templates)))
    .argument('[folder]', 'the folder of the project', '.')
    .description('create a project with an agent or a flow, and its test')
    .addHelpText('after', help)
    .action((kind: keyof typeof templates, folder: string) =>
      session.run(async ({ json }) => {
        const created = await createProject(templates[kind], folder).catch((error: NodeJS.ErrnoException) => {
          if (error.syscall === undefined) throw error;
          throw new CommandRefused(
            `The project cannot be created in ${folder}: ${error.message}. No file was overwritten. ` +
              'Give a folder that you can write to.',
          );
        });
        print(session.console, json, created, () => createdText(created));
      }),
    );
}

async function createProject(template: Template, folder: string): Promise<Created> {
  const code = join(folder, template.type);
  if (existsSync(code)) {
    throw new CommandRefused(`${code} exists already. Nothing was changed. Rename it, or give another folder.`);
  }
  const manifest = await Manifest.read(folder);
  const files = await filesOf(template);
  await mkdir(folder, { recursive: true });
  if (template.language === 'typescript' && !(await manifest.useModules())) {
    files.set(join(template.type, 'package.json'), '{ "type": "module" }\n');
  }
  const test = manifest.addTools(template.language);
  const created: string[] = [];
  if (!manifest.dependsOn('conclave')) {
    // A range of versions would make npm fetch the package that has this name in a public registry.
    let source = await installedFrom(packageDirectory());
    if (source === undefined) {
      const tarball = await vendor(packageDirectory(), folder);
      created.push(tarball);
      source = `file:${tarball}`;
    }
    manifest.add('dependencies', 'conclave', source);
  }
  if (manifest.isNew) files.set('package.json', manifest.text);
  else if (manifest.added.length > 0) await writeFile(join(folder, 'package.json'), manifest.text);
  const kept: string[] = [];
  for (const [name, text] of files) ((await writeNew(join(folder, name), text)) ? created : kept).push(name);
  const next = await nextCommands(template, folder, test);
  return { folder: resolve(folder), created, kept, added: manifest.isNew ? [] : manifest.added, next };
}

/** Returns false, and writes nothing, if the file exists. */
async function writeNew(file: string, text: string): Promise<boolean> {
  await mkdir(dirname(file), { recursive: true });
  try {
    await writeFile(file, text, { flag: 'wx' });
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

async function nextCommands({ type, language, usage }: Template, folder: string, test: string): Promise<string[]> {
  const python = language === 'python' ? await pythonPath().catch(() => '/usr/bin/python3') : undefined;
  return [
    ...(resolve(folder) === process.cwd() ? [] : [`cd ${quoted(folder)}`]),
    'npm install',
    test,
    `npx conclave up 3${python === undefined ? '' : ` --processes --interpreters ${quoted(`python3=${python}`)}`}`,
    `npx conclave deploy ${type}`,
    ...usage,
  ];
}

function createdText({ folder, created, kept, added, next }: Created): string {
  const indented = (lines: readonly string[]): string[] => lines.map((line) => `  ${line}`);
  return [
    `Created in ${folder}:`,
    ...indented(created),
    ...(added.length === 0 ? [] : ['Set in package.json:', ...indented(added)]),
    ...(kept.length === 0 ? [] : ['Left as they were:', ...indented(kept)]),
    '',
    'Next:',
    ...indented(next),
  ].join('\n');
}
