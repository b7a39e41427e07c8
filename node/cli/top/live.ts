import { emitKeypressEvents, type Key } from 'node:readline';
import type { ReadStream, WriteStream } from 'node:tty';
import { frameOf, type Size } from './frame.ts';
import type { Monitor } from './monitor.ts';
import { pickableRows } from './runs-frame.ts';
import type { Picked } from './runs-reader.ts';
import { afterRunsKey, cursorIn } from './runs-view.ts';
import { afterKey, type Extent, needsAllAgents, type View } from './view.ts';

const csi = '\u001b[';
/** Alternate screen on, cursor off, and wrapping off, so that a misjudged width cannot shift the lines below. */
const enterSequence = `${csi}?1049h${csi}?25l${csi}?7l`;
/** Erases first: tmux carries lines of an alternate screen that has grown over to the normal one. */
const leaveSequence = `${csi}H${csi}J${csi}?7h${csi}?25h${csi}?1049l`;
/** For a terminal that does not know its size, such as a serial line. */
const sizeDefault = { columns: 80, rows: 24 };
const endingSignals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;

export type EndingSignal = (typeof endingSignals)[number];

export interface ScreenEvents {
  onKey(key: Key): void;
  /** The screen has lost its content, and may have another size. */
  onCleared(): void;
  onSignal(signal: EndingSignal): void;
}

/** The terminal's alternate screen. The terminal is restored at `close`, at any exit, and while the process is stopped. */
export class Screen {
  readonly #input: ReadStream;
  readonly #output: WriteStream;
  readonly #events: ScreenEvents;
  readonly #listeners: [NodeJS.EventEmitter, string, Parameters<NodeJS.EventEmitter['on']>[1]][];
  #drawn: readonly string[] = [];
  #isEntered = false;

  constructor(input: ReadStream, output: WriteStream, events: ScreenEvents) {
    this.#input = input;
    this.#output = output;
    this.#events = events;
    this.#listeners = [
      [process, 'exit', () => this.#leave()],
      // Runs before Node prints the error, which would vanish with the alternate screen.
      [process, 'uncaughtExceptionMonitor', () => this.#leave()],
      [process, 'SIGTSTP', this.#onStop],
      [output, 'resize', () => this.#clear()],
      [output, 'drain', () => events.onCleared()],
    ];
    for (const signal of endingSignals) this.#listeners.push([process, signal, () => events.onSignal(signal)]);
    if (input.isTTY) {
      emitKeypressEvents(input);
      this.#listeners.push(
        [input, 'keypress', (_text: string, key: Key) => this.#onKey(key)],
        [input, 'end', () => events.onSignal('SIGHUP')],
        [input, 'error', () => events.onSignal('SIGHUP')],
      );
    }
    for (const [emitter, event, listener] of this.#listeners) emitter.on(event, listener);
    this.#enter();
  }

  get size(): Size {
    return { columns: this.#output.columns || sizeDefault.columns, rows: this.#output.rows || sizeDefault.rows };
  }

  /** Writes the lines that differ from those on the screen. A terminal that does not keep up misses frames. */
  draw(lines: readonly string[]): void {
    if (!this.#isEntered || this.#output.writableNeedDrain) return;
    const changes = lines.map((line, at) => (line === this.#drawn[at] ? '' : `${csi}${at + 1};1H${csi}2K${line}`));
    this.#drawn = lines;
    if (changes.some(Boolean)) this.#output.write(changes.join(''));
  }

  close(): void {
    this.#leave();
    for (const [emitter, event, listener] of this.#listeners) emitter.removeListener(event, listener);
    if (this.#input.isTTY) this.#input.pause();
  }

  /** In raw mode the terminal passes on the keys for which it would send signals. */
  #onKey(key: Key): void {
    if (key.sequence === '\u0003') this.#events.onSignal('SIGINT');
    else if (key.sequence === '\u001c') this.#events.onSignal('SIGQUIT');
    // The whole process group stops, as with a terminal's own Ctrl-Z: the shell waits for npx, not for this process.
    else if (key.sequence === '\u001a') this.#suspend(0);
    else if (key.ctrl && key.name === 'l') this.#clear();
    else this.#events.onKey(key);
  }

  readonly #onStop = (): void => this.#suspend(process.pid);

  #suspend(pid: number): void {
    this.#leave();
    process.removeListener('SIGTSTP', this.#onStop);
    // Returns when the process continues.
    process.kill(pid, 'SIGTSTP');
    process.on('SIGTSTP', this.#onStop);
    this.#enter();
    // The size may have changed meanwhile, and Node reads it only at this signal.
    process.kill(process.pid, 'SIGWINCH');
    this.#clear();
  }

  #clear(): void {
    this.#drawn = [];
    this.#events.onCleared();
  }

  #enter(): void {
    this.#isEntered = true;
    if (this.#input.isTTY) this.#input.setRawMode(true);
    this.#output.write(enterSequence);
  }

  #leave(): void {
    if (!this.#isEntered) return;
    this.#isEntered = false;
    this.#output.write(leaveSequence);
    if (this.#input.isTTY) this.#input.setRawMode(false);
  }
}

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
