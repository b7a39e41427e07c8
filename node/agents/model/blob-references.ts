import { nodeCodeOf } from './node-code.ts';

export const codeMark = '//conclave:code ';
const blobField = /(?<!\\)"blob":"([a-z0-9.:-]{0,40}[0-9a-f]{64})"/;

/** The source of a type whose code is too large for the log. Its second line fails if the source is run as a module. */
export const sourceIn = (blob: string): string =>
  `${codeMark}${JSON.stringify({ blob })}\nthrow new Error('this runtime cannot read code from a blob');`;

/** The reverse of `sourceIn`; undefined for any other source. */
export const largeCodeOf = (source: string): string | undefined =>
  source.startsWith(codeMark) ? blobField.exec(source)?.[1] : undefined;

/** The SHA-256 in a reference, which may name a shard before it. */
export const hashIn = (blob: string): string => blob.slice(-64);

/** The blob that a source refers to: its large code, or one in the settings of node code. */
export const blobOfSource = (source: string): string | undefined =>
  nodeCodeOf(source) === undefined ? largeCodeOf(source) : blobField.exec(source)?.[1];

/** Whether a source works only in the cluster that has its blobs. */
export const needsBlobs = (source: string): boolean => (nodeCodeOf(source) ?? largeCodeOf(source)) !== undefined;
