import type { ComponentChildren } from 'preact';
import type { Answer } from '../client/use-answer.ts';

interface AnsweredProps<T> {
  answer: Answer<T>;
  children(value: T): ComponentChildren;
}

/** Shows an answer, that it is still awaited, or why the request failed. */
export function Answered<T>({ answer: { value, error }, children }: AnsweredProps<T>) {
  return (
    <>
      {error && (
        <p class="note warn" role="status">
          {error.message}
          {value !== undefined && ' This is the last answer.'}
        </p>
      )}
      {value !== undefined ? children(value) : !error && <p class="empty">Loading…</p>}
    </>
  );
}
