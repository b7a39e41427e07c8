import type { MailboxJson } from '../../node/http/json/answers.ts';
import { linkTo } from '../client/address.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { countText, durationText, numberText, timeText } from '../parts/format.ts';
import { BranchNote } from './branch-note.tsx';
import { JsonValue } from './json-value.tsx';

import './inspection.css';

type Message = MailboxJson['messages'][number];

const statusTexts: Record<Message['status'], string> = {
  waiting: 'waits to be sent',
  sent: 'sent, no answer yet',
  answered: 'answered',
};

/** The messages of an agent that are not settled, and its timers. */
export function MailboxPanel({ agent }: { agent: string }) {
  const answer = useAnswer<MailboxJson>(agentPath(agent, '/mailbox'), { exact: true, everyMs: 2_000 });
  return (
    <Answered answer={answer}>
      {({ branch, messages, timers, awaited }) => (
        <div class="stack">
          <BranchNote branch={branch} />
          <Timers timers={timers} />
          <Messages messages={messages} />
          {awaited.length > 0 && <Awaited awaited={awaited} />}
        </div>
      )}
    </Answered>
  );
}

function Timers({ timers }: Pick<MailboxJson, 'timers'>) {
  if (timers.length === 0) return <p class="empty">No timer is set.</p>;
  return (
    <div>
      <h3>{countText(timers.length, 'timer')}</h3>
      <ul class="mailbox">
        {timers.map(({ name, at_ms: atMs, every_ms: everyMs, task }) => (
          <li key={name}>
            <p>
              <strong>{name}</strong> {dueText(atMs)}
              {everyMs !== null && <span class="muted">, then every {durationText(everyMs)}</span>}
            </p>
            <JsonValue value={task} />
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

function Messages({ messages }: Pick<MailboxJson, 'messages'>) {
  if (messages.length === 0) return <p class="empty">No message of this agent is under way.</p>;
  return (
    <div>
      <h3>{countText(messages.length, 'message')} under way</h3>
      <ul class="mailbox">
        {messages.map(({ id, to, status, sequence, key, priority, deadline_ms: deadlineMs, task, reply }) => (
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
            <JsonValue value={task} />
          </li>
        ))}
      </ul>
    </div>
  );
}

function Awaited({ awaited }: Pick<MailboxJson, 'awaited'>) {
  return (
    <div>
      <h3>{countText(awaited.length, 'dead-lettered message')}</h3>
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
