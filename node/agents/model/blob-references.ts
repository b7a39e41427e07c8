import { fromBytes, toBytes } from '../../lib/text.ts';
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

/** A result that the node has put in place of the agent's own begins with "#", as no JSON does. */
const markByte = 0x23;

export const isMarked = (value: Uint8Array): boolean => value[0] === markByte;

const behind = (mark: string, value: Uint8Array): string | undefined => {
  const text = isMarked(value) ? fromBytes(value) : '';
  return text.startsWith(mark) ? text.slice(mark.length) : undefined;
};

/** Stands for a result that is too large for the table of results. */
export const resultIn = (blob: string): Uint8Array => toBytes(`#blob ${blob}`);
export const blobOfResult = (value: Uint8Array): string | undefined => behind('#blob ', value);

/** A runner reports this result for a task whose outcome cannot be stored. The code restarts from the state before. */
export const unkept = (reason: string): Uint8Array => toBytes(`#unkept ${reason}`);
export const whyUnkept = (value: Uint8Array): string | undefined => behind('#unkept ', value);

/** The field that a reply has in place of `result`. Only nodes write the outermost fields of a reply. */
export const resultBlobField = 'resultBlob';
