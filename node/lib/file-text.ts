const encodings: readonly [mark: readonly number[], encoding: string][] = [
  [[0xff, 0xfe], 'utf-16le'],
  [[0xfe, 0xff], 'utf-16be'],
];

/**
 * Decodes a text file that a person saved or a shell wrote: UTF-8, or UTF-16 with a byte-order mark, as PowerShell
 * writes redirected output. The result does not contain the mark.
 */
export function fileText(bytes: Uint8Array): string {
  const [, encoding] = encodings.find(([mark]) => mark.every((byte, at) => bytes[at] === byte)) ?? [];
  return new TextDecoder(encoding ?? 'utf-8').decode(bytes);
}

/**
 * Whether a text contains characters that could not be decoded, because they were in another encoding such as
 * Windows-1252.
 */
export const isGarbled = (text: string): boolean => text.includes('\ufffd');

/** Converts all line ends to line feeds. */
export const withLineFeeds = (text: string): string => text.replace(/\r\n?/g, '\n');
