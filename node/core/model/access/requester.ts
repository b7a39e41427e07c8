import type { Serial } from '../../../../consensus/sessions.ts';

/** Who asked for a change. A field that is not known is empty. */
export interface Requester {
  /** Name of the token, and the id under which the cluster may list it. */
  name: string;
  tokenId: string;
  /** IP address from which the request came, and the name of the node at which it arrived. */
  address: string;
  node: string;
  requestId: string;
}

/**
 * A `Requester` as one line. It travels in this form from the entry node into the audit trail, and is only taken apart
 * when somebody reads the trail, so it costs a write little.
 */
export type RequesterLine = string;

/** The serial number of a command with its requester, which thus reaches every proposal that the command leads to. */
export type Attributed = Serial & { requester?: RequesterLine | undefined };

export const attributed = (by: Serial, requester: RequesterLine | undefined): Attributed =>
  requester === undefined || requester.length > lineLengthMax ? by : { ...by, requester };

const fieldLengthMax = 128;
const lineLengthMax = 6 * (fieldLengthMax + 1);

/** Half of a surrogate pair would be another character on the nodes that decode it, and their trails would differ. */
const field = (text: string): string => text.slice(0, fieldLengthMax).replace(/[\p{Cc}\p{Cs}]/gu, ' ');

export const encodeRequester = ({ requestId, address, node, tokenId, name }: Requester): RequesterLine =>
  [requestId, address, node, tokenId, name].map(field).join('\t');

/**
 * Adds the id that all attempts of one command share, through whichever entry nodes they come. The line is stored with
 * the command's log entry, where `RetriedCommands` finds the id.
 */
export const withRetryId = (line: RequesterLine, retryId: string): RequesterLine => `${line}\t${retryId}`;

export const retryIdOf = (line: RequesterLine | undefined): string | undefined => line?.split('\t')[5];

export function decodeRequester(line: RequesterLine): Requester {
  const [requestId = '', address = '', node = '', tokenId = '', name = ''] = line.split('\t');
  return { name, tokenId, address, node, requestId };
}
