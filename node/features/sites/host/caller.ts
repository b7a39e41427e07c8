import { isSiteAddress, siteAddressesMax } from '../../../lib/site-invitation-text.ts';
import { byteStreamOf } from './byte-stream.ts';
import { type Channel, secure } from './channel.ts';
import { firstOf, Miss, type MissKind, openSocket } from './dial.ts';
import { type Callee, closeCodes, type Greeting, limits, linkPath, linkProtocol } from './protocol.ts';
import type { Network, Way } from './ways.ts';

/** What a site needs to call its home. */
export interface Call extends Callee {
  /** The public key that home must prove. */
  homeKey: string;
  /** The seed of the site's key. */
  siteKey: string;
}

/** A node of home that has proved its key. */
export interface Met {
  way: Way;
  channel: Channel;
}

const refusals: Record<number, [MissKind, string]> = {
  [closeCodes.otherCluster]: ['otherCluster', 'another cluster answers there'],
  [closeCodes.unknown]: ['unknown', 'home does not know this site'],
  [closeCodes.later]: ['later', 'the node is busy, or reaches no leader'],
  [closeCodes.nobodyWaits]: ['later', 'no node of home waits at this relay'],
};

/** Home has proved its key and said no. */
export class HomeRefuses extends Error {
  override readonly name = 'HomeRefuses';
  readonly code: string;

  constructor(code: unknown) {
    const word = typeof code === 'string' && /^\w{1,64}$/.test(code) ? code : 'unreadable';
    super(`home refuses the link (${word})`);
    this.code = word;
  }
}

/** The addresses in a `welcome`, as far as they are usable. */
export const addressesIn = ({ addresses }: Record<string, unknown>): string[] =>
  Array.isArray(addresses) ? addresses.filter(isSiteAddress).slice(0, siteAddressesMax) : [];

/**
 * Greets the first node of home that proves the pinned key, and resolves with the addresses that it tells. Rejects with
 * `AllMissed`, with `HomeRefuses`, or when the connection ends.
 */
export async function callHome(
  { addresses, ...call }: Call & { addresses: readonly string[] },
  greeting: Greeting,
  network: Network,
  signal: AbortSignal,
): Promise<Met & { told: string[] }> {
  const met = await firstOf(network.waysTo(addresses), (way, own) => meet(way, call, network, own), signal);
  const { channel } = met;
  const late = setTimeout(() => channel.close('home did not answer the greeting in time'), limits.handshakeMs);
  channel.sendControl(greeting);
  const verdict = await channel.receive().finally(() => clearTimeout(late));
  if (verdict['type'] === 'welcome') return { ...met, told: addressesIn(verdict) };
  channel.close('refused');
  throw new HomeRefuses(verdict['code']);
}

async function meet(way: Way, call: Call, { lookup }: Network, signal: AbortSignal): Promise<Met> {
  const socket = await openSocket(way, { path: linkPath(call), lookup, signal });
  let refusal: [MissKind, string] | undefined;
  socket.once('close', (code) => (refusal = refusals[code]));
  const channel = await secure(byteStreamOf(socket), 'site', call.siteKey).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL')
      throw new Miss('version', way, `it does not speak ${linkProtocol}`);
    if (refusal !== undefined) throw new Miss(refusal[0], way, refusal[1]);
    throw signal.aborted ? signal.reason : new Miss('silent', way, 'the handshake broke off');
  });
  if (channel.peerKey === call.homeKey) return { way, channel };
  throw new Miss('unproven', way, "it does not have home's key");
}
