// These functions take text that `JSON.parse` has accepted, and read it once from left to right.

const quote = 0x22;
const backslash = 0x5c;
const comma = 0x2c;
const colon = 0x3a;
/** Outside strings, JSON has only white space up to this code. */
const space = 0x20;
/** `JSON.stringify` runs out of stack a little deeper, so the API could not show such a value. */
const nestingMax = 4_000;

const opens = (code: number): boolean => code === 0x7b || code === 0x5b;
const closes = (code: number): boolean => code === 0x7d || code === 0x5d;

/** The position of the quote that ends the string at `start`. */
function closingQuote(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text.charCodeAt(at - 1 - backslashes) === backslash) backslashes += 1;
    if (backslashes % 2 === 0) return at;
  }
  return text.length;
}

/**
 * Returns the text of each field's value in a JSON object, and no fields for any other value. Of two fields with the same
 * name the last one counts, as in `JSON.parse`.
 */
export function fieldTexts(text: string): Map<string, string> {
  const fields = new Map<string, string>();
  let depth = 0;
  let name: string | undefined;
  let from = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) at = closingQuote(text, at);
    else if (opens(code)) {
      if (depth++ === 0) from = at + 1;
    } else if (code === colon && depth === 1) {
      name = JSON.parse(text.slice(from, at)) as string;
      from = at + 1;
    } else if (closes(code) ? --depth === 0 : code === comma && depth === 1) {
      if (name !== undefined) fields.set(name, text.slice(from, at));
      from = at + 1;
    }
  }
  return fields;
}

/**
 * Removes white space and needless escapes, which would count against the limits of size: Python writes six bytes for
 * "é". Numbers and the order of keys stay as they are written. Throws `RangeError` if the text is nested too deeply.
 */
export function compacted(text: string): string {
  let done = '';
  let from = 0;
  let depth = 0;
  let escapeAt = text.indexOf('\\');
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === quote) {
      const start = at;
      at = closingQuote(text, start);
      if (escapeAt === -1 || escapeAt > at) continue;
      done += text.slice(from, start) + JSON.stringify(JSON.parse(text.slice(start, at + 1)));
      from = at + 1;
      escapeAt = text.indexOf('\\', from);
    } else if (code <= space) {
      done += text.slice(from, at);
      from = at + 1;
    } else if (closes(code)) depth -= 1;
    else if (opens(code) && ++depth > nestingMax) throw new RangeError(`it is nested more than ${nestingMax} deep`);
  }
  return done + text.slice(from);
}
