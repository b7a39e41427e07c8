import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { NumberedNames } from '../../../node/agents/registry/agent-table.ts';

test('the free names are those that a search from 1 finds, after any names were taken and released', async () => {
  const base = fc.constantFrom('a', 'a-1');
  const change = fc.record({ base, isRelease: fc.boolean(), number: fc.integer({ min: 1, max: 8 }) });
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 40 }), (changes) => {
      const taken = new Set<string>();
      const names = new NumberedNames((name) => taken.has(name));
      for (const { base, isRelease, number } of changes) {
        if (isRelease) {
          taken.delete(`${base}-${number}`);
          names.onReleased(`${base}-${number}`);
          continue;
        }
        const all = Array.from({ length: taken.size + number }, (_, at) => `${base}-${at + 1}`);
        const free = names.free(base, number);
        expect(free).toEqual(all.filter((name) => !taken.has(name)).slice(0, number));
        for (const name of free) taken.add(name);
      }
    }),
    { seed: 26 },
  );
});

test('a deployment does not look at the names of all earlier ones', () => {
  const taken = new Set<string>();
  let lookups = 0;
  const names = new NumberedNames((name) => ++lookups > 0 && taken.has(name));
  for (let round = 0; round < 100; round++) for (const name of names.free('a', 10)) taken.add(name);
  expect(lookups).toBeLessThan(3 * taken.size);
});
