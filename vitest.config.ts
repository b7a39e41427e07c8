import { configDefaults, defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { heapOptions } from './sim/run/pool.ts';

const exclude = [...configDefaults.exclude, 'dist/**'];
/** Tests of code without I/O. They leave no global state behind. */
const pure = ['test/{consensus,core,strategies,sim}/**/*.test.ts'];
/** Tests that run the simulator and look at their whole process: its heap, or its functions that tell the time. */
const simulator = [
  'test/sim/run/determinism.test.ts',
  'test/sim/**/short-lived-agents.test.ts',
  'test/cli/commands/sim.test.ts',
];
/** Tests of the simulator that start a browser or threads. These have limits in real time. */
const withServices = ['test/sim/report/report-browser.test.ts', 'test/sim/agents/agent-contract.test.ts'];
/** They replace a module, which only works in a worker that has not loaded it yet. */
const mocking = ['test/docker/engine-choice.test.ts'];
/** They give the code of an agent 100 ms of real time, which a process of low priority may spend waiting for a core. */
const timed = ['test/sim/agents/agent-module.test.ts'];
const long = ['test/cluster/**/*.test.ts'];
const storm = ['test/cluster/{storm,many-nodes}.test.ts'];
/** Vitest begins with the largest files. These are small, but take so long that they would run alone at the end. */
const longest =
  /\/((worker|container|process)-contract|engine-down|commands\/sim|founding|first-release\/clients|quickest|two-sites)\.test\.ts$/;
/** So are these, but they take half the time in a worker that has already simulated a while and compiled that code. */
const simulated = /\/sim\/(regressions-\d|fresh-seeds)\.test\.ts$/;
const minuteMs = 60_000;
/** Some take a CI for a terminal with colours; the tests read plain text. */
const env = { NO_COLOR: '1' };
/** By default `expect.poll` gives up after a second, which one stall of a busy machine exceeds. */
const expect = { poll: { timeout: minuteMs } };

/** Real processes and containers. */
const real = {
  env,
  expect,
  exclude,
  testTimeout: 15 * minuteMs,
  hookTimeout: 5 * minuteMs,
  teardownTimeout: minuteMs,
};

/** Tests with processes, sockets and files of their own. */
const services = {
  env,
  expect,
  exclude,
  // Two shared cores: what takes a second alone may take ten beside others, and twice that on a slow machine.
  testTimeout: 2 * minuteMs,
  hookTimeout: 2 * minuteMs,
  // Many of them wait for processes; vitest would leave one of two cores unused.
  maxWorkers: 4,
  sequence: { groupOrder: 1 },
};

/** Tests that only compute. `npm test` runs them at a low priority beside others, where they may take long. */
const computing = {
  env,
  exclude,
  testTimeout: 10 * minuteMs,
  hookTimeout: 10 * minuteMs,
  // One for each core: every further worker would compile the same code again.
  maxWorkers: 2,
  sequence: { groupOrder: 2 },
  // Node runs the sources itself, which spares transforming them and a getter for each use of an import.
  experimental: { viteModuleRunner: false, nodeLoader: false },
};

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const [first, middle, others]: TestSpecification[][] = [[], [], []];
    for (const file of await super.sort(files)) {
      const { moduleId } = file;
      (longest.test(moduleId) ? first : simulated.test(moduleId) ? middle : others).push(file);
    }
    // The largest twentieth of the files takes a third of the time. After half of them, a core would soon be idle.
    const warm = Math.floor(others.length / 20);
    return [...first, ...others.slice(0, warm), ...middle, ...others.slice(warm)];
  }
}

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: [
      {
        test: {
          ...services,
          name: 'fast',
          include: ['test/!(consensus|core|strategies|sim)/**/*.test.ts', 'test/*.test.ts', ...withServices],
          exclude: [...exclude, ...simulator, ...long, ...mocking],
          globalSetup: 'test/runtime/bundled-agents.ts',
          // A worker loads the program once for all files; a new one for each file takes as long as the tests.
          isolate: false,
        },
      },
      { test: { ...services, name: 'mocking', include: mocking } },
      { test: { ...services, name: 'timed', include: timed, experimental: computing.experimental } },
      {
        test: {
          ...computing,
          name: 'pure',
          include: pure,
          exclude: [...exclude, ...simulator, ...withServices, ...timed],
          // Most of the time of these tests is simulation.
          execArgv: heapOptions,
          isolate: false,
        },
      },
      { test: { ...computing, name: 'simulator', include: simulator } },
      {
        test: {
          ...real,
          name: 'cluster',
          include: long,
          exclude: [...exclude, ...storm],
          // A cluster spends most of a test waiting for time-outs, so others can run meanwhile.
          maxWorkers: 3,
          sequence: { groupOrder: 3 },
          // A new worker for each file would load the program fifty times. A test restores the variables that it sets.
          isolate: false,
        },
      },
      {
        // Only work of low priority runs beside it (scripts/test.js), so that the times that it prints mean something.
        test: {
          ...real,
          name: 'storm',
          include: storm,
          fileParallelism: false,
          sequence: { groupOrder: 4 },
        },
      },
    ],
  },
});
