// One run of vitest, with its counts.
import { startVitest } from 'vitest/node';
import { failedRun, LeanReporter } from './reporter.js';

/**
 * Runs the tests of these projects of vitest.config.ts (default: all) whose paths contain one of the filters. A run
 * without any test counts as a failure, since vitest only prints the errors of its own start.
 */
export async function runTests({ projects = [], filters = [] }) {
  const reporter = new LeanReporter();
  const vitest = await startVitest('test', filters, { watch: false, project: projects, reporters: [reporter] });
  await vitest.close();
  const { passed, failed, skipped } = reporter.counts;
  if (passed + failed + skipped > 0) return reporter.counts;
  const searched = [...projects, ...filters].join(', ');
  return failedRun(`no test was found${searched === '' ? '' : ` in ${searched}`}`);
}
