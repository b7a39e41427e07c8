import stringWidth from 'string-width';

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

const segmenter = new Intl.Segmenter();

/**
 * Returns the number of terminal columns of a printable text, which may have colours. The ellipsis of a cut text is
 * replaced, because ASCII is measured much faster.
 */
export const columnsOf = (text: string): number => stringWidth(text.replaceAll('…', '.'));

/** Makes a text printable and cuts it to at most `columns`, with an ellipsis at the cut. */
export function clipped(given: string, columns: number): string {
  const text = printable(given);
  if (columnsOf(text) <= columns) return text;
  let kept = '';
  let left = columns - 1;
  for (const { segment } of segmenter.segment(text)) {
    left -= columnsOf(segment);
    if (left < 0) break;
    kept += segment;
  }
  return columns > 0 ? `${kept}…` : '';
}

/** Where a line may end: before a space, and between two characters of the scripts that have no spaces. */
const lineBreak = /(?= )|(?<=[\p{scx=Han}\p{scx=Hira}\p{scx=Kana}])(?=[\p{sc=Han}\p{sc=Hira}\p{sc=Kana}])/u;

/** Splits a text into the printable parts that stay on one line. Each has the space that comes before it. */
export const wordsOf = (text: string): string[] => printable(text).trim().replaceAll(/ +/g, ' ').split(lineBreak);

/** Breaks a text between words into printable lines of at most `columns`. A longer word keeps a line of its own. */
export function wrapped(text: string, columns: number): string[] {
  const lines: string[] = [];
  let left = 0;
  for (const word of wordsOf(text)) {
    left -= columnsOf(word);
    if (lines.length > 0 && left >= 0) lines[lines.length - 1] += word;
    else {
      lines.push(word.trimStart());
      left = columns - columnsOf(word.trimStart());
    }
  }
  return lines;
}

/** Quotes a word of a command that the user may copy into a shell, if it needs that. */
export const quoted = (word: string): string =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
