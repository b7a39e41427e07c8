import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileText, isGarbled, withLineFeeds } from '../../lib/file-text.ts';
import { UsageError } from '../output/command-error.ts';

export const pythonFile = 'agent.py';
/** Number of Python files in a folder. */
export const modulesMax = 64;
const moduleName = /^([A-Za-z_][A-Za-z0-9_]*)\.py$/;

/**
 * Makes the folder's modules importable in Python, ahead of all others, and runs the agent's module. This text is part
 * of the deployed code, so any change of it would make every unchanged folder a new version.
 */
const loader = `
class _Folder:
    def find_spec(self, name, path=None, target=None):
        return importlib.util.spec_from_loader(name, self) if name in _modules else None
    def create_module(self, spec):
        return None
    def exec_module(self, module):
        _run(module.__name__, module.__dict__)
def _run(name, namespace):
    exec(compile(_modules[name], name + ".py", "exec"), namespace)
sys.meta_path.insert(0, _Folder())
_run("agent", {"__name__": "__main__", "__builtins__": __builtins__})
`;

/** Matches the declaration of an encoding in the first two lines of a Python file (PEP 263). */
const declaredEncoding = /^(?:[^\n\r]*(?:\r\n?|\n))?[ \t\f]*#[^\n\r]*?coding[:=][ \t]*([-\w.]+)/;

/**
 * Decodes a Python file. Its line ends become line feeds, as Python reads them, so that a checkout on Windows is the same
 * version of the code.
 */
export function pythonText(bytes: Uint8Array): string {
  const text = fileText(bytes);
  const encoding = isGarbled(text) ? declaredEncoding.exec(text)?.[1] : undefined;
  if (encoding === undefined) return withLineFeeds(text);
  try {
    // Python writes "latin-1", and the web "latin1".
    return withLineFeeds(new TextDecoder(encoding.replace(/^latin[-_]/i, 'latin')).decode(bytes));
  } catch {
    // Only Python knows this encoding.
    return withLineFeeds(text);
  }
}

/** The names and texts of a folder's Python files, without packages. Throws `UsageError` when there are too many. */
export async function pythonFilesIn(folder: string): Promise<[name: string, text: string][]> {
  const names = (await readdir(folder)).filter((name) => moduleName.test(name)).sort();
  if (names.length > modulesMax) {
    throw new UsageError(`${folder} has more than ${modulesMax} Python files. Nothing was changed. Join some of them.`);
  }
  return Promise.all(names.map(async (name) => [name, pythonText(await readFile(join(folder, name)))]));
}

/**
 * Packs a folder's Python files into one text, as nodes expect it: `agent.py` runs, and can import the others by name.
 * Packages are not included. Throws `UsageError` when there are too many files.
 */
export async function packPython(folder: string): Promise<string> {
  const modules = (await pythonFilesIn(folder)).map(([name, text]) => [name.slice(0, -'.py'.length), text]);
  // A JSON object of strings is valid Python.
  return `import importlib.util, sys\n_modules = ${JSON.stringify(Object.fromEntries(modules))}\n${loader.trimStart()}`;
}
