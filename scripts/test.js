// Builds the program and runs one suite of vitest.config.ts: `unit` with the lint, `system` or `soak`. Ends with the failures
// and one line of counts. Further arguments choose tests of the suite by path, as in `npm test -- test/sim/workloads`.
import { fileURLToPath } from 'node:url';
import { suites } from '../vitest.config.ts';
import { inBackground } from './background.js';
import { buildAll, isStale } from './build.js';
import { lint } from './lint.js';
import { runTests } from './test-run.js';

// The tests start hundreds of nodes and commands, which need not all compile the same program.
process.env.NODE_COMPILE_CACHE ??= fileURLToPath(new URL('../node_modules/.cache/conclave', import.meta.url));

const repeated = { failuresMax: 10, lengthMax: 400 };

/** The simulations use the processor time that real agents and clusters leave while they wait. */
async function runSuite(suite, filters) {
  const projects = suites[suite];
  if (suite === 'unit') return [await lint(), await runTests({ projects, filters })];
  if (filters.length > 0 || !projects.includes('simulations')) return [await runTests({ projects, filters })];
  const others = projects.filter((name) => name !== 'simulations');
  return Promise.all([inBackground(['simulations']), runTests({ projects: others })]);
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
const [suite, ...filters] = process.argv.slice(2);
const results = await runSuite(suite, filters);
repeatFailures(results.flatMap(({ failures }) => failures));
const total = (kind) => results.reduce((sum, counts) => sum + (counts[kind] ?? 0), 0);
const skipped = total('skipped') > 0 ? `, ${total('skipped')} skipped` : '';
console.log(`${total('passed')} passed, ${total('failed')} failed${skipped}`);
// An open handle of a test must not keep the command alive.
process.exit(total('failed') === 0 ? 0 : 1);
