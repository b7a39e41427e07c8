import { expect, test } from 'vitest';
import { type AgentOutputs, readOutputs } from '../../node/agents/tasks/agent-outputs.ts';
import { parseExactly } from '../../node/lib/json.ts';
import { toBytes } from '../../node/lib/text.ts';
import { Host, text } from '../kernel/mail-host.ts';

const kept = '{"count":12345678901234567890,"share":0.12345678901234567890}';

test.each([kept, '12345678901234567', '[-9007199254740993]', '{"a":1e400}', '{"a":"1 12345678901234567","b":0.1}'])(
  'a number keeps its text: %s',
  (json) => {
    expect(JSON.stringify(parseExactly(json))).toBe(json);
  },
);

test('a number is a plain number where JavaScript can represent it', () => {
  expect(parseExactly('[1234567890.123456, 1, 4503599627370497]')).toEqual([1234567890.123456, 1, 4503599627370497]);
});

test('times and priorities are numbers, however another language writes them', () => {
  const text = `{"send":[{"to":"b","task":${kept},"priority":5.0}],"timers":[{"name":"t","afterMs":3e4,"everyMs":30000.0,"task":${kept}}]}`;
  const { send, timers } = readOutputs(toBytes(text)) as AgentOutputs;
  expect(send[0]?.priority).toBe(5);
  expect(timers[0]).toMatchObject({ afterMs: 30_000, everyMs: 30_000 });
  expect(JSON.stringify([send[0]?.task, (timers[0] as { task?: unknown }).task])).toBe(`[${kept},${kept}]`);
});

test('an agent gets exactly the numbers that another one sent, also after a recovery, and those of the answer', () => {
  const outputs = readOutputs(toBytes(`{"send":[{"to":"b","task":${kept},"reply":${kept}}]}`)) as AgentOutputs;
  const sender = new Host();
  expect(sender.step('t', outputs)).toBeUndefined();
  const after = sender.successor();
  after.mail.pump(1);
  expect(text(after.asked[0]?.operation.payload as Uint8Array)).toContain(kept);
  after.answer(0, { ok: true, result: { agent: 'b', task: 't', value: toBytes(kept) } });
  expect(JSON.stringify(after.given)).toContain(`{"reply":${kept},"ok":true,"result":${kept}}`);
});
