import stringWidth from 'string-width';
import { printable } from './printable.ts';

const segmenter = new Intl.Segmenter();

/** Returns the number of terminal columns of a printable text, which may have colours. */
export const columnsOf = (text: string): number => stringWidth(text);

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
