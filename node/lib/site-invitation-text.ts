import { PbfReader, PbfWriter } from 'pbf';
import { fromWord, toWord } from './invitation-text.ts';

/** All that a cluster needs to become a site of a home. Its text is like that of a node's invitation, after `conclave-site-`. */
export interface SiteInvitation {
  /** Id of home's cluster. It only tells a wrong cluster from a wrong invitation; the key is the proof. */
  cluster: string;
  /** Id of the invitation, and then of the site. */
  id: string;
  /** The name that home has for the site. */
  site: string;
  /** The Ed25519 public key, in base64url, that home has to prove before it is sent the secret. */
  homeKey: string;
  secret: string;
  /** Where home may be reached, directly or at a relay. */
  addresses: string[];
}

export const siteAddressesMax = 32;

const prefix = 'conclave-site-';
const version = 1;
/** The text fields, which have the numbers from 2 on. */
const fields = ['cluster', 'id', 'site', 'homeKey', 'secret'] as const;
const addressField = 7;

export function formatSiteInvitation(invitation: SiteInvitation): string {
  const writer = new PbfWriter();
  writer.writeVarintField(1, version);
  for (const [at, name] of fields.entries()) writer.writeStringField(at + 2, invitation[name]);
  for (const address of invitation.addresses) writer.writeStringField(addressField, address);
  return toWord(prefix, writer.finish());
}

/** Reads an invitation as people paste it. Throws `InvitationUnreadable`. */
export const parseSiteInvitation = (pasted: string): SiteInvitation => fromWord(prefix, pasted, decode);

function decode(bytes: Uint8Array): SiteInvitation | undefined {
  const invitation: SiteInvitation = { cluster: '', id: '', site: '', homeKey: '', secret: '', addresses: [] };
  let given = 0;
  new PbfReader(bytes).readFields((field, _into, reader) => {
    const name = fields[field - 2];
    if (field === 1) given = reader.readVarint();
    else if (field === addressField) invitation.addresses.push(reader.readString());
    else if (name !== undefined) invitation[name] = reader.readString();
  }, undefined);
  const { addresses } = invitation;
  const hasAddresses = addresses.length > 0 && addresses.length <= siteAddressesMax && addresses.every(isSiteAddress);
  const hasFields = fields.every((name) => /^\w[\w.:-]{0,127}$|^[\w-]{22,43}$/.test(invitation[name]));
  return given === version && hasAddresses && hasFields ? invitation : undefined;
}

/**
 * Converts `host:port`, or a ws, wss, http or https URL without a path, to the origin of a WebSocket, such as
 * `ws://host-1:7100`; undefined for other texts.
 */
export function toSiteAddress(text: string): string | undefined {
  const long = text.includes('://') ? text.replace(/^http/, 'ws') : `ws://${/:\d+$/.test(text) ? text : ''}`;
  const url = /^wss?:\/\/[\w.:[\]-]{1,261}\/?$/.test(long) ? URL.parse(long) : null;
  return url === null || url.port === '0' || ['0.0.0.0', '[::]'].includes(url.hostname) ? undefined : url.origin;
}

export const isSiteAddress = (value: unknown): value is string =>
  typeof value === 'string' && toSiteAddress(value) === value;

/** Whether an address leads to the machine, or the container, of the program that uses it. */
export const isLoopbackAddress = (address: string): boolean =>
  /^(localhost|\[::1\]|127\.[\d.]+)$/.test(new URL(address).hostname);

/** Reads `<secret>@<address>`, as `conclave site relay` prints it; undefined for other texts. */
export function readRelay(text: string): { secret: string; address: string } | undefined {
  const [, secret, rest = ''] = /^([\w-]{16,128})@(.+)$/.exec(text) ?? [];
  const address = toSiteAddress(rest);
  return secret === undefined || address === undefined ? undefined : { secret, address };
}
