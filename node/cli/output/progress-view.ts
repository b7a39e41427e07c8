import type { Writable } from 'node:stream';
import { Listr, type ListrTaskWrapper } from 'listr2';
import type { Progress } from '../../../docker/fleet.ts';
import type { Console } from './output.ts';

type Phase = Progress['phase'];

/** Shows the progress of `up`. */
export interface ProgressView {
  report(progress: Progress): void;
  /** Ends the view after success or an error. Nothing is shown after it resolves. */
  end(error?: unknown): Promise<void>;
}

/** Chooses live lines for a terminal, and plain lines on the error stream for anything else. */
export function progressOn(console: Console, json: boolean | undefined): ProgressView {
  // A pseudo-terminal without a window size reports 0 columns, so the live display would wrap after each character.
  const live = console.out === process.stdout && process.stdout.isTTY && process.stdout.columns > 0 && !json;
  return live ? terminalProgress() : plainProgress(console.err);
}

/** Prints one line for each change, for logs and pipes. */
export function plainProgress(out: Writable): ProgressView {
  return {
    report: ({ text }) => void out.write(`${text}\n`),
    end: async () => {},
  };
}

const titles: Record<Phase, string> = { image: 'Image', nodes: 'Nodes', cluster: 'Cluster' };

/** Shows one live line for each phase, for a terminal. A phase that had nothing to do says so. */
export function terminalProgress(): ProgressView {
  const phases = Object.keys(titles) as Phase[];
  const steps = new Map(phases.map((phase) => [phase, { ...Promise.withResolvers<void>(), latest: '', task: noTask }]));
  for (const { promise } of steps.values()) promise.catch(() => {});
  const list = new Listr(
    phases.map((phase) => ({
      title: titles[phase],
      task: async (_: unknown, task: Task): Promise<void> => {
        const step = steps.get(phase);
        if (step === undefined) return;
        step.task = task;
        show(task, phase, step.latest);
        await step.promise;
        show(task, phase, step.latest === '' ? 'nothing to do' : step.latest);
      },
    })),
    {
      concurrent: false,
      exitOnError: true,
      registerSignalListeners: false,
      rendererOptions: { collapseErrors: false, showErrorMessage: false },
    },
  );
  // The list hides the cursor, and a second Ctrl-C ends the process before the list shows it again.
  const showCursor = (): void => void process.stdout.write('\u001B[?25h');
  process.once('exit', showCursor);
  const shown = list.run().catch(() => {});
  return {
    report({ phase, text, done }) {
      for (const earlier of phases.slice(0, phases.indexOf(phase))) steps.get(earlier)?.resolve();
      const step = steps.get(phase);
      if (step === undefined) return;
      step.latest = text;
      if (step.task !== undefined) show(step.task, phase, text);
      if (done) step.resolve();
    },
    async end(error) {
      for (const step of steps.values()) {
        if (error === undefined) step.resolve();
        else step.reject(error);
      }
      await shown;
      process.removeListener('exit', showCursor);
    },
  };
}

type Task = Pick<ListrTaskWrapper<unknown, never, never>, 'title'>;

const noTask = undefined as Task | undefined;

function show(task: Task, phase: Phase, text: string): void {
  task.title = text === '' ? titles[phase] : `${titles[phase]}: ${text}`;
}

const everyMs = 100;
/** Interval where lines cannot be overwritten, as in a log. */
const loggedEveryMs = 60_000;

/**
 * Shows the progress of long work: on a terminal one line that is overwritten, elsewhere a new line from time to time.
 */
export class StatusLine {
  readonly #console: Console;
  readonly #isWanted: boolean;
  readonly #isTerminal: boolean;
  #shownMs: number;
  #length = 0;

  constructor(console: Console, isWanted: boolean) {
    this.#console = console;
    this.#isWanted = isWanted;
    this.#isTerminal = (console.err as { isTTY?: boolean }).isTTY === true;
    // In a log, the first line comes after a full interval, so short work has none.
    this.#shownMs = this.#isTerminal ? 0 : performance.now();
  }

  show(text: () => string): void {
    const nowMs = performance.now();
    if (!this.#isWanted || nowMs - this.#shownMs < (this.#isTerminal ? everyMs : loggedEveryMs)) return;
    this.#shownMs = nowMs;
    const line = text();
    if (!this.#isTerminal) {
      this.#console.err.write(`${line}\n`);
      return;
    }
    this.#console.err.write(`\r${line.padEnd(this.#length)}`);
    this.#length = line.length;
  }

  clear(): void {
    if (this.#length === 0) return;
    this.#console.err.write(`\r${' '.repeat(this.#length)}\r`);
    this.#length = 0;
  }
}
