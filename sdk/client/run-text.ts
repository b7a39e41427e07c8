import type { RunEvent } from './wire.ts';

/** A new try of a stream has said something else than the text that was given out already. */
export interface TextChange {
  stream: string;
  name: string;
  /** All that was given out of this stream since its last change. It is void. */
  discarded: string;
}

export interface TextOptions {
  /** Only the streams of this name. */
  name?: string | undefined;
  /**
   * Called before the text of the new try follows from its beginning. A text that it returns is given out first; an
   * error that it throws ends the iteration. By default the line `[restarted]` is given out.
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

/** Compares each new try of a stream with what was given out, so that only its news follow. */
export class StreamTexts {
  readonly #streams = new Map<string, Shown>();

  *take(event: RunEvent): Generator<NewText> {
    if (event.type === 'ended' && event.status === 'succeeded') {
      // The last try was shorter than an earlier one.
      for (const [stream, shown] of this.#streams) if (shown.said < shown.text.length) yield changed(stream, shown, '');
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

/** The text of a run's streams. */
export async function* textOf(
  events: AsyncIterable<RunEvent>,
  { name: wanted, onRestart = () => '\n[restarted]\n' }: TextOptions,
): AsyncGenerator<string, void, undefined> {
  const texts = new StreamTexts();
  for await (const event of events) {
    if ('stream' in event && wanted !== undefined && event.name !== wanted) continue;
    for (const { stream, name, text, discarded } of texts.take(event)) {
      const mark = discarded === undefined ? '' : onRestart({ stream, name, discarded });
      yield* [mark, text].filter((part): part is string => typeof part === 'string' && part !== '');
    }
  }
}
