import { emitKeypressEvents, type Key } from 'node:readline';
import type { ReadStream, WriteStream } from 'node:tty';
import type { Size } from './frame.ts';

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
