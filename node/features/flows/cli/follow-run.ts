import { followRun as runEvents } from '../../../../sdk/client/run-events.ts';
import { type NewText, StreamTexts } from '../../../../sdk/client/run-text.ts';
import type { Client } from '../../../cli/client/client.ts';
import type { Session } from '../../../cli/client/session.ts';
import { CommandRefused } from '../../../cli/output/command-error.ts';
import { onInterrupt } from '../../../cli/output/interrupt.ts';
import { type Console, colors, exitCodes, print } from '../../../cli/output/output.ts';
import { printable, printableJson, printableText } from '../../../cli/output/terminal-text.ts';
import type { RunDetailAnswer, RunEventAnswer } from '../http/run-json.ts';
import { delayText, runPath } from './run-text.ts';

type OnEvent = (event: RunEventAnswer) => void;

/** Passes on each event of a run once, from any node that answers. Returns false if `signal` ended it. */
async function readEvents(client: Client, path: string, onEvent: OnEvent, signal: AbortSignal): Promise<boolean> {
  try {
    for await (const { position: _, ...event } of runEvents(client, path, 0, signal)) onEvent(event as RunEventAnswer);
    return true;
  } catch (error) {
    if (signal.aborted) return false;
    throw error;
  }
}

/** Writes the text of streams to standard output, and all that is said about it to the error stream. */
class StreamPrinter {
  /** Aborted with the command's error when text in a file or a pipe has become void. */
  readonly spoiled = new AbortController();
  readonly #console: Console;
  readonly #run: RunDetailAnswer;
  readonly #texts: StreamTexts;
  #stream: string | undefined;
  #isLineOpen = false;

  constructor(console: Console, run: RunDetailAnswer) {
    this.#console = console;
    this.#run = run;
    this.#texts = new StreamTexts(run);
  }

  readonly take: OnEvent = (event) => {
    for (const news of this.#texts.take(event)) this.#write(news);
    if (event.type === 'asked')
      this.note(`The called run ${event.run} waits for a person: "conclave approvals" shows ${event.approval}.`);
    if (event.type === 'delayed') this.note(`The ${delayText(event)}`);
    // Events come from the start of the run, so they also tell of waits that have ended.
    if (event.type !== 'opened' || this.#run.steps.some(({ key, closed_at }) => key === event.key && closed_at)) return;
    if (event.approval !== null)
      this.note(`${event.name} "conclave approve ${event.approval}" or "conclave reject" answers.`);
    else if (event.kind === 'event') this.note(`The run waits for the event ${event.name}.`);
  };

  note(text: string): void {
    this.endLine();
    this.#console.err.write(`${colors.gray(printable(text))}\n`);
  }

  endLine(): void {
    if (this.#isLineOpen) this.#console.out.write('\n');
    this.#isLineOpen = false;
  }

  /** A person at a terminal sees the note. A file or a pipe would get both texts as one. */
  #onRestart(name: string): void {
    if (this.#console.out.isTTY) return this.note(`The text of ${name} so far is void.`);
    const { type, id } = this.#run;
    const next = `The run is not affected: "conclave runs ${type} ${id} --follow" prints its text anew.`;
    const message = `The text so far of "${printable(name)}" is void, since its try has failed.\n${next}`;
    this.spoiled.abort(new CommandRefused(message, { isAnswered: true }));
  }

  #write({ stream, name, text, discarded }: NewText): void {
    if (discarded !== undefined) this.#onRestart(name);
    if (text === '' || this.spoiled.signal.aborted) return;
    if (stream !== (this.#stream ?? stream)) this.note(`${name}:`);
    this.#stream = stream;
    this.#console.out.write(printableText(text));
    this.#isLineOpen = !text.endsWith('\n');
  }
}

interface FollowOptions {
  /** With `--json`, each event gets a line. */
  listsEvents?: boolean;
  /** The command has changed nothing, so it ends with 0 when its pipe is closed. */
  onlyFollows?: boolean;
}

/** Prints the stream of a run from its beginning, then its result. */
export async function followRun(
  session: Session,
  client: Client,
  flow: string,
  id: string,
  options: FollowOptions = {},
) {
  const { listsEvents, onlyFollows } = options;
  const { console, globals } = session;
  const path = runPath(flow, id);
  const printer = new StreamPrinter(console, await client.api<RunDetailAnswer>('GET', `${path}?values=false`));
  const asJson: OnEvent = (event) => void (listsEvents && console.out.write(`${printableJson(event)}\n`));
  const abort = new AbortController();
  const listening = onInterrupt(() => abort.abort());
  const closed = new AbortController();
  const close = (): void => closed.abort();
  if (onlyFollows) console.out.on('error', close);
  const signal = AbortSignal.any([abort.signal, closed.signal, printer.spoiled.signal]);
  const isOver = await readEvents(client, path, globals.json ? asJson : printer.take, signal).finally(() => {
    listening.dispose();
    console.out.off('error', close);
    printer.endLine();
  });
  if (closed.signal.aborted) return;
  printer.spoiled.signal.throwIfAborted();
  if (!isOver) {
    session.exitCode = exitCodes.interrupted;
    return printer.note(`The run goes on: "conclave runs ${flow} ${id}" with --follow or --cancel.`);
  }
  const run = await client.api<RunDetailAnswer>('GET', path);
  if (globals.json || run.status === 'succeeded') print(console, globals.json, run, () => printableJson(run.result, 2));
  if (run.status === 'succeeded') return;
  const why = run.error === null ? 'It was retried meanwhile.' : printable(`${run.error.name}: ${run.error.message}`);
  const next =
    `"conclave runs ${flow} ${id}" shows its steps, and "conclave logs ${run.agent}" what its code printed and threw.\n` +
    'With --retry it goes on after the kept steps, with the code that it began with. Changed code needs a new run.';
  throw new CommandRefused(`The run ${id} has no result. ${why}\n${next}`, { isAnswered: true });
}
