import { PbfReader, PbfWriter } from 'pbf';
import { textHash } from './text.ts';

/** All that a host needs to join a cluster. Its text is `conclave-join-`, a protobuf message in base64url, and a checksum. */
export interface InvitationContent {
  /** Id of the cluster. It only tells a wrong cluster from a wrong invitation; the fingerprint is the proof. */
  cluster: string;
  /** The Ed25519 public key whose private half the cluster has to prove before it is sent the secret. */
  fingerprint: Uint8Array;
  id: string;
  secret: string;
  /** Multiaddrs of some members. */
  addresses: string[];
  /** The expiry and the rights are informational: the cluster enforces its own record of them. */
  expiresMs: number;
  /** Empty when the node chooses its own. */
  site: string;
  labels: string[];
  mayVote: boolean;
}

/** The text is not an invitation. The message completes "The invitation …" and has no part of the text. */
export class InvitationUnreadable extends Error {
  override readonly name = 'InvitationUnreadable';
}

export const invitationAddressesMax = 8;
/** More than an invitation with the longest addresses and labels has. */
export const invitationLengthMax = 32_768;

const prefix = 'conclave-join-';
const checksumLength = 8;
const fingerprintBytes = 32;
/** The last time that JavaScript can format. */
const timeMsMax = 8.64e15;

const checksumOf = (body: string): string => textHash(body).toString(16).padStart(checksumLength, '0');

/** Returns the text of an invitation: one word that needs no quotes in a shell. */
export function formatInvitation(content: InvitationContent): string {
  const writer = new PbfWriter();
  writer.writeStringField(1, content.cluster);
  writer.writeBytesField(2, content.fingerprint);
  writer.writeStringField(3, content.id);
  writer.writeStringField(4, content.secret);
  for (const address of content.addresses) writer.writeStringField(5, address);
  writer.writeVarintField(6, content.expiresMs);
  if (content.site !== '') writer.writeStringField(7, content.site);
  for (const label of content.labels) writer.writeStringField(8, label);
  if (content.mayVote) writer.writeBooleanField(9, true);
  return toWord(prefix, writer.finish());
}

/** Returns a prefix, the bytes in base64url, and a checksum. */
export function toWord(prefix: string, bytes: Uint8Array): string {
  const base64 = btoa(String.fromCharCode(...bytes));
  const body = base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  return `${prefix}${body}${checksumOf(body)}`;
}

/** What terminals, mail and chat programs put into a long word: breaks, invisible characters, and marks of quotations. */
const inserted = /[\s\p{Cf}\\>]/gu;

/**
 * Reads an invitation as people paste it: broken into lines, in quotes, or with the whole command around it. Throws
 * `InvitationUnreadable`.
 */
export const parseInvitation = (pasted: string): InvitationContent => fromWord(prefix, pasted, decode);

/** Finds what `toWord` made in a pasted text. `read` throws or returns undefined for bytes that are no invitation. */
export function fromWord<T>(prefix: string, pasted: string, read: (bytes: Uint8Array) => T | undefined): T {
  if (pasted.length > 2 * invitationLengthMax) throw new InvitationUnreadable('is far longer than any invitation');
  const text = pasted.replace(inserted, '');
  const start = text.indexOf(prefix);
  if (start < 0) throw new InvitationUnreadable(text === '' ? 'is empty' : `does not begin with "${prefix}"`);
  const [word = ''] = /^[\w-]*/.exec(text.slice(start + prefix.length)) ?? [];
  // Without the spaces, options that followed the invitation have become a part of the word.
  const ends = [word.length, ...[...word.matchAll(/(?<=[0-9a-f]{8})--/g)].slice(-8).map(({ index }) => index)];
  for (const end of ends) {
    const body = word.slice(0, Math.max(0, end - checksumLength));
    if (word.slice(body.length, end) === checksumOf(body)) return readBody(body, read);
  }
  throw new InvitationUnreadable('is mistyped or incomplete: its checksum does not match');
}

function readBody<T>(body: string, read: (bytes: Uint8Array) => T | undefined): T {
  try {
    const binary = atob(body.replaceAll('-', '+').replaceAll('_', '/'));
    const content = read(Uint8Array.from(binary, (byte) => byte.charCodeAt(0)));
    if (content !== undefined) return content;
  } catch {
    // The checksum matches, so another release wrote the text on purpose.
  }
  throw new InvitationUnreadable('has a format that this version of Conclave cannot read');
}

function readField(field: number, content: InvitationContent, reader: PbfReader): void {
  if (field === 1) content.cluster = reader.readString();
  else if (field === 2) content.fingerprint = reader.readBytes().slice();
  else if (field === 3) content.id = reader.readString();
  else if (field === 4) content.secret = reader.readString();
  else if (field === 5) content.addresses.push(reader.readString());
  else if (field === 6) content.expiresMs = reader.readVarint();
  else if (field === 7) content.site = reader.readString();
  else if (field === 8) content.labels.push(reader.readString());
  else if (field === 9) content.mayVote = reader.readBoolean();
}

function decode(bytes: Uint8Array): InvitationContent | undefined {
  const content: InvitationContent = {
    cluster: '',
    fingerprint: new Uint8Array(),
    id: '',
    secret: '',
    addresses: [],
    expiresMs: 0,
    site: '',
    labels: [],
    mayVote: false,
  };
  new PbfReader(bytes).readFields(readField, content);
  return isComplete(content) ? content : undefined;
}

function isComplete({ cluster, fingerprint, id, secret, addresses, expiresMs }: InvitationContent): boolean {
  if (cluster === '' || id === '' || secret === '' || fingerprint.byteLength !== fingerprintBytes) return false;
  if (expiresMs > timeMsMax || addresses.length > invitationAddressesMax) return false;
  return addresses.length > 0 && addresses.every((address) => endpointOf(address) !== undefined);
}

/** The multiaddr of a host and a TCP port. */
const tcpAddressPattern = /^\/(?:ip4|ip6|dns|dns4|dns6)\/([\w.:-]{1,253})\/tcp\/(\d{1,5})$/;

/** Returns the host and the port of a multiaddr; undefined for one that has more, or less, than these. */
export function endpointOf(address: string): { host: string; port: number } | undefined {
  const [, host, digits] = tcpAddressPattern.exec(address) ?? [];
  const port = Number(digits);
  return host !== undefined && port >= 1 && port <= 65_535 ? { host, port } : undefined;
}

/** Formats a multiaddr as `host:port`, the form that people gave. */
export function addressText(address: string): string {
  const endpoint = endpointOf(address);
  if (endpoint === undefined) return address;
  return `${endpoint.host.includes(':') ? `[${endpoint.host}]` : endpoint.host}:${endpoint.port}`;
}

/** Says what a node becomes by an invitation, such as `site eu, labels disk=ssd, may vote`. */
export function rightsText({ site, labels, mayVote }: Pick<InvitationContent, 'site' | 'labels' | 'mayVote'>): string {
  const parts = [site && `site ${site}`, labels.length > 0 && `labels ${labels.join(' ')}`];
  return [...parts.filter(Boolean), mayVote ? 'may vote' : 'may not vote'].join(', ');
}
