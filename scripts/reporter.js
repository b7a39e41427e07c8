// The output of a test run: a line per file, the reasons of failures, and the names of skipped tests.
const slowFileMs = 2_000;

const plural = (count, word) => `${count} ${word}${count === 1 ? '' : 's'}`;

/** Prints why a whole run of checks failed, and returns its counts. */
export function failedRun(reason) {
  console.log(`FAILED ${reason}`);
  return { passed: 0, failed: 1, skipped: 0, failures: [reason] };
}

/** A reporter for vitest that counts results; `counts` is complete when the run has ended. */
export class LeanReporter {
  /** `failures`: the name and first reason of each failure. */
  counts = { passed: 0, failed: 0, skipped: 0, failures: [] };
  #say;
  #startedMs = new Map();

  constructor(say = (line) => console.log(line)) {
    this.#say = say;
  }

  onTestModuleStart(file) {
    this.#startedMs.set(file.moduleId, performance.now());
    if (['cluster', 'storm'].includes(file.project.name)) this.#say(`  ...  ${file.relativeModuleId}`);
  }

  onTestCaseResult(test) {
    const { state, errors = [] } = test.result();
    this.counts[state] += 1;
    const name = `${test.module.relativeModuleId}: ${test.fullName}`;
    if (state === 'skipped') this.#say(` skip  ${name}`);
    if (state === 'failed') this.#fail(name, errors);
  }

  onTestSuiteResult(suite) {
    this.#countErrors(`${suite.module.relativeModuleId}: ${suite.fullName}`, suite.errors());
  }

  onTestModuleEnd(file) {
    this.#countErrors(file.relativeModuleId, file.errors());
    const tests = [...file.children.allTests()];
    const ms = performance.now() - (this.#startedMs.get(file.moduleId) ?? performance.now());
    const time = ms > slowFileMs ? ` (${(ms / 1000).toFixed(0)} s)` : '';
    const ok = file.ok() ? '  ok  ' : 'FAILED';
    this.#say(`${ok} ${file.relativeModuleId}: ${plural(tests.length, 'test')}${time}`);
  }

  /** An error outside of a test, such as an unhandled rejection, is a failure as well. */
  onTestRunEnd(_files, errors) {
    this.#countErrors('outside of any test', errors);
  }

  #countErrors(name, errors) {
    if (errors.length === 0) return;
    this.counts.failed += 1;
    this.#fail(name, errors);
  }

  #fail(name, errors) {
    this.counts.failures.push(`${name}: ${errors[0]?.message ?? ''}`);
    this.#say(`FAILED ${name}`);
    for (const { message, diff, stack } of errors) {
      const places = (stack ?? '').split('\n').filter((line) => /^\s+at /.test(line) && !line.includes('node_modules'));
      for (const part of [message, diff, places.slice(0, 6).join('\n')]) if (part) this.#say(part);
    }
  }
}
