import { expect, onTestFinished, test } from 'vitest';
import { siteLimits } from '../../../node/features/sites/limits.ts';
import { AnswerWindow } from '../../../node/features/sites/link/windows.ts';
import { fromBytes } from '../../../node/lib/text.ts';

const { answerWindowBytes, callsMax, smallAnswerBytesMax, unsentBytesMax, windowBytesMin } = siteLimits;
const large = new Uint8Array(answerWindowBytes / 2);

/** A window of the largest size that has been given so many answers, of which two fill it. */
function windowWith(answers: number) {
  onTestFinished(() => void Object.assign(siteLimits, { windowBytesMin }));
  Object.assign(siteLimits, { windowBytesMin: answerWindowBytes });
  const clock = { nowMs: 0 };
  const sent: string[] = [];
  const window = new AnswerWindow(clock, (bytes) =>
    sent.push(bytes === large ? 'large' : JSON.parse(fromBytes(bytes)).outcome.error.code),
  );
  for (let id = 0; id < answers; id++) window.add({ id, bytes: large, deadlineMs: 1_000 + id });
  const exchange = (): void => {
    window.onReportSent();
    window.onReceipt();
  };
  return { window, clock, sent, exchange };
}

test('a full window, one more answer, a status report and all small answers fit into a link', () => {
  expect(
    answerWindowBytes + siteLimits.frameBytesMax + siteLimits.statusReportBytesMax + callsMax * smallAnswerBytesMax,
  ).toBeLessThan(unsentBytesMax);
});

test('a receipt confirms only the answers that were sent before its status report', () => {
  const { window, sent } = windowWith(1);
  window.onReportSent();
  for (const id of [1, 2, 3]) window.add({ id, bytes: large, deadlineMs: 1_000 });
  expect(sent).toHaveLength(2);
  window.onReceipt();
  expect(sent).toHaveLength(3);
});

test('a held answer is dropped once home has stopped waiting for it', () => {
  const { clock, sent, exchange } = windowWith(5);
  clock.nowMs = 1_004;
  exchange();
  expect(sent).toHaveLength(3);
});

test('a refusal waits for its turn, unless the queue has no entry left', () => {
  const { window, sent, exchange } = windowWith(2 + callsMax + 1);
  expect(sent.splice(0)).toEqual(['large', 'large', 'notLeader']);
  for (let round = 0; round < callsMax && window.needsReceipt; round++) exchange();
  expect(sent).toHaveLength(callsMax);
  expect(sent.indexOf('notLeader')).toBe(siteLimits.heldAnswerBytesMax / large.byteLength);
});
