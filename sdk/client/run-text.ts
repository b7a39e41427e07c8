import { StreamRestarted, type TextChange } from './errors.ts';
import type { RunDetail, RunEvent } from './wire.ts';

export interface TextOptions {
  /** Only the streams of this name. */
  name?: string | undefined;
  /**
   * Called when text that was given out is void, before the text of the new try follows from its beginning. A text that
   * it returns is given out first. Without it, the iteration throws `StreamRestarted`.
   */
  onRestart?: ((change: TextChange) => unknown) | undefined;
}

interface Shown {
  name: string;
  text: string;
  /** How much of the text the present try has said. */
  said: number;
}

/** Text that was not given out yet. With `discarded`, it is the beginning of a try that says something else. */
export type NewText = Omit<TextChange, 'discarded'> & { text: string; discarded?: string };

/** The run as it was when the reader came. */
export type RunSoFar = Pick<RunDetail, 'position'>;

/** Compares each new try of a stream with what was given out, so that only its news follow. */
export class StreamTexts {
  readonly #streams = new Map<string, Shown>();
  /** The events that happened before the reader came, and are not taken yet. */
  #backlog: number;

  constructor({ position }: RunSoFar) {
    this.#backlog = position;
  }

  /** Takes each event of the run from the first. Tries that were void when the reader came are left out. */
  take(event: RunEvent): NewText[] {
    const news = [...this.#compare(event)];
    if (this.#backlog === 0) return news;
    if (--this.#backlog > 0) return [];
    for (const shown of this.#streams.values()) shown.text = shown.text.slice(0, shown.said);
    return [...this.#streams].map(([stream, { name, text }]) => ({ stream, name, text }));
  }

  *#compare(event: RunEvent): Generator<NewText> {
    if (event.type === 'ended' && event.status === 'succeeded') {
      for (const [stream, shown] of this.#streams) {
        // The stream was given up, or its last try was shorter than an earlier one.
        if (shown.said < shown.text.length) yield changed(stream, shown, '');
      }
    }
    if (!('stream' in event)) return;
    const { stream, name } = event;
    const shown = this.#streams.get(stream) ?? { name, text: '', said: 0 };
    this.#streams.set(stream, shown);
    if (event.type === 'restarted') return void (shown.said = 0);
    const known = shown.said < shown.text.length ? shown.text.slice(shown.said, shown.said + event.text.length) : '';
    if (!event.text.startsWith(known)) return yield changed(stream, shown, event.text);
    const text = event.text.slice(known.length);
    shown.text += text;
    shown.said += event.text.length;
    yield { stream, name, text };
  }
}

function changed(stream: string, shown: Shown, piece: string): NewText {
  const discarded = shown.text;
  shown.text = discarded.slice(0, shown.said) + piece;
  shown.said = shown.text.length;
  return { stream, name: shown.name, text: shown.text, discarded };
}

function refuseRestart(change: TextChange): never {
  throw new StreamRestarted(change);
}

/** The text of a run's streams. Returns the last event, which says how the run has ended. */
export async function* textOf(
  run: RunSoFar,
  events: AsyncIterable<RunEvent>,
  { name: wanted, onRestart = refuseRestart }: TextOptions,
): AsyncGenerator<string, RunEvent | undefined, undefined> {
  const texts = new StreamTexts(run);
  let last: RunEvent | undefined;
  for await (last of events) {
    for (const { stream, name, text, discarded } of texts.take(last)) {
      if (name !== (wanted ?? name)) continue;
      const mark = discarded === undefined ? '' : onRestart({ stream, name, discarded });
      yield* [mark, text].filter((part): part is string => typeof part === 'string' && part !== '');
    }
  }
  return last;
}
