import * as fc from 'fast-check';

/** Characters at which some reader ends a line, takes a mark, or drops a prefix, and halves of a character. */
const troublesome = [
  ...'\n\r\u2028\u2029\u0085\v\f\x1c\0\x01\x02\ufeff\ufffd"\\ 😀é€',
  '\ud83d',
  '\ude00',
  '\x010\x02',
  'data:',
];

/** Any UTF-16, with lone surrogates. */
export const anyText = fc.string({
  unit: fc.oneof(fc.constantFrom(...troublesome), fc.string({ unit: 'binary', minLength: 1, maxLength: 1 })),
  minLength: 40,
  maxLength: 80,
});

/** What a log can hold of a text: one line of UTF-8. */
export const lineOf = (text: string): string => `<${text.toWellFormed().replaceAll('\n', '')}>`;

/** Cuts a text between any code units, or a buffer between any bytes. */
export function cut<T extends { length: number; slice(from: number, to: number): T }>(whole: T, sizes: number[]): T[] {
  const parts: T[] = [];
  for (let at = 0; at < whole.length; at += parts.at(-1)?.length ?? 0)
    parts.push(whole.slice(at, at + (sizes[parts.length % sizes.length] ?? 1)));
  return parts;
}

export const cutSizes = fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 5 });
