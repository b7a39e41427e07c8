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

/** The text of a run's streams. A new try is compared with what was given out, so that only its news follow. */
export async function* textOf(
  events: AsyncIterable<RunEvent>,
  { name: wanted, onRestart = () => '\n[restarted]\n' }: TextOptions,
): AsyncGenerator<string, void, undefined> {
  const streams = new Map<string, Shown>();
  function* begin(stream: string, shown: Shown, piece: string): Generator<string> {
    const mark = onRestart({ stream, name: shown.name, discarded: shown.text });
    shown.text = shown.text.slice(0, shown.said) + piece;
    shown.said = shown.text.length;
    yield* [mark, shown.text].filter((text): text is string => typeof text === 'string' && text !== '');
  }
  for await (const event of events) {
    if (event.type === 'ended' && event.status === 'succeeded') {
      // The last try was shorter than an earlier one.
      for (const [stream, shown] of streams) if (shown.said < shown.text.length) yield* begin(stream, shown, '');
    }
    if (!('stream' in event) || (wanted !== undefined && event.name !== wanted)) continue;
    const shown = streams.get(event.stream) ?? { name: event.name, text: '', said: 0 };
    streams.set(event.stream, shown);
    if (event.type === 'restarted') {
      shown.said = 0;
      continue;
    }
    const known = shown.said < shown.text.length ? shown.text.slice(shown.said, shown.said + event.text.length) : '';
    if (!event.text.startsWith(known)) {
      yield* begin(event.stream, shown, event.text);
      continue;
    }
    const news = event.text.slice(known.length);
    shown.text += news;
    shown.said += event.text.length;
    if (news !== '') yield news;
  }
}
