import type { Mutant } from '../mutant.ts';

const area = 'flows';
const [journal, hosting] = ['node/features/flows/journal', 'node/features/flows/hosting'];

/** Defects of the journal and of the executor. The swarm of flows runs them. */
export const flows: readonly Mutant[] = [
  {
    name: 'outcome-before-it-is-durable',
    area,
    what: 'A function goes on when its host has the outcome of a step, before the other replicas do.',
    file: `${hosting}/execution.ts`,
    edits: [
      {
        from: 'this.#parts.flushes.whenDurable(() => this.#isDropped || this.#send(order));',
        to: 'this.#parts.flushes.request();\n    this.#send(order);',
      },
    ],
    foundAfter: 1,
  },
  {
    name: 'answer-of-a-call-comes-twice',
    area,
    what: 'A retry gives the function the answers of its finished calls once more, beside those that the replay has.',
    file: `${journal}/cancellation.ts`,
    edits: [
      {
        from: '  for (const { key, kind, name, child } of run.open()) {',
        to: `  for (const { key, child, closed } of run.operations.values())
    if (child && closed?.value) journal.write(run, { t: 'closed', atMs: journal.nowMs(), key, value: closed.value });
  for (const { key, kind, name, child } of run.open()) {`,
      },
    ],
    foundAfter: 3,
  },
  {
    name: 'late-pieces-are-dropped',
    area,
    what: 'A run that has failed drops what its calls still stream, and its readers miss that after a retry.',
    file: `${journal}/lifecycle.ts`,
    edits: [{ from: "run.end?.status !== 'succeeded' && run.bytes", to: 'run.end === undefined && run.bytes' }],
    foundAfter: 32,
  },
  {
    name: 'every-agent-fires-the-schedule',
    area,
    what: 'Each agent of a type starts a run at the times of the schedule.',
    file: `${journal}/schedules.ts`,
    edits: [{ from: 'this.#host.isOldest() && ', to: '' }],
    foundAfter: 2,
  },
  {
    name: 'other-branch-handles-a-failure',
    area,
    what: 'An operation that another branch opens while a failure is on its way keeps every retry from fixing the run.',
    file: `${journal}/cancellation.ts`,
    edits: [
      { from: 'end?.isUnhandled || ', to: '' },
      { from: 'end?.handled !== undefined', to: 'false' },
    ],
    needs: ({ flows }) => Boolean(flows?.raceChance || flows?.overlapChance),
    foundAfter: 3,
  },
];
