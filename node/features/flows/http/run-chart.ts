import { type Static, Type } from 'typebox';
import { flag, list, number, text } from '../../../http/json/fields.ts';
import type { OperationView, RunDetail } from '../model/views.ts';
import type { FlowService } from '../service.ts';
import { RunDetailAnswer, runDetailJson, StepAnswer, stepJson } from './run-json.ts';

/** A run with its latest operations, each call with the run that it began, if that was read. */
interface RunTree {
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

const span = {
  from: number('place on the axis, from 0 to 1'),
  to: number(),
  duration_ms: number('so far'),
};

const ChartRow = Type.Object(
  {
    ...StepAnswer.properties,
    run: text('the run that has this operation'),
    depth: number('0 in the run itself, 1 in a run that it called, and so on'),
    state: Type.Enum(['working', 'waiting', 'done', 'rejected', 'failed', 'dropped'], {
      description: '`rejected`: an approval that was refused or has timed out; `dropped`: its run ended first',
    }),
    ...span,
    duration_ms: number('so far, without `halted_ms`'),
  },
  { title: 'RunChartRow' },
);
export type ChartRow = Static<typeof ChartRow>;

const { steps: _steps, input: _input, result: _result, ...ofRun } = RunDetailAnswer.properties;

export const RunChartAnswer = Type.Object(
  {
    ...ofRun,
    duration_ms: number('so far, without `halted_ms`'),
    rows: list(ChartRow, 'the operations of a called run follow its call'),
    shortened: list(Type.Object(span), 'long stretches without a step, which take less of the axis than their time'),
    complete: flag('false if operations or called runs are left out'),
  },
  { title: 'RunChart' },
);
export type RunChartAnswer = Static<typeof RunChartAnswer>;

interface Stretch {
  fromMs: number;
  toMs: number;
}

type Row = Stretch & Pick<ChartRow, 'run' | 'depth' | 'state'> & { step: OperationView };

/** A stretch without a step takes at most this share of the width that the steps take, or that of this time. */
const idleShareMax = 0.25;
const idleMsMin = 250;

const isWork = ({ kind }: OperationView): boolean => kind === 'step' || kind === 'stream';

function stateOf(step: OperationView, hasEnded: boolean): ChartRow['state'] {
  if (step.answer?.approved === false) return 'rejected';
  if (step.closedMs !== undefined) return step.error === undefined ? 'done' : 'failed';
  if (hasEnded) return 'dropped';
  return isWork(step) && step.tries > 0 && step.dueMs === undefined ? 'working' : 'waiting';
}

function rowsOf({ run, steps }: RunTree, depth: number, nowMs: number): Row[] {
  return steps.flatMap(({ step, called }) => {
    const toMs = Math.max(step.openedMs, step.closedMs ?? run.endedMs ?? nowMs);
    const state = stateOf(step, run.endedMs !== undefined);
    const row = { step, run: run.id, depth, state, fromMs: step.openedMs, toMs };
    return [row, ...(called ? rowsOf(called, depth + 1, nowMs) : [])];
  });
}

const isComplete = ({ run, steps }: RunTree): boolean =>
  steps.length === run.operations &&
  steps.every(({ step, called }) => (called === undefined ? step.child === undefined : isComplete(called)));

const lengthOf = ({ fromMs, toMs }: Stretch): number => toMs - fromMs;

/** The stretches of a row between the halts of its run. */
function activeIn({ step, fromMs, toMs }: Row): Stretch[] {
  const halts = step.halts?.latest ?? [];
  return [fromMs, ...halts.map((halt) => halt.toMs)].map((startMs, at) => ({
    fromMs: startMs,
    toMs: halts[at]?.fromMs ?? toMs,
  }));
}

/** A time axis on which a wait of days leaves space for steps of seconds. */
function axisOf(whole: Stretch, work: readonly Stretch[]) {
  const idle: Stretch[] = [];
  let atMs = whole.fromMs;
  for (const { fromMs, toMs } of [...work.toSorted((a, b) => a.fromMs - b.fromMs), { ...whole, fromMs: whole.toMs }]) {
    if (fromMs > atMs) idle.push({ fromMs: atMs, toMs: fromMs });
    atMs = Math.max(atMs, toMs);
  }
  const workMs = idle.reduce((left, one) => left - lengthOf(one), lengthOf(whole));
  const idleMsMax = Math.max(idleMsMin, workMs * idleShareMax);
  const shortened = idle.filter((one) => lengthOf(one) > 2 * idleMsMax);
  const savedIn = (one: Stretch, ms: number): number =>
    Math.max(0, Math.min(ms, one.toMs) - one.fromMs) * (1 - idleMsMax / lengthOf(one));
  const roomUntil = (ms: number): number => shortened.reduce((room, one) => room - savedIn(one, ms), ms - whole.fromMs);
  const room = Math.max(1, roomUntil(whole.toMs));
  const placeOf = (ms: number): number => Number((roomUntil(ms) / room).toFixed(4));
  const spanOf = (one: Stretch) => ({ from: placeOf(one.fromMs), to: placeOf(one.toMs), duration_ms: lengthOf(one) });
  return { spanOf, shortened: shortened.map(spanOf) };
}

/** Lays out a run and those that it called, once for the page and the command line. */
export function runChartJson(tree: RunTree, nowMs: number): RunChartAnswer {
  const { startedMs, endedMs } = tree.run;
  const rows = rowsOf(tree, 0, nowMs);
  // The clocks of the agents' hosts may differ, so the axis is as long as the rows need.
  const fromMs = Math.min(startedMs, ...rows.map((row) => row.fromMs));
  const toMs = Math.max(startedMs, endedMs ?? nowMs, ...rows.map((row) => row.toMs));
  const work = rows.filter(({ step }) => isWork(step)).flatMap(activeIn);
  const { spanOf, shortened } = axisOf({ fromMs, toMs }, work);
  const { steps: _, ...run } = runDetailJson({ ...tree.run, steps: [] });
  return {
    ...run,
    duration_ms: Math.max(0, (endedMs ?? nowMs) - startedMs - run.halted_ms),
    rows: rows.map((row) => ({
      ...stepJson(row.step),
      run: row.run,
      depth: row.depth,
      state: row.state,
      ...spanOf(row),
      duration_ms: Math.max(0, lengthOf(row) - (row.step.halts?.totalMs ?? 0)),
    })),
    shortened,
    complete: isComplete(tree),
  };
}
