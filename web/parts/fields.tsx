import { address, setQuery } from '../client/address.ts';

/** A search box whose text is `q` in the address. The key `/` leads to it. */
export const Search = ({ label }: { label: string }) => (
  <input
    type="search"
    class="search"
    aria-label={label}
    aria-keyshortcuts="/"
    placeholder={label}
    value={address.value.query.q ?? ''}
    onInput={({ currentTarget }) => setQuery({ q: currentTarget.value })}
  />
);

/** Returns whether a text has all words of the search, in any case. */
export function matcherOf(search = ''): (text: string) => boolean {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return (text) => words.every((word) => text.toLowerCase().includes(word));
}

interface ChoiceProps {
  /** Key in the query of the address. */
  name: string;
  label: string;
  /** Text for no choice. */
  none: string;
  options: readonly (readonly [value: string, text: string])[];
  /** A key of the query that a new choice removes, such as the position in a list. */
  resets?: string;
}

/** A choice whose value stands in the address. */
export function Choice({ name, label, none, options, resets }: ChoiceProps) {
  const value = address.value.query[name] ?? '';
  const isListed = value === '' || options.some(([each]) => each === value);
  return (
    <select
      aria-label={label}
      value={value}
      onChange={({ currentTarget }) => setQuery({ [name]: currentTarget.value, ...(resets && { [resets]: '' }) })}
    >
      <option value="">{none}</option>
      {!isListed && <option value={value}>{value}</option>}
      {options.map(([each, text]) => (
        <option key={each} value={each}>
          {text}
        </option>
      ))}
    </select>
  );
}
