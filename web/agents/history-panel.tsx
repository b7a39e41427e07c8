import { useState } from 'preact/hooks';
import type { HistoryJson } from '../../node/http/json/answers.ts';
import { agentPath } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Answered } from '../parts/answered.tsx';
import { bytesText, numberText, timeText } from '../parts/format.ts';
import { BranchNote } from './branch-note.tsx';
import { JsonValue } from './json-value.tsx';
import { type Step, StepComparison } from './step-comparison.tsx';

import './inspection.css';

/** Two steps by their places in a history, which is newest first. */
interface Choice {
  history: HistoryJson;
  after: number;
  before: number;
}

/**
 * The latest steps of an agent, two of them compared. The panel follows the newest step until the user chooses one.
 * Then the list stands still, as a busy agent would push the chosen steps out of it within moments.
 */
export function HistoryPanel({ agent }: { agent: string }) {
  const answer = useAnswer<HistoryJson>(agentPath(agent, '/history'), { exact: true, everyMs: 3_000 });
  const [chosen, choose] = useState<Choice>();
  return (
    <Answered answer={answer}>
      {(latest) => {
        const choice = chosen ?? { history: latest, after: 0, before: 1 };
        return (
          <div class="stack">
            <BranchNote branch={choice.history.branch} />
            <div class="history">
              <div class="stack tight">
                <div class="row panel-head">
                  <h3>Steps that changed the state</h3>
                  <label class="row">
                    <input
                      type="checkbox"
                      checked={chosen === undefined}
                      onChange={() => choose(chosen ? undefined : choice)}
                    />
                    Follow the newest
                  </label>
                </div>
                <Steps choice={choice} choose={choose} />
                <p class="muted">{choice.history.note}</p>
              </div>
              <Comparison choice={choice} choose={choose} />
            </div>
          </div>
        );
      }}
    </Answered>
  );
}

interface ChoiceProps {
  choice: Choice;
  choose(choice: Choice): void;
}

function Comparison({ choice, choose }: ChoiceProps) {
  const { steps } = choice.history;
  const after = steps[choice.after];
  const before = steps[choice.before];
  if (after === undefined) return <p class="empty">The agent has no state yet.</p>;
  return (
    <div class="stack tight">
      <div class="row panel-head">
        <h3>Step {numberText(after.sequence)}</h3>
        {before !== undefined && (
          <label class="row">
            compared with
            <select
              value={choice.before}
              onChange={({ currentTarget }) => choose({ ...choice, before: Number(currentTarget.value) })}
            >
              {steps.slice(choice.after + 1).map(({ sequence }, at) => (
                <option key={sequence} value={choice.after + 1 + at}>
                  step {numberText(sequence)}
                </option>
              ))}
            </select>
          </label>
        )}
      </div>
      {before === undefined ? (
        <p class="muted">No earlier step is known.</p>
      ) : (
        <StepComparison before={before} after={after} />
      )}
      <WholeState step={after} />
    </div>
  );
}

function WholeState({ step: { encoding, state, bytes } }: { step: Step }) {
  return (
    <>
      <h4>
        Whole state, {bytesText(bytes)}
        {encoding === 'base64' && ', in base64'}
      </h4>
      {encoding === 'omitted' ? (
        <p class="muted">The state is too large for the history.</p>
      ) : (
        <JsonValue value={state} />
      )}
    </>
  );
}

function Steps({ choice: { history, after, before }, choose }: ChoiceProps) {
  return (
    <ol class="steps">
      {history.steps.map(({ epoch, sequence, task, at_ms: atMs }, at) => (
        <li key={sequence}>
          <button
            type="button"
            class={at === before ? 'compared' : ''}
            aria-pressed={at === after}
            title={`Epoch ${epoch}${task === null ? '' : `, task ${task}`}`}
            onClick={() => choose({ history, after: at, before: at + 1 })}
          >
            <strong>{numberText(sequence)}</strong> <span class="muted">{timeText(atMs)}</span>{' '}
            <span class="cause">{causeOf(task)}</span>
          </button>
        </li>
      ))}
    </ol>
  );
}

/** Names a task. The ids of timers and messages are made by the nodes, and say little to people. */
function causeOf(task: string | null): string {
  if (task === null) return 'start of its code';
  if (task.startsWith('~t:')) return 'timer';
  const [, sender, answer] = /^~m:(.+):[\d.]+-\d+-\d+-\d+(-[rl])?$/.exec(task) ?? [];
  if (sender === undefined) return `task ${task}`;
  return answer === undefined ? `message from ${sender}` : 'answer to its message';
}
