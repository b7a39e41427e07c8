import { printable } from './printable.ts';

const ascii = /^[ -~]*$/;
/** Emoji, and the blocks that are wide or full-width in Unicode's annex 11. */
const wide =
  /\p{Emoji_Presentation}|\ufe0f|[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}]/u;
const invisible = /^[\p{Mn}\p{Me}\p{Cf}]+$/u;
/** Created at first use, because loading its rules would delay every command. */
let segmenter: Intl.Segmenter | undefined;

/** Yields each character as a reader sees it, with the number of its columns. */
function* graphemes(text: string): Generator<[string, number]> {
  segmenter ??= new Intl.Segmenter();
  for (const { segment } of segmenter.segment(text)) {
    yield [segment, invisible.test(segment) ? 0 : wide.test(segment) ? 2 : 1];
  }
}

/** Returns the number of terminal columns of a printable text. */
export function columnsOf(text: string): number {
  if (ascii.test(text)) return text.length;
  let columns = 0;
  for (const [, width] of graphemes(text)) columns += width;
  return columns;
}

/** Makes a text printable and cuts it to at most `columns`, with an ellipsis at the cut. */
export function clipped(given: string, columns: number): string {
  const text = printable(given);
  if (columnsOf(text) <= columns) return text;
  let kept = '';
  let left = columns - 1;
  for (const [grapheme, width] of graphemes(text)) {
    if (width > left) break;
    kept += grapheme;
    left -= width;
  }
  return columns > 0 ? `${kept}…` : '';
}

/** Breaks a text at spaces into printable lines of at most `columns`. A longer word keeps a line of its own. */
export function wrapped(text: string, columns: number): string[] {
  const lines: string[] = [];
  for (const word of printable(text).trim().split(/ +/)) {
    const longer = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && columnsOf(longer) <= columns) lines[lines.length - 1] = longer;
    else lines.push(word);
  }
  return lines;
}
