import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { OutputJson } from '../../node/http/json/answers.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { countText, plainText, timeText } from '../parts/format.ts';
import { BranchNote } from './branch-note.tsx';

import './inspection.css';

/** Distance from the end, in pixels, within which the reader counts as being at the end. */
const endSlackPx = 8;

/** The latest lines that an agent printed. */
export function OutputPanel({ agent }: { agent: string }) {
  const answer = useAnswer<OutputJson>(agentPath(agent, '/output'), { everyMs: 2_000 });
  return <Answered answer={answer}>{(output) => <Output latest={output} />}</Answered>;
}

/** Follows the end of the output. While the reader has scrolled up, the lines stand still. */
function Output({ latest }: { latest: OutputJson }) {
  const [held, hold] = useState<OutputJson>();
  const [filter, setFilter] = useState('');
  const box = useRef<HTMLElement>(null);
  const { node, branch, note, lines } = held ?? latest;
  const shown = lines.filter(({ text }) => text.toLowerCase().includes(filter.toLowerCase()));
  useLayoutEffect(() => {
    if (held === undefined) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [latest, held, filter]);
  const onScroll = ({ currentTarget: { scrollTop, scrollHeight, clientHeight } }: { currentTarget: HTMLElement }) =>
    hold(scrollHeight - scrollTop - clientHeight <= endSlackPx ? undefined : (held ?? latest));
  return (
    <div class="stack tight">
      <BranchNote branch={branch} />
      <div class="row panel-head">
        <h3>
          {countText(shown.length, 'line')} on {node}
        </h3>
        {held !== undefined && (
          <button type="button" onClick={() => hold(undefined)}>
            Follow the newest
          </button>
        )}
        <input
          type="search"
          aria-label="Filter the lines"
          placeholder="Filter"
          value={filter}
          onInput={({ currentTarget }) => setFilter(currentTarget.value)}
        />
      </div>
      <p class="muted">{note}</p>
      {shown.length === 0 ? (
        <p class="empty">{lines.length === 0 ? `${node} has no output of this agent.` : 'No line matches.'}</p>
      ) : (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard can scroll only what has the focus.
        <section class="printed" aria-label="Printed lines" tabIndex={0} ref={box} onScroll={onScroll}>
          {shown.map(({ at_ms: atMs, text }, at) => (
            <div key={at}>
              <span class="muted">{timeText(atMs)}</span> <span>{plainText(text)}</span>
            </div>
          ))}
        </section>
      )}
    </div>
  );
}
