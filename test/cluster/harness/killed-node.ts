import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Testbed } from './testbed.ts';

export const directoryOf = ({ home }: Testbed, node: string): string => join(home.directory, 'nodes', node);

/** Starts a stopped node, and sends it SIGKILL as soon as the condition holds. */
export async function killOnce(testbed: Testbed, node: string, what: string, isDue: () => boolean): Promise<void> {
  await testbed.fleet.start(node);
  const { handle } = (await testbed.fleet.list()).find(({ name }) => name === node) ?? {};
  await expect.poll(isDue, { interval: 1, message: `${node}: ${what}` }).toBe(true);
  process.kill(Number(handle), 'SIGKILL');
  await testbed.fleet.kill(node);
}

/**
 * Kills a node twice at its first start with the store of an earlier release: while LevelDB opens that, for which it begins
 * another log, and at the first bytes of the converted records in such a log.
 */
export async function killWhileStoreIsConverted(testbed: Testbed, node: string): Promise<void> {
  const store = join(directoryOf(testbed, node), 'data', 'store');
  const logs = (): string[] => readdirSync(store).filter((name) => name.endsWith('.log'));
  const sizeOf = (name: string): number => statSync(join(store, name), { throwIfNoEntry: false })?.size ?? -1;
  for (const bytesMin of [0, 1]) {
    const before = logs();
    const isDue = (): boolean => logs().some((name) => !before.includes(name) && sizeOf(name) >= bytesMin);
    await killOnce(testbed, node, `a new log has ${bytesMin} bytes`, isDue);
  }
}
