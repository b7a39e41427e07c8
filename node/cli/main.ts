import { asLibrary } from './library/command-line.ts';
import { runCommandLine } from './program.ts';

export { localAddresses } from './client/local-addresses.ts';
export { deployFolder } from './library/deploy-folder.ts';

/** Whether the terminal was closed. A command that handles SIGHUP, as `verify` does, still has to clean up. */
const isHungUp = ({ isTTY }: NodeJS.WriteStream, { code }: NodeJS.ErrnoException): boolean => isTTY && code === 'EIO';

async function main(): Promise<void> {
  // `conclave up 5 2>&1 | head` closes the pipe early, which is not an error. The command completes its work without
  // output, and returns its own exit code. A command that only follows listens as well, and ends.
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EPIPE' && !isHungUp(stream, error)) throw error;
    });
  }
  process.exitCode = await runCommandLine(process.argv.slice(2));
}

if (!(asLibrary in globalThis)) await main();
