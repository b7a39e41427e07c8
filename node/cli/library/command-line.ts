import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { localAddresses } from '../client/local-addresses.ts';
import { packageDirectory } from '../local-cluster/package-directory.ts';
import type { deployFolder } from './deploy-folder.ts';

/** While the global object has this key, loading the bundle of the command line runs no command. */
export const asLibrary = Symbol.for('conclave.library');

/** Loads what the client shares with the command line. A copy of that code would add a fifth of a MB to the package. */
export function loadCommandLine(): Promise<{
  localAddresses: typeof localAddresses;
  deployFolder: typeof deployFolder;
}> {
  Object.assign(globalThis, { [asLibrary]: true });
  return import(pathToFileURL(join(packageDirectory(), 'dist', 'cli.mjs')).href);
}
