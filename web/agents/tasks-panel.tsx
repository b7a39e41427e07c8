import { useEffect, useState } from 'preact/hooks';
import type { Tasks } from '../client/answers.ts';
import { noteDeadLetters } from '../client/dead-letters.ts';
import { agentPath, request } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Action } from '../parts/action.tsx';
import { Answered } from '../parts/answered.tsx';
import { countText, durationText, numberText } from '../parts/format.ts';
import { PageButtons, usePage } from './pages.tsx';

interface TaskProps {
  agent: string;
  task: string;
  /** What is known of the task. */
  about: string;
  isDeadLettered?: boolean;
  /** The receiver, if it is a message of the agent that has expired. */
  to?: string | undefined;
  onChange(): void;
}

function Task({ agent, task, about, isDeadLettered, to, onChange }: TaskProps) {
  const path = agentPath(agent, `/tasks/${encodeURIComponent(task)}`);
  const retry = async (): Promise<string> => {
    await request(`${path}/retry`, { method: 'POST' }).finally(onChange);
    return to === undefined ? `The task ${task} is done.` : `The message ${task} is under way again.`;
  };
  const cancel = async (): Promise<string> => {
    await request(path, { method: 'DELETE' }).finally(onChange);
    return `The task ${task} is cancelled.`;
  };
  return (
    <li class="row item">
      <div class="item-text">
        <code>{task}</code>
        <p class="muted">{about}</p>
      </div>
      {isDeadLettered && (
        <Action verb="Retry" question={`Retry the task ${task}?`} role="task" act={retry}>
          <p>
            {to === undefined
              ? `${agent} runs the task once more. If the task ends the agent again, it stays dead-lettered.`
              : `${agent} sends the message to ${to} again, without a deadline. It takes effect once.`}
          </p>
        </Action>
      )}
      <Action verb="Cancel task" question={`Cancel the task ${task}?`} role="task" isFinal act={cancel}>
        <p>
          {to === undefined
            ? `The task has no effect on ${agent}. Clients that wait for it, or send it again, learn that it was cancelled.`
            : `${agent} deletes the message. A copy may have reached ${to} before it expired.`}
        </p>
      </Action>
    </li>
  );
}

const waitingText = ({ priority, key, door_name: entry }: Tasks['first'][number]): string =>
  [`priority ${priority}`, key && `key ${key}`, entry && `waits at ${entry}`].filter(Boolean).join(', ');

/** The tasks of an agent that run, wait and are dead-lettered. */
export function TasksPanel({ agent }: { agent: string }) {
  const [version, setVersion] = useState(0);
  const { after, query, setAfter } = usePage(agent);
  const answer = useAnswer<Tasks>(agentPath(agent, `/tasks${query}`), { everyMs: 2_000, version });
  useEffect(() => {
    if (answer.value && after === undefined) noteDeadLetters(agent, answer.value.set_aside);
  }, [answer.value]);
  const shared = { agent, onChange: () => setVersion((last) => last + 1) };
  return (
    <Answered answer={answer}>
      {({
        running,
        waiting,
        first,
        set_aside: deadLettered,
        set_aside_count: count,
        silent_nodes: silent,
        mean_task_ms: meanMs,
      }) => (
        <>
          <h3>Running: {running === null ? 'none' : 1}</h3>
          {running && (
            <ul>
              <Task {...shared} task={running.task} about={`for ${durationText(running.for_ms)}`} />
            </ul>
          )}
          <h3>
            Waiting: {waiting === 0 ? 'none' : numberText(waiting)}
            {waiting > first.length && `, of which these ${first.length} are next`}
          </h3>
          <ul hidden={first.length === 0}>
            {first.map((task) => (
              <Task key={task.task} {...shared} task={task.task} about={waitingText(task)} />
            ))}
          </ul>
          {silent > 0 && <p class="note warn">{countText(silent, 'node')} did not report waiting tasks.</p>}
          <h3>Dead-lettered: {count === 0 ? 'none' : numberText(count)}</h3>
          <ul hidden={deadLettered.length === 0}>
            {deadLettered.map(({ task, tries, reason, to }) => (
              <Task
                key={task}
                {...shared}
                task={task}
                about={to === undefined ? `${countText(tries, 'try', 'tries')}: ${reason}` : reason}
                to={to}
                isDeadLettered
              />
            ))}
          </ul>
          <PageButtons
            after={after}
            next={count > deadLettered.length ? deadLettered.at(-1)?.task : undefined}
            setAfter={setAfter}
          />
          {meanMs > 0 && <p class="muted">A task takes {durationText(meanMs)} on average.</p>}
        </>
      )}
    </Answered>
  );
}
