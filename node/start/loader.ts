// Runs the program of a node, which the build has bundled into one function, with the compiled code of an earlier start.
import { createRequire, getCompileCacheDir } from 'node:module';
import { join } from 'node:path';
import { compile } from './compiled-code.ts';

/** What the program gets from here. */
export interface Loader {
  /** Imports a module, which a script cannot do by itself. A relative URL starts at the directory of the program. */
  importModule<T>(url: string): Promise<T>;
  /** Stores the code that is compiled by now for later starts, unless this start had some. Never throws. */
  keepCompiledCode(): void;
}

const directory = import.meta.dirname;
const { script, keep } = compile(join(directory, 'node-program.js'), getCompileCacheDir());
const loader: Loader = { importModule: (url) => import(url), keepCompiledCode: keep };
script.runInThisContext()(loader, createRequire(import.meta.url), directory, import.meta.url);
