import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { newId } from '../../sdk/client/connection.ts';
import type { Approvals } from '../client/answers.ts';
import { apiPath, request } from '../client/request.ts';
import { useAnswer } from '../client/use-answer.ts';
import { Action } from '../parts/action.tsx';
import { plainText, timeText } from '../parts/format.ts';
import { Value } from './run-parts.tsx';

/** Counts the changes that this page has made to runs, so that their views ask again at once. */
export const changes = signal(0);

export async function post(path: string, body: object, outcome: string, idempotencyKey?: string): Promise<string> {
  await request(path, { method: 'POST', body, ...(idempotencyKey && { idempotencyKey }) });
  changes.value += 1;
  return outcome;
}

const askAgainMs = 2_000;

interface ApprovalProps {
  id: string;
  run: string;
  question: string;
  /** Names the run. */
  children?: ComponentChildren;
}

/** A question with its details, which are read once because they may be large, and the two answers. */
export function Approval({ id, run, question, children }: ApprovalProps) {
  const [version, setVersion] = useState(0);
  // The key tells a repetition after a lost answer from the answer of another person with a token of the same name.
  const [idempotencyKey] = useState(newId);
  const answer = useAnswer<Approvals>(apiPath(`/approvals?partial=true&run=${encodeURIComponent(run)}`), {
    exact: true,
    version,
  });
  const whole = answer.value?.approvals.find((one) => one.id === id);
  // The agent may not have answered in time, and a person should not decide without the details.
  useEffect(() => {
    const isMissing = whole === undefined && (answer.value ?? answer.error) !== undefined;
    const timer = isMissing ? setTimeout(() => setVersion(version + 1), askAgainMs) : undefined;
    return () => clearTimeout(timer);
  }, [answer.value, answer.error]);
  const hasDetails = whole !== undefined && !['null', '{}'].includes(JSON.stringify(whole.details));
  const action = (verb: string, approved: boolean) => (
    <Action
      verb={verb}
      question={`${verb} this?`}
      role="operate"
      right="approve"
      isFinal={!approved}
      act={(fields) =>
        post(
          apiPath(`/approvals/${encodeURIComponent(id)}`),
          { approved, comment: fields.get('comment') || undefined },
          `The run ${run} has your answer.`,
          idempotencyKey,
        )
      }
    >
      <p class="note">{plainText(question)}</p>
      <p>The run {run} goes on with your answer, which cannot be taken back. The audit trail records it.</p>
      <label class="field">
        <span>Comment for the run (optional)</span>
        <input name="comment" maxLength={2_000} autocomplete="off" />
      </label>
    </Action>
  );
  return (
    <li class="item stack tight">
      <div class="row">
        <p class="item-text">
          <strong>{plainText(question)}</strong> {children}
          {whole?.expires_at && <span class="muted"> Expires {timeText(Date.parse(whole.expires_at))}.</span>}
        </p>
        {action('Approve', true)}
        {action('Reject', false)}
      </div>
      {whole === undefined && <p class="empty">Loading the details…</p>}
      {hasDetails && <Value value={whole.details} />}
    </li>
  );
}
