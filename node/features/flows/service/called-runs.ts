import type { OperationView, RunDetail } from '../model/views.ts';
import type { FlowService } from './flow-service.ts';

/** A run with its latest operations, each call with the run that it began, if that was read. */
export interface RunTree {
  run: RunDetail;
  steps: { step: OperationView; called?: RunTree }[];
}

const runsMax = 32;
const stepsMax = { root: 300, called: 50 };
/** The tree does not wait long for an agent that is being recovered. */
const withinMs = 3_000;

const treeOf = (run: RunDetail, count: number): RunTree => ({
  run,
  steps: run.steps.slice(-count).map((step) => ({ step })),
});

const isOver = ({ step }: RunTree['steps'][number]): number => Number(step.closedMs !== undefined);

/** Reads the runs that a run called, level by level, and of too many the unfinished ones. */
export async function withCalledRuns(service: FlowService, run: RunDetail): Promise<RunTree> {
  // A user who may see one type learns nothing of the runs of another.
  const visible = new Set((await service.types()).map(({ type }) => type));
  const root = treeOf(run, stepsMax.root);
  for (let level = [root], left = runsMax; level.length > 0 && left > 0;) {
    const all = level.flatMap(({ steps }) => steps).filter(({ step }) => visible.has(step.child?.type ?? ''));
    const calls = all.sort((a, b) => isOver(a) - isOver(b)).slice(0, left);
    left -= calls.length;
    await Promise.allSettled(
      calls.map(async (call) => {
        const { agent = '', run: id = '' } = call.step.child ?? {};
        const called = await service.query(agent, { kind: 'run', run: id }, withinMs);
        if (called !== null) call.called = treeOf(called, stepsMax.called);
      }),
    );
    level = calls.flatMap(({ called }) => called ?? []);
  }
  return root;
}
