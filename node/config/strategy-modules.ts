import { readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type OwnStrategy, strategyOf, whatIsWrongWithStrategy } from '../../strategies/own-strategy.ts';
import { addStrategy } from '../../strategies/registry.ts';
import { placementSettings } from './settings.ts';

const modulesMax = 32;

const wrong = placementSettings.strategiesDirectory.invalid;

async function filesIn(directory: string): Promise<string[]> {
  try {
    return (await readdir(directory)).filter((file) => file.endsWith('.mjs')).sort();
  } catch (error) {
    throw wrong(`names a directory that cannot be read (${(error as Error).message})`);
  }
}

/** Loads the operator's own strategies, one from each `.mjs` file of a directory. Throws `EnvironmentError`. */
export async function loadStrategies(
  directory: string,
  importModule: (url: string) => Promise<unknown> = (url) => import(url),
): Promise<void> {
  const files = await filesIn(directory);
  if (files.length > modulesMax) throw wrong(`has ${files.length} modules, at most ${modulesMax} are taken`);
  for (const file of files) {
    const path = resolve(join(directory, file));
    const { default: exported } = (await importModule(pathToFileURL(path).href).catch((error: unknown) => {
      throw wrong(`has ${file}, which cannot be loaded (${String(error)})`);
    })) as { default?: unknown };
    const problem = whatIsWrongWithStrategy(exported);
    if (problem !== undefined) throw wrong(`has ${file}, which is no strategy: ${problem}`);
    const own = exported as OwnStrategy;
    if (!addStrategy(strategyOf(own))) throw wrong(`has ${file}, whose name "${own.name}" is taken`);
  }
}
