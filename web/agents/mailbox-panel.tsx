import { Fragment } from 'preact';
import type { MailboxJson } from '../../node/http/json/answers.ts';
import { linkTo } from '../client/address.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { countText, durationText, numberText, timeText } from '../parts/format.ts';
import { BranchNote } from './branch-note.tsx';
import { JsonValue } from './json-value.tsx';
import { PageButtons, usePage } from './pages.tsx';

import './inspection.css';

type Message = MailboxJson['messages'][number];
type List = keyof MailboxJson['counts'];

const statusTexts: Record<Message['status'], string> = {
  waiting: 'waits to be sent',
  sent: 'sent, no answer yet',
  answered: 'answered',
};

/** The messages of an agent that are not settled, and its timers. A later page has one list only. */
export function MailboxPanel({ agent }: { agent: string }) {
  const { after, query, setAfter } = usePage(agent);
  const answer = useAnswer<MailboxJson>(agentPath(agent, `/mailbox${query}`), { exact: true, everyMs: 2_000 });
  const lists = [
    ['timers', Timers],
    ['messages', Messages],
    ['dead_letters', Expired],
    ['awaited', Awaited],
  ] as const satisfies [List, unknown][];
  return (
    <Answered answer={answer}>
      {(mailbox) => (
        <div class="stack">
          <BranchNote branch={mailbox.branch} />
          {lists.map(
            ([list, Entries]) =>
              (after === undefined || mailbox[list].length > 0) && (
                <Fragment key={list}>
                  <Entries {...mailbox} />
                  <PageButtons after={undefined} next={mailbox.next[list]} setAfter={setAfter} />
                </Fragment>
              ),
          )}
          <PageButtons after={after} next={undefined} setAfter={setAfter} />
        </div>
      )}
    </Answered>
  );
}

function Content({ task, bytes }: Pick<Message, 'task' | 'bytes'>) {
  const isLeftOut = task === null && bytes > 'null'.length;
  return isLeftOut ? <p class="muted">A task of {countText(bytes, 'byte')}</p> : <JsonValue value={task} />;
}

function Timers({ timers, counts }: MailboxJson) {
  if (timers.length === 0) return <p class="empty">No timer is set.</p>;
  return (
    <div>
      <h3>{countText(counts.timers, 'timer')}</h3>
      <ul class="mailbox">
        {timers.map(({ name, at_ms: atMs, every_ms: everyMs, task, bytes }) => (
          <li key={name}>
            <p>
              <strong>{name}</strong> {dueText(atMs)}
              {everyMs !== null && <span class="muted">, then every {durationText(everyMs)}</span>}
            </p>
            <Content task={task} bytes={bytes} />
          </li>
        ))}
      </ul>
    </div>
  );
}

function dueText(atMs: number): string {
  const leftMs = atMs - Date.now();
  return leftMs > 0 ? `fires in ${durationText(leftMs)}, at ${timeText(atMs)}` : `is due since ${timeText(atMs)}`;
}

function Messages({ messages, counts }: MailboxJson) {
  if (messages.length === 0) return <p class="empty">No message of this agent is under way.</p>;
  return (
    <div>
      <h3>{countText(counts.messages, 'message')} under way</h3>
      <ul class="mailbox">
        {messages.map(({ id, to, status, sequence, key, priority, deadline_ms: deadlineMs, task, bytes, reply }) => (
          <li key={id}>
            <p>
              To {to === null ? 'an address that no agent has' : <a href={linkTo('agents', to)}>{to}</a>}:{' '}
              {statusTexts[status]}
            </p>
            <p class="muted">
              From step {numberText(sequence)}, key {key}, priority {priority}
              {deadlineMs !== null && `, deadline ${timeText(deadlineMs)}`}
              {reply !== undefined && ', asks for the answer'}
            </p>
            <Content task={task} bytes={bytes} />
          </li>
        ))}
      </ul>
    </div>
  );
}

function Expired({ dead_letters: expired, counts }: MailboxJson) {
  if (expired.length === 0) return null;
  return (
    <div>
      <h3>{countText(counts.dead_letters, 'expired message')}</h3>
      <p class="muted">Retry or cancel them among the dead-lettered tasks of this agent.</p>
      <ul class="mailbox">
        {expired.map(({ id, to, task, bytes }) => (
          <li key={id}>
            <p>
              Task {id} to {to}
            </p>
            <Content task={task} bytes={bytes} />
          </li>
        ))}
      </ul>
    </div>
  );
}

function Awaited({ awaited, counts }: MailboxJson) {
  if (awaited.length === 0) return null;
  return (
    <div>
      <h3>{countText(counts.awaited, 'dead-lettered message')}</h3>
      <p class="muted">The agent gets the answer if an operator retries the task at its receiver.</p>
      <ul class="mailbox">
        {awaited.map(({ id, reply }) => (
          <li key={id}>
            <p>Task {id}</p>
            <JsonValue value={reply} />
          </li>
        ))}
      </ul>
    </div>
  );
}
