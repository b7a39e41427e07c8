import { describe } from 'vitest';
import { createAgents } from './agents-kit.ts';
import { contract } from './contract.ts';
import { deeds, versions } from './process-agents.ts';
import { RunnerStage } from './runner-stage.ts';

const workerCounter = `
export default {
  init: (context) => ({ count: 0, name: context.agent, type: context.type, epoch: context.epoch }),
  async handle(state, task, { taskId, epoch, progress, signal }) {${deeds}    if (task.whichId) return { state, result: taskId };
    if (task.whichEpoch) return { state, result: epoch };
    for (const value of task.tell ?? []) progress(value);
    if (task.untilCancelled) await new Promise((_, give) => signal.addEventListener('abort', () => give(new Error('given up: ' + signal.reason.message))));

    if (task.large) return { state, result: 'x'.repeat(task.large) };
    if (task.lead) return { state, result: 1, ...task.lead };
    return { state, result: state.count };
  },
  merge(base, ours, theirs, { both, branch, agent }) {
    if (agent === undefined) throw new Error('it is told nothing');
    ours.count += theirs.count - base.count;
    if (theirs.count < 0) throw new Error('not like this');
    return { ...ours, merged: [branch, ...both] };
  },
};`;

const workerCents = `${versions}
export default {
  init: () => ({ cents: 0 }),
  handle(state, task) {
    state.cents += task.add;
    if (task.throw) throw new Error(task.throw);
    return { state, result: state.cents };
  },
  migrate: migrated,
  rollback: brokenOff,
};`;

describe('the runtime worker', () => {
  contract({
    code: (source) => ({ source }),
    counter: workerCounter,
    cents: workerCents,
    broken: 'throw new Error("no desk")',
    slow: 'for (;;) {}',
    create: (directory, { memoryMb, restMsMax, ...limits }) =>
      new RunnerStage((onReport, log) =>
        createAgents({
          directory,
          onReport,
          log,
          limits: {
            sparesMax: 0,
            ...limits,
            ...(memoryMb !== undefined && { externalMbMax: memoryMb }),
            // On a busy machine this much processor time takes several times as long.
            ...(restMsMax !== undefined && { taskCpuMsMax: restMsMax / 5, measureRestTurns: 2 }),
          },
        }),
      ),
  });
});
