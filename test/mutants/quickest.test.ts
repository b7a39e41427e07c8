import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MutantBuilds } from './builds.ts';
import { mutants } from './catalog.ts';
import { runSwarm, swarmOf } from './swarm.ts';

/** The number of defects, and of seeds for each: a change of the program changes which seed finds it. */
const defectsMax = 10;
const seedsMax = 60;

// A seed with sites takes several times as long as any other. With flows it takes twice as long.
const quickest = mutants
  .filter((mutant) => swarmOf(mutant) !== 'sites' && swarmOf(mutant) !== 'flows')
  .flatMap((mutant) => (mutant.foundAfter === undefined ? [] : [{ ...mutant, foundAfter: mutant.foundAfter }]))
  .sort((a, b) => a.foundAfter - b.foundAfter)
  .slice(0, defectsMax);

describe('the simulator finds planted defects by a broken promise', () => {
  let builds: MutantBuilds;
  beforeAll(async () => {
    builds = await MutantBuilds.begin(join(import.meta.dirname, '..', '..'));
  });
  afterAll(() => builds.end());

  test.each(quickest)('$name', async (mutant) => {
    const program = await builds.compile(mutant);
    const found = await runSwarm(program, swarmOf(mutant), seedsMax, new AbortController().signal, () => {});
    expect(found).toMatchObject({ how: 'violation' });
  });
});
