import type { DialFailure } from '../../kernel/interface/event.ts';
import { isUnknownName } from './host-names.ts';

/** The result of dialling an address; undefined if an earlier dial of it is still in progress or the queue is full. */
export type DialResult = 'reached' | DialFailure | undefined;

/** What became of the latest dial of a join address. */
export interface JoinAttempt {
  address: string;
  /** The IP addresses behind it, as multiaddrs, each with the result of its dial. */
  places: ReadonlyMap<string, DialResult>;
  /** Why its name led to no address. */
  lookupError?: Error | undefined;
}

const placesToldMax = 8;
const resultTexts: Record<NonNullable<DialResult>, string> = {
  reached: 'answers',
  self: 'is this node',
  unreachable: 'does not answer, or has another network key',
  unresolved: 'has no address',
};

/** `/ip4/10.0.0.7/tcp/7000` as `10.0.0.7:7000`. */
const short = (address: string): string =>
  address.replace(/^\/ip6\/([^/]+)\/tcp\//, '[$1]:').replace(/^\/\w+\/([^/]+)\/tcp\//, '$1:');

/** Says for the log what a join address leads to. */
export function attemptText({ address, places, lookupError }: JoinAttempt): string {
  const told = [...places]
    .slice(0, placesToldMax)
    .map(([place, result]) => `${short(place)} ${result === undefined ? 'is being dialled' : resultTexts[result]}`);
  if (places.has(address)) return told.join();
  if (told.length > 0)
    return `${short(address)} leads to ${places.size} address${places.size === 1 ? '' : 'es'} (${told.sort().join('; ')})`;
  if (lookupError === undefined || isUnknownName(lookupError)) return `${short(address)} is not in DNS`;
  const { code = lookupError.message } = lookupError as NodeJS.ErrnoException;
  return `${short(address)} cannot be looked up, since the DNS server fails or does not answer (${code})`;
}
