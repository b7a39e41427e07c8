import { join } from 'node:path';
import { expect } from 'vitest';
import { KeptPrograms } from '../../../docker/upgrade/kept-programs.ts';
import { firstRelease } from '../first-release/program.ts';
import type { Testbed } from '../harness/testbed.ts';

const olderNodes = ['node-1', 'node-3', 'node-5'];

/** Gives the first release to those of these new nodes that run it in a mixed cluster of five. */
export async function mixWithFirstRelease({ fleet, home }: Testbed, names: readonly string[]): Promise<void> {
  const build = await new KeptPrograms(home.directory).keep(join(await firstRelease(), 'dist'));
  for (const setup of await fleet.replacer.setups())
    if (names.includes(setup.name) && olderNodes.includes(setup.name))
      await fleet.replacer.replace({ ...setup, build });
}

/** The nodes of this release say that exactly the others are early builds, and that the log is one they can read. */
export async function expectMixed(testbed: Testbed): Promise<void> {
  const told = async () => {
    const { body } = await testbed.call(testbed.nodes[1]?.admin ?? '', '/status');
    const { nodes, log_version: version } = body as Awaited<ReturnType<Testbed['status']>>;
    const early = nodes.filter(({ membership, program }) => membership === 'alive' && program?.build === null);
    return { early: early.map(({ name }) => name), version };
  };
  await expect.poll(told, { timeout: 60_000 }).toEqual({ early: olderNodes, version: 1 });
}
