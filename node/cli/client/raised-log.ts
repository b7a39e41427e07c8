import type { Console } from '../output/output.ts';
import type { Client } from './client.ts';
import { greet } from './greeting.ts';

/**
 * Runs a change that may raise the version of the log as a side effect, and tells the user if it has, because the nodes
 * cannot be downgraded after that. A refused change may have raised it too.
 */
export async function noteRaisedLog<T>(client: Client, console: Console, change: () => Promise<T>): Promise<T> {
  const before = await logVersionAt(client);
  try {
    return await change();
  } finally {
    const after = before === undefined ? undefined : await logVersionAt(client);
    if (before !== undefined && after !== undefined && after > before) {
      console.err.write(
        `The cluster has raised its log from version ${before} to ${after}. The nodes can no longer go back to a program that does not know version ${after}.\n`,
      );
    }
  }
}

/** Undefined if the node does not say, or is not ready and so may be far behind. */
async function logVersionAt(client: Client): Promise<number | undefined> {
  const greeting = await greet(await client.address()).catch(() => undefined);
  return greeting?.isReady ? greeting.logVersion : undefined;
}
