/**
 * Replaces control characters: an agent may have written the text, which must not break the line or control the
 * terminal.
 */
export const printable = (text: string): string => text.replaceAll(/\p{Cc}/gu, ' ');
