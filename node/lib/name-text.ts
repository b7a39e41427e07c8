/** Longest name of a site, a machine or a capability, in characters. Requirements of agents can name no longer ones. */
const nameLengthMax = 128;

export const nodeNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
/** A label or a taint of a node: `key` or `key=value`. */
export const labelPattern = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}(=[A-Za-z0-9._/:-]{0,62})?$/;

/** Normalizes a name so that names can be compared: the same word can be written with different code points. */
export const nameText = (text: string): string => text.normalize('NFC').trim();

/**
 * Why a text cannot name a site, a machine or a capability, as the end of a sentence that begins with "it"; undefined
 * when it can.
 */
export function whatIsWrongWithName(text: string): string | undefined {
  if (text.length > nameLengthMax) return `has ${text.length} characters, at most ${nameLengthMax} are taken`;
  if (/[\n\r\u0085\p{Zl}\p{Zp}]/u.test(text)) return 'has a line break';
  const [hidden] = /\p{C}/u.exec(text) ?? [];
  if (hidden === undefined) return undefined;
  const code = (hidden.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
  return `has the character U+${code}, which is invisible`;
}

/** Completes "not …" in a message about a name. */
export const nodeNameRule =
  'up to 63 letters from a to z, digits, dots, dashes and underscores, the first a letter or a digit';

/** Returns the default name of a node: the name of its host, made to fit `nodeNamePattern`. */
export function nodeNameOfHost(hostName: string): string {
  const fitted = hostName.replace(/[^A-Za-z0-9._-]+/g, '-').replace(/^[._-]+/, '');
  return fitted.slice(0, 63) || 'node';
}
