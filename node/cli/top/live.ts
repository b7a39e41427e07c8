import type { WriteStream } from 'node:tty';
import { frameOf } from './frame.ts';
import type { Monitor } from './monitor.ts';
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
  let ending: EndingSignal | undefined;
  let timer: NodeJS.Timeout | undefined;
  const draw = (): void => {
    timer = undefined;
    const frame = frameOf(monitor.snapshot(), view, screen.size);
    extent = frame.extent;
    screen.draw(frame.lines);
  };
  const drawIn = (ms: number): void => {
    if (ms === 0) clearTimeout(timer);
    if (ms === 0 || timer === undefined) timer = setTimeout(draw, ms);
  };
  const screen = new Screen(process.stdin, output, {
    onKey(key) {
      const next = afterKey(view, key, extent);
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
