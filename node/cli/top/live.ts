import type { WriteStream } from 'node:tty';
import { frameOf } from './frame.ts';
import type { Monitor } from './monitor.ts';
import { pickableRows } from './runs-frame.ts';
import type { Picked } from './runs-reader.ts';
import { afterRunsKey, cursorIn } from './runs-view.ts';
import { type EndingSignal, Screen } from './screen.ts';
import { afterKey, type Extent, needsAllAgents, type View } from './view.ts';

/** Changes within this time share a frame, so that a burst of events is drawn once. */
const frameMs = 250;

export interface LiveOptions {
  monitor: Monitor;
  view: View;
  intervalMs: number;
  output: WriteStream;
  /** Ends the monitor. */
  abort: AbortController;
}

/** Shows the cluster until the user quits. Returns the signal that ended it, if one did. */
export async function showLive(options: LiveOptions): Promise<EndingSignal | undefined> {
  const { monitor, intervalMs, output, abort } = options;
  let { view } = options;
  let extent: Extent = { rows: 0, shown: 0 };
  let rows: Picked[] = [];
  let ending: EndingSignal | undefined;
  let timer: NodeJS.Timeout | undefined;
  const draw = (): void => {
    timer = undefined;
    const snapshot = monitor.snapshot();
    const frame = frameOf(snapshot, view, screen.size);
    rows = view.runs ? pickableRows(snapshot, view.filter) : [];
    monitor.pick(view.runs && rows[cursorIn(rows, view.runs)], () => drawIn(0));
    extent = frame.extent;
    screen.draw(frame.lines);
  };
  const drawIn = (ms: number): void => {
    if (abort.signal.aborted) return;
    if (ms === 0) clearTimeout(timer);
    if (ms === 0 || timer === undefined) timer = setTimeout(draw, ms);
  };
  const showOutcome = (outcome: string): void => {
    if (view.runs) view = { ...view, runs: { ...view.runs, outcome } };
    drawIn(0);
  };
  const screen = new Screen(process.stdin, output, {
    onKey(key) {
      const ofRuns = view.mode === 'browse' && view.runs ? afterRunsKey(view.runs, key, rows) : undefined;
      if (ofRuns?.confirmed) void monitor.decide(ofRuns.confirmed).then(showOutcome);
      const next = ofRuns ? { ...view, runs: ofRuns.view } : afterKey(view, key, extent);
      if (next === 'quit') return abort.abort();
      view = next;
      monitor.wantsAllAgents = needsAllAgents(view);
      drawIn(0);
    },
    onCleared: () => drawIn(0),
    onSignal(signal) {
      ending ??= signal;
      abort.abort();
    },
  });
  try {
    draw();
    await monitor.follow(intervalMs, () => drawIn(frameMs));
  } finally {
    clearTimeout(timer);
    screen.close();
  }
  return ending;
}
