import { closes, endOfString, opens } from '../../lib/json.ts';

const [quote, comma, colon, space] = [0x22, 0x2c, 0x3a, 0x20];

/** Removes the white space between tokens, so that a value is the same however a client lays it out. */
function compact(json: string): string {
  let text = '';
  let from = 0;
  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at);
    if (code === quote) at = endOfString(json, at);
    else if (code <= space) {
      text += json.slice(from, at);
      from = at + 1;
    }
  }
  return text + json.slice(from);
}

/**
 * The text of a field of a valid JSON object; undefined if the object has none. Numbers, escapes and the order of keys
 * stay as they were written. Of several fields with the name, the last one counts, as in `JSON.parse`.
 */
export function fieldText(json: string, name: string): string | undefined {
  let found: string | undefined;
  let [depth, keyAt, colonAt] = [0, 0, 0];
  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at);
    if (code === quote) at = endOfString(json, at);
    else if (opens(code) && ++depth === 1) keyAt = at + 1;
    else if (code === colon && depth === 1) colonAt = at;
    else if ((code === comma && depth === 1) || (closes(code) && --depth === 0)) {
      if (colonAt > keyAt && JSON.parse(json.slice(keyAt, colonAt)) === name) found = json.slice(colonAt + 1, at);
      keyAt = at + 1;
    }
  }
  return found && compact(found);
}
