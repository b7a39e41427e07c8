/** Characters that control a terminal, break a line or reverse the text after them. */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/**
 * Replaces control characters: an agent may have written the text, which must not break the line or control the
 * terminal.
 */
export const printable = (text: string): string => text.replaceAll(controls, ' ');

/** Encodes a value as JSON that is safe in a terminal: `JSON.stringify` leaves the controls above U+001F as they are. */
export const printableJson = (value: unknown): string =>
  JSON.stringify(value).replaceAll(controls, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
