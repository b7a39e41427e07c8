// All checks of a change: build, lint, tests. Ends with the failures and one line of counts. Arguments choose tests by
// path, as in `npm test -- test/sim`; the lint steps always run.
import { fileURLToPath } from 'node:url';
import config from '../vitest.config.ts';
import { inBackground } from './background.js';
import { buildAll, isStale } from './build.js';
import { lint } from './lint.js';
import { runTests } from './test-run.js';

// The tests start hundreds of nodes and commands, which need not all compile the same program.
process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL('../node_modules/.cache/conclave', import.meta.url));

const computing = ['pure', 'simulator'];
const clusters = ['cluster'];
const repeated = { failuresMax: 10, lengthMax: 400 };

/**
 * Runs the tests that wait in two rounds, the clusters last. The computing tests use the processor time that both leave,
 * and so does the lint beside the clusters.
 */
async function checkAll() {
  const projects = config.test.projects.map(({ test }) => test.name);
  const others = projects.filter((name) => ![...computing, ...clusters].includes(name));
  const computed = inBackground('tests', computing);
  const first = await runTests({ projects: others });
  const second = await Promise.all([inBackground('lint'), computed, runTests({ projects: clusters })]);
  // The lint comes first, so that many failed tests do not push it out of the repeated failures.
  return [...second, first];
}

/** Prints the failures once more, one line each: they are hard to find in the long output, and a CI may keep only its end. */
function repeatFailures(failures) {
  const { failuresMax, lengthMax } = repeated;
  for (const failure of failures.slice(0, failuresMax))
    console.log(`FAILED ${failure.trim().replaceAll(/\s+/g, ' ').slice(0, lengthMax)}`);
  if (failures.length > failuresMax) console.log(`and ${failures.length - failuresMax} more failures`);
}

try {
  if (isStale()) await buildAll();
} catch (error) {
  console.error(`FAILED build: ${error.message}`);
  console.log('0 passed, 1 failed');
  process.exit(1);
}
const filters = process.argv.slice(2);
const results = filters.length === 0 ? await checkAll() : [await lint(), await runTests({ filters })];
repeatFailures(results.flatMap(({ failures }) => failures));
const total = (kind) => results.reduce((sum, counts) => sum + (counts[kind] ?? 0), 0);
const skipped = total('skipped') > 0 ? `, ${total('skipped')} skipped` : '';
console.log(`${total('passed')} passed, ${total('failed')} failed${skipped}`);
// An open handle of a test must not keep the command alive.
process.exit(total('failed') === 0 ? 0 : 1);
