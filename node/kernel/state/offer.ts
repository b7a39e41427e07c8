import type { Amounts } from '../../../strategies/candidate.ts';
import type { Profile } from '../wire/message.ts';

/** What a node offers to agents; the fields are those of `Candidate`. */
interface Offered {
  labels: Readonly<Record<string, string>>;
  taints: readonly string[];
  dedicated: readonly string[];
  capacity: Amounts;
}

const nothing: Offered = { labels: {}, taints: [], dedicated: [], capacity: {} };

/** Cached by profile, which never changes, since every decision needs the offers. */
const read = new WeakMap<Profile, Offered>();

/** Splits `key=value` into a pair; a text without `=` has an empty value. */
export function labelOf(text: string): [string, string] {
  const at = text.indexOf('=');
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/** What a node offers, and which agents it accepts, as strategies see it. */
export function offerOf(profile: Profile): Offered {
  const { offer } = profile;
  if (offer === undefined) return nothing;
  const known = read.get(profile);
  if (known !== undefined) return known;
  const { labels, taints, dedicated, capacity } = offer;
  const offered = {
    labels: Object.fromEntries(labels.map(labelOf)),
    taints,
    dedicated,
    capacity: Object.fromEntries(capacity.map(({ name, amount }) => [name, amount])),
  };
  read.set(profile, offered);
  return offered;
}
