import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';

interface FoldedProps {
  summary: ComponentChildren;
  isOpen?: boolean | undefined;
  children: ComponentChildren;
}

/** A part that is drawn only while it is open: unfolded, the document has tens of thousands of lines. */
export function Folded({ summary, isOpen: isOpenAtFirst = false, children }: FoldedProps) {
  const [isOpen, setOpen] = useState(isOpenAtFirst);
  return (
    <details class="folded" open={isOpen} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>{summary}</summary>
      {isOpen && <div class="stack tight">{children}</div>}
    </details>
  );
}
