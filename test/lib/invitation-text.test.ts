import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  formatInvitation,
  type InvitationContent,
  InvitationUnreadable,
  parseInvitation,
} from '../../node/lib/invitation-text.ts';

const runs = { seed: 27, numRuns: 300 };
const port = fc.integer({ min: 1, max: 65_535 });
const host = fc.oneof(
  fc.ipV4().map((ip) => `/ip4/${ip}`),
  fc.ipV6().map((ip) => `/ip6/${ip}`),
  fc.domain().map((name) => `/dns4/${name}`),
);
const contents: fc.Arbitrary<InvitationContent> = fc.record(
  {
    cluster: fc.string({ minLength: 1 }),
    fingerprint: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    id: fc.string({ minLength: 1 }),
    secret: fc.string({ minLength: 1 }),
    addresses: fc.array(
      fc.tuple(host, port).map(([at, number]) => `${at}/tcp/${number}`),
      { minLength: 1, maxLength: 8 },
    ),
    expiresMs: fc.integer({ min: 0, max: 2 ** 43 }),
    site: fc.string({ unit: 'grapheme' }),
    labels: fc.array(fc.string()),
    mayVote: fc.boolean(),
  },
  { noNullPrototype: true },
);
const letters = [...'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'];

describe('the text of an invitation', () => {
  test('is one word for a shell, and has all that was put into it', async () => {
    const property = fc.property(contents, (content) => {
      const text = formatInvitation(content);
      expect(text).toMatch(/^conclave-join-[\w-]+$/);
      expect(parseInvitation(text)).toEqual(content);
    });
    await fc.assert(property, runs);
  });

  test('is read with line breaks and spaces in it, in quotes, and inside the whole command', async () => {
    const gaps = fc.constantFrom('\n', '\r\n', ' ', '\t', '\u00a0', '\u200b', '\u00ad', '\\\n', '\n> ');
    const frames = fc.constantFrom(
      ['', '\n'],
      ['"', '"'],
      ['‘', '’'],
      ['```\n', '\n```'],
      ['\ufeff', ''],
      ['host-2$ npx conclave join ', ' --processes --port 8000'],
    );
    const property = fc.property(
      contents,
      fc.array(fc.tuple(fc.nat(), gaps)),
      frames,
      (content, cuts, [before, after]) => {
        let text = formatInvitation(content);
        for (const [at, gap] of cuts) text = text.slice(0, at % text.length) + gap + text.slice(at % text.length);
        expect(parseInvitation(`${before}${text}${after}`)).toEqual(content);
      },
    );
    await fc.assert(property, runs);
  });

  test('is refused when a character is changed, lost, added or swapped, or the end is missing', async () => {
    const property = fc.property(contents, fc.nat(), fc.constantFrom(...letters), (content, place, letter) => {
      const text = formatInvitation(content);
      const at = place % (text.length - 1);
      const [head, here, next, tail] = [text.slice(0, at), text[at], text[at + 1], text.slice(at + 2)];
      const slips = [letter + next, next, here + letter + next, `${next}${here}`].map((middle) => head + middle + tail);
      // A letter in front of the text is no part of it.
      for (const slip of [...slips, head].filter((one) => !one.endsWith(text)))
        expect(() => parseInvitation(slip)).toThrow(InvitationUnreadable);
    });
    await fc.assert(property, runs);
  });

  test('of any other kind is refused with the cause', async () => {
    const [content] = (await fc.sample(contents, { seed: 27, numRuns: 1 })) as [InvitationContent];
    expect(() => parseInvitation(' \n')).toThrow('is empty');
    expect(() => parseInvitation('eyJhbGciOi')).toThrow('does not begin with "conclave-join-"');
    expect(() => parseInvitation('conclave-join-…')).toThrow('is mistyped or incomplete');
    expect(() => parseInvitation('x'.repeat(100_000))).toThrow('far longer');
    for (const odd of [{ addresses: [] }, { addresses: ['/unix/run/x'] }, { fingerprint: new Uint8Array(31) }])
      expect(() => parseInvitation(formatInvitation({ ...content, ...odd }))).toThrow('cannot read');
  });
});
