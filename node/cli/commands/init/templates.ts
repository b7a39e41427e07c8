import { readdir, readFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { packageDirectory } from '../../local-cluster/package-directory.ts';

/** One kind of project. Its files are in the package's folder `templates/`. */
export interface Template {
  /** The folders of `templates/` that are copied. */
  layers: readonly string[];
  /** The folder with the code, whose name is the type. */
  type: string;
  language: 'typescript' | 'python';
  /** Commands that use the deployed code. */
  usage: readonly string[];
}

const flowUsage = (flow: string): string[] => [
  `npx conclave run ${flow} '{"amount":40}' # waits for an approval`,
  'npx conclave approvals # in a second terminal',
  'npx conclave approve <id>',
];

export const templates = {
  agent: {
    layers: ['agent', 'typescript', 'common'],
    type: 'account',
    language: 'typescript',
    usage: [`npx conclave task account-1 '{"add":5}'`],
  },
  flow: {
    layers: ['flow', 'typescript', 'common'],
    type: 'refund',
    language: 'typescript',
    usage: flowUsage('refund'),
  },
  python: { layers: ['python', 'common'], type: 'expense', language: 'python', usage: flowUsage('expense') },
} as const satisfies Record<string, Template>;

/** The files of a template: path in the project → text. */
export async function filesOf({ layers }: Template): Promise<Map<string, string>> {
  const files = new Map<string, string>();
  for (const layer of layers) {
    const folder = join(packageDirectory(), 'templates', layer);
    const entries = await readdir(folder, { recursive: true, withFileTypes: true });
    const paths = entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
    for (const path of paths.sort()) {
      const name = relative(folder, path);
      // npm leaves files named .gitignore out of a package.
      files.set(name === 'gitignore' ? '.gitignore' : name, await readFile(path, 'utf8'));
    }
  }
  return files;
}
