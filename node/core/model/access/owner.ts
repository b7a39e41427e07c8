import { tokenNameLengthMax } from './roles.ts';

/**
 * The token to which a container or a message belongs: its name, a tab, and its id, which is empty for an account and for
 * the command line's own token. Earlier releases stored only the name.
 */
export type Owner = string;

export const ownerLengthMax = 2 * tokenNameLengthMax + 1;

export const ownerOf = ({ name, id = '' }: { name: string; id?: string | undefined }): Owner =>
  `${name.slice(0, tokenNameLengthMax).replaceAll('\t', ' ')}\t${id.slice(0, tokenNameLengthMax)}`;

export const nameOfOwner = (owner: Owner): string => owner.split('\t', 1)[0] ?? '';

/** What is stored under a name alone belongs to every token of that name, since nothing tells which of them made it. */
export const belongsTo = (stored: Owner, asker: Owner): boolean => stored === asker || stored === nameOfOwner(asker);
