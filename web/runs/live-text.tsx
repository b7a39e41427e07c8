import { useEffect, useMemo, useState } from 'preact/hooks';
import { pause } from '../../sdk/client/connection.ts';
import type { RunEvent } from '../client/answers.ts';
import { readStream } from '../client/events.ts';
import { Refresher } from '../client/refresher.ts';
import { plainText } from '../parts/format.ts';
import { LongText } from './run-parts.tsx';

type Texts = Map<string, { name: string; text: string }>;

const drawnEveryMs = 100;
const reconnectMs = 1_000;

function take(texts: Texts, event: RunEvent): void {
  if (event.type !== 'piece' && event.type !== 'restarted') return;
  const text = event.type === 'piece' ? (texts.get(event.stream)?.text ?? '') + event.text : '';
  texts.set(event.stream, { name: event.name, text });
}

/** Follows a run until it is over, and resumes after the last event. The size of a run limits its texts. */
async function follow(path: string, stop: AbortSignal, show: (texts: Texts) => void): Promise<void> {
  const texts: Texts = new Map();
  const drawing = new Refresher({ refresh: async () => show(new Map(texts)), pauseMs: () => drawnEveryMs }, stop);
  const at = { position: '0', isOver: false };
  for (; !stop.aborted && !at.isOver; await pause(reconnectMs)) {
    if (document.hidden) continue;
    const hidden = new AbortController();
    const signal = AbortSignal.any([stop, hidden.signal]);
    document.addEventListener('visibilitychange', () => hidden.abort(), { signal });
    await readStream(`${path}/events?after=${at.position}`, signal, {
      onEvent({ id, event, data }) {
        at.isOver = event === 'over';
        if (id === '') return;
        at.position = id;
        take(texts, JSON.parse(data) as RunEvent);
        drawing.want();
      },
    }).catch(() => undefined);
    hidden.abort();
  }
}

/** A run may have thousands of streams, so one is drawn again only when it changes. */
function Stream({ name, text, isGrowing }: { name: string; text: string; isGrowing: boolean }) {
  return useMemo(
    () => (
      <div class="stack tight">
        <h3>Stream {plainText(name)}</h3>
        <LongText text={text} isGrowing={isGrowing} />
      </div>
    ),
    [name, text, isGrowing],
  );
}

/** The text of the streams of a run. A new try of a stream clears its text. */
export function LiveText({ path, hasEnded }: { path: string; hasEnded: boolean }) {
  const [texts, setTexts] = useState<Texts>(new Map());
  // A retry opens the run again, so each change of `hasEnded` reads the stream anew.
  useEffect(() => {
    const stop = new AbortController();
    void follow(path, stop.signal, setTexts);
    return () => stop.abort();
  }, [path, hasEnded]);
  return (
    <>
      {[...texts].map(([stream, { name, text }]) => (
        <Stream key={stream} name={name} text={text} isGrowing={!hasEnded} />
      ))}
    </>
  );
}
