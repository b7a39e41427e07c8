import './action.css';
import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Right, Role } from '../../node/kernel/model/requester.ts';
import { may } from '../client/caller.ts';
import { isCurrent } from '../client/connection.ts';
import { token } from '../client/token.ts';

interface ActionProps {
  /** Text of the button, and of the button that confirms. */
  verb: string;
  question: string;
  /** The lowest role to which the action is offered. */
  role: Role;
  /** A right that allows the action to any role. */
  right?: Right;
  /** The action cannot be undone. */
  isFinal?: boolean;
  /** What will happen, and fields whose values `act` receives. */
  children: ComponentChildren;
  /** Carries the action out, and returns what has happened. Throws why it has not. */
  act(fields: FormData): Promise<string>;
}

/** The action that waits for its confirmation. It stays as it was asked, whatever changes behind the dialog. */
const asked = signal<ActionProps | undefined>(undefined);
const outcome = signal('');
const outcomeShownMs = 8_000;

// The next token may be one of another person or cluster.
token.subscribe(() => {
  asked.value = undefined;
  outcome.value = '';
});

/** A button that changes the cluster, after a confirmation. It is missing if the role forbids it, or the cluster's state is unknown. */
export function Action(props: ActionProps) {
  if (!may(props.role, props.right) || !isCurrent.value) return null;
  return (
    <button type="button" aria-haspopup="dialog" onClick={() => (asked.value = props)}>
      {props.verb}…
    </button>
  );
}

/** The confirmation and the outcome of actions; once in the page. */
export function ActionDialogs() {
  useEffect(() => {
    const timer = setTimeout(() => (outcome.value = ''), outcomeShownMs);
    return () => clearTimeout(timer);
  }, [outcome.value]);
  return (
    <>
      {asked.value && <Confirmation {...asked.value} />}
      <p class="outcome" role="status">
        {outcome.value}
      </p>
    </>
  );
}

function Confirmation({ verb, question, isFinal, children, act }: ActionProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [{ isBusy, error }, setProgress] = useState<{ isBusy?: boolean; error?: string }>({});
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const onSubmit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (isBusy || !isCurrent.value) return;
    setProgress({ isBusy: true });
    try {
      outcome.value = await act(new FormData(event.target as HTMLFormElement));
      dialog.current?.close();
    } catch (failure) {
      const { message } = failure as Error;
      if (dialog.current?.open) setProgress({ error: message });
      else outcome.value = message;
    }
  };
  return (
    <dialog ref={dialog} class="card" aria-labelledby="question" onClose={() => (asked.value = undefined)}>
      <form class="stack" onSubmit={onSubmit}>
        <h2 id="question">{question}</h2>
        {children}
        {error && (
          <p class="note bad" role="alert">
            {error}
          </p>
        )}
        {!isCurrent.value && <p class="note warn">The page has lost touch with the cluster, and sends nothing new.</p>}
        <div class="row">
          <button type="button" class="last" onClick={() => dialog.current?.close()}>
            {isBusy ? 'Do not wait' : 'Back'}
          </button>
          {(isCurrent.value || isBusy) && (
            <button type="submit" class={isFinal ? 'primary danger' : 'primary'} aria-disabled={isBusy}>
              {isBusy ? 'Working…' : verb}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
