import { asLibrary } from './library/command-line.ts';
import { runCommandLine } from './program.ts';

export { localAddresses } from './client/local-addresses.ts';
export { deployFolder } from './library/deploy-folder.ts';

/** Whether the terminal was closed. A command that handles SIGHUP, as `verify` does, still has to clean up. */
const isHungUp = ({ isTTY }: NodeJS.WriteStream, { code }: NodeJS.ErrnoException): boolean => isTTY && code === 'EIO';

async function main(): Promise<void> {
  // `conclave events --follow | head` closes the pipe early, which is not an error.
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (isHungUp(process.stdout, error)) return;
    if (error.code !== 'EPIPE') throw error;
    // A command that listens as well, as `dev` does, still has to clean up.
    if (process.stdout.listenerCount('error') === 1) process.exit(0);
  });
  // `conclave up 5 2>&1 | head` closes it while nodes start. The command completes its work without messages.
  process.stderr.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE' && !isHungUp(process.stderr, error)) throw error;
  });
  process.exitCode = await runCommandLine(process.argv.slice(2));
}

if (!(asLibrary in globalThis)) await main();
