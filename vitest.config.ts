import { configDefaults, defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { heapOptions } from './sim/run/pool.ts';

/** The projects that `npm test`, `npm run test:system` and `npm run test:soak` run. */
export const suites = {
  unit: ['pure', 'isolated', 'sockets', 'mocking'],
  system: ['programs', 'cluster', 'simulations', 'bench'],
  soak: ['swarms', 'storm'],
};

/** Fresh seeds, stored plans, planted defects, and large simulated clusters. */
const swarms = [
  'test/sim/{fresh-seeds,regressions-*}.test.ts',
  'test/mutants/quickest.test.ts',
  'test/sim/scenarios/cluster/size.test.ts',
];
/** Chaos and scale on real containers and hosts. */
const storm = ['test/cluster/{storm,many-nodes,upgrade/under-load}.test.ts', 'test/cluster/machines/*.test.ts'];
/** Whole clusters of the built program. */
const cluster = ['test/cluster/**/*.test.ts'];
/** Tests that start agents, containers, a browser, Python or the packed program. */
const programs = [
  'test/{deploy,docker,examples}/**/*.test.ts',
  'test/host/{confinement,containers,processes,threads,worker-process}/**/*.test.ts',
  'test/host/{agents-end,runner-by-kind,unicode,worker-contract}.test.ts',
  'test/features/flows/{host/executor-*,python/*}.test.ts',
  'test/features/registrants/host/remote-runner.test.ts',
  'test/cli/local-cluster/*.test.ts',
  'test/cli/commands/sim.test.ts',
  'test/web/{page-browser,time/time-view}.test.ts',
  'test/sim/report/report-browser.test.ts',
  'test/sim/workloads/guests/agent-contract.test.ts',
  'test/docs/programs.test.ts',
  'test/package.test.ts',
];
/** They replace a module, which only works in a worker that has not loaded it yet. */
const mocking = ['test/docker/engine-choice.test.ts', 'test/config/environment.test.ts'];
/** Tests that run the simulator and look at their whole process: its heap, or its functions that tell the time. */
const isolated = [
  'test/sim/run/determinism.test.ts',
  'test/sim/**/short-lived-agents.test.ts',
  'test/sim/workloads/guests/agent-module.test.ts',
];
/** Whole clusters in the simulator. They run at a low priority, so they must not depend on real time. */
const simulations = [
  'test/features/{access,observability}/simulated/*.test.ts',
  'test/sim/{faults,marks,run,scenarios}/**/*.test.ts',
  'test/sim/workloads/*/!(checkers).test.ts',
];
/** Tests of code without I/O. They leave no global state behind. */
const pure = [
  'test/{agents,consensus,kernel,lib,strategies,sim}/**/*.test.ts',
  'test/features/{*/module,observability/*,backup/{cut-attempt,restored-version},registrants/*,sites/*,gateway/{loans,provider,simulated/*}}.test.ts',
];

/** Vitest begins with the largest files. These are small, but take so long that they would run alone at the end. */
const longest =
  /\/((worker|container|process)-contract|engine-down|commands\/sim|founding|from-release|two-sites)\.test\.ts$/;
const minuteMs = 60_000;

const common = {
  // Some programs take a CI for a terminal with colours; the tests read plain text.
  env: { NO_COLOR: '1' },
  // By default `expect.poll` gives up after a second, which one stall of a busy machine exceeds.
  expect: { poll: { timeout: minuteMs } },
  setupFiles: 'test/property-seed.ts',
  // A worker loads the program once for all files; a new one for each file takes as long as the tests.
  isolate: false,
};

/** Tests that only compute. */
const computing = {
  ...common,
  testTimeout: 10 * minuteMs,
  hookTimeout: 10 * minuteMs,
  // One for each core: every further worker would compile the same code again.
  maxWorkers: 2,
  sequence: { groupOrder: 1 },
  // Node runs the sources itself, which spares transforming them and a getter for each use of an import.
  experimental: { viteModuleRunner: false, nodeLoader: false },
};

/** Tests with sockets, files and processes of their own. */
const waiting = {
  ...common,
  // Two shared cores: what takes a second alone may take ten beside others, and twice that on a slow machine.
  testTimeout: 2 * minuteMs,
  hookTimeout: 2 * minuteMs,
  // They often wait, so one worker for each core would leave the cores idle.
  maxWorkers: 4,
  sequence: { groupOrder: 2 },
  globalSetup: 'test/host/bundled-agents.ts',
};

/** Tests with real nodes. */
const real = { ...common, testTimeout: 15 * minuteMs, hookTimeout: 5 * minuteMs, teardownTimeout: minuteMs };

/** A file belongs to the first project that includes it. */
const projects = [
  { ...computing, name: 'swarms', include: swarms, execArgv: heapOptions },
  { ...real, name: 'storm', include: storm, fileParallelism: false, sequence: { groupOrder: 4 } },
  // Benchmarks choose their ports at random, so no other cluster may start beside them.
  { ...real, name: 'bench', include: ['test/bench/tiny.test.ts'], sequence: { groupOrder: 5 } },
  { ...real, name: 'cluster', include: cluster, maxWorkers: 3, sequence: { groupOrder: 3 } },
  { ...waiting, name: 'mocking', include: mocking, isolate: true, globalSetup: [] },
  { ...waiting, name: 'programs', include: programs },
  { ...computing, name: 'isolated', include: isolated, isolate: true },
  { ...computing, name: 'simulations', include: simulations, execArgv: heapOptions },
  { ...computing, name: 'pure', include: pure, execArgv: heapOptions },
  { ...waiting, name: 'sockets', include: ['test/**/*.test.ts'] },
];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): number => Number(longest.test(moduleId));
    return (await super.sort(files)).toSorted((a, b) => isLong(b) - isLong(a));
  }
}

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    projects: projects.map((project, at) => {
      const taken = projects.slice(0, at).flatMap(({ include }) => include);
      return { test: { ...project, exclude: [...configDefaults.exclude, ...taken] } };
    }),
  },
});
