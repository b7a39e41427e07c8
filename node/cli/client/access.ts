import { isLoopback } from '../../../docker/join-address.ts';
import { isTrustGiven } from '../local-cluster/trust.ts';
import { UsageError } from '../output/command-error.ts';

/** Matches an address without a scheme, such as `127.0.0.1:8000`. The port tells it from a mistyped URL. */
const bareAddress = /^[^/]+:\d+(\/|$)/;

/**
 * Reads the addresses of nodes, separated by commas, in the forms in which people copy them: also without a scheme and
 * with a slash at the end. Without a scheme, only an address on loopback is plain HTTP. Throws `UsageError`.
 */
export function readAddresses(text: string, needsTls = isTrustGiven()): string[] {
  const given = text.split(',').map((part) => part.trim());
  const named = given.filter((part) => part !== '');
  return (named.length === 0 ? [''] : named).map((address) => readAddress(address, needsTls));
}

function readAddress(given: string, needsTls: boolean): string {
  const host = URL.parse(`http://${given}`)?.hostname.replace(/^\[(.*)\]$/, '$1') ?? '';
  const isPlain = !needsTls && isLoopback({ host, port: 0 });
  const whole = bareAddress.test(given) ? `${isPlain ? 'http' : 'https'}://${given}` : given;
  if (needsTls && /^http:/i.test(whole)) {
    throw new UsageError(
      `${given} has no certificate to check with --tls-fingerprint or --tls-ca. No request was sent. Use https://.`,
    );
  }
  if (/^https?:\/\//i.test(whole) && URL.canParse(whole)) {
    const address = whole.replace(/^\w+/, (scheme) => scheme.toLowerCase());
    return address.replace(/[?#].*$/, '').replace(/\/+$/, '');
  }
  throw new UsageError(`"${given}" is not the address of a node. Give one such as http://127.0.0.1:8000.`);
}

/**
 * Reads a bearer token, also with the white space of the file that it comes from, or with the word `Bearer`. Throws
 * `UsageError` without the token in its message.
 */
export function readToken(text: string): string {
  const token = text.trim().replace(/^Bearer\s+/i, '');
  if (/^[\x21-\x7e]*$/.test(token)) return token;
  throw new UsageError('The token has invalid characters. No request was sent. Copy it again.');
}
