import { useState } from 'preact/hooks';
import './inspection.css';

/** Characters of a value that are shown before it is expanded. */
const shortLengthMax = 120;

/** A user's JSON value as text. A long one is shortened and can be expanded. */
export function JsonValue({ value }: { value: unknown }) {
  const [isOpen, setOpen] = useState(false);
  const text = JSON.stringify(value);
  if (text.length <= shortLengthMax) return <code>{text}</code>;
  return (
    <details class="json-value" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        <code>{text.slice(0, shortLengthMax)}…</code>
      </summary>
      {isOpen && <pre>{JSON.stringify(value, null, 2)}</pre>}
    </details>
  );
}
