import './details.css';
import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { goTo } from '../client/address.ts';

interface DetailsProps {
  title: string;
  status?: ComponentChildren;
  /** The address without these details. */
  closeLink: string;
  children: ComponentChildren;
}

/** The details of a row, beside its table in a `.split`, or in its place on a narrow screen. Escape closes them. */
export function Details({ title, status, closeLink, children }: DetailsProps) {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), [title]);
  useEffect(() => () => void requestAnimationFrame(focusTable), []);
  useEffect(() => {
    const onKey = ({ key, target }: KeyboardEvent): void => {
      if (key === 'Escape' && (target as Element).closest('dialog, input, select') === null) goTo(closeLink);
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, [closeLink]);
  return (
    <section class="card stack details" aria-labelledby="details-title">
      <div class="row">
        <h2 id="details-title" ref={heading} tabIndex={-1}>
          {title}
        </h2>
        {status}
        <a class="button last" href={closeLink}>
          Close
        </a>
      </div>
      {children}
    </section>
  );
}

/** Gives the focus back to the table, unless something else has taken it. */
function focusTable(): void {
  if (document.activeElement !== document.body) return;
  document.querySelector<HTMLElement>('.split .long-table a[tabindex="0"]')?.focus();
}
