import { mkdir, readlink, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { FleetError } from '../../../docker/fleet.ts';
import type { Home } from './home.ts';
import { accessHome } from './home-access.ts';
import { lookAtProcess, type ProcessIdentity } from './process-identity.ts';

/**
 * Process that has the claim. The text is so short that file systems keep it in the link itself, which needs no free
 * space.
 */
type Claim = Pick<ProcessIdentity, 'pid' | 'started'>;

/**
 * Locks the cluster against a second `up` or `down` until the returned function is called. The lock of a process that
 * has ended is ignored. Throws `FleetError`.
 */
export function claimHome(home: Home): Promise<AsyncDisposable> {
  return accessHome(home.directory, () => claim(home));
}

async function claim(home: Home): Promise<AsyncDisposable> {
  await mkdir(home.directory, { recursive: true, mode: 0o700 });
  const path = join(home.directory, 'claim.json');
  for (let tries = 0; tries < 2; tries++) {
    if (await tryClaim(path)) {
      return {
        async [Symbol.asyncDispose]() {
          await rm(path, { force: true });
          await home.tidy();
        },
      };
    }
    const owner = await readClaim(path);
    if (owner !== undefined && (await lookAtProcess(owner.pid))?.started === owner.started) {
      throw new FleetError(
        `Another command (process ${owner.pid}) is bringing this cluster up or down, or replacing its nodes. Nothing was changed. ` +
          'Wait until it is done and try again.',
      );
    }
    await rm(path, { force: true });
  }
  throw new FleetError(`The state directory ${home.directory} is in use. Nothing was changed. Try again in a moment.`);
}

/** Stores the claim as the target of a symbolic link: unlike a file, a link never exists without its content. */
async function tryClaim(path: string): Promise<boolean> {
  const { pid } = process;
  const own: Claim = { pid, started: (await lookAtProcess(pid))?.started ?? '' };
  try {
    await symlink(JSON.stringify(own), path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

/** Returns `undefined` when the claim was released just now, or is not a link and therefore invalid. */
async function readClaim(path: string): Promise<Claim | undefined> {
  const text = await readlink(path).catch(() => undefined);
  return text === undefined ? undefined : (JSON.parse(text) as Claim);
}
