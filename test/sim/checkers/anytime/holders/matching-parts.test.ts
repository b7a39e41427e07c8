import { expect, test } from 'vitest';
import type { Report } from '../../../../../node/kernel/interface/effect.ts';
import { MatchingParts } from '../../../../../sim/checkers/anytime/holders/matching-parts.ts';

const reported = (kind: string) => (): void =>
  new MatchingParts().reported('n1', { kind, text: 'n2 sends wrong parts of a' } as Report);

test('a report of parts that do not match their hashes is a violation', () => {
  expect(reported('nodeSuspected')).not.toThrow();
  expect(reported('stateMismatch')).toThrow('n1 reports: n2 sends wrong parts of a');
});
