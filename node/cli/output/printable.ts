/** Characters that control a terminal, break a line or reverse the text after them. */
const controls = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/**
 * Replaces control characters: an agent may have written the text, which must not break the line or control the
 * terminal.
 */
export const printable = (text: string): string => text.replaceAll(controls, ' ');

/** Encodes a value as JSON that is safe in a terminal: `JSON.stringify` leaves the controls above U+001F as they are. */
export const printableJson = (value: unknown, indent?: number): string =>
  JSON.stringify(value, null, indent).replaceAll(controls, (one) =>
    one === '\n' ? one : `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/** Like `printable`, for a text of several lines. */
export const printableText = (text: string): string =>
  text.replaceAll(controls, (one) => (one === '\n' || one === '\t' ? one : ' '));

/** Colours, which this program's own texts have; or another ASCII control character than a line break or a tab. */
// oxlint-disable-next-line no-control-regex -- Control characters are what it finds.
const colourOrControl = /(\u001b\[[\d;]*m)|[\u0000-\u0008\u000b-\u001f]/g;

/**
 * Makes a whole answer of a command harmless, in which an agent's error may be quoted. JSON in it stays as it is, since
 * JSON has none of these characters.
 */
export const printableLines = (text: string): string =>
  text.replaceAll(colourOrControl, (_control, colour?: string) => colour ?? ' ');
