import { expect, test } from 'vitest';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { SendWindows } from '../../../node/kernel/wire/flow-control.ts';
import { nodeContext } from '../node-context.ts';

const { stepWindowBytes, holderRetryMs } = defaultSettings;

/** Windows with senders by name. `sent` lists the steps in the order in which they got capacity. */
function stage() {
  const context = nodeContext({ self: 'n1', settings: defaultSettings });
  const windows = new SendWindows(context);
  const senders = { a: {}, b: {}, c: {} };
  const sent: string[] = [];
  const send = (name: keyof typeof senders, bytes = stepWindowBytes, node = 'n2'): void => {
    if (windows.take(node, senders[name], bytes, () => send(name, bytes, node))) sent.push(name);
  };
  return { context, windows, senders, sent, send };
}

test('a full window holds up neither a small step nor a step to another holder', () => {
  const { sent, send } = stage();
  send('a');
  send('b', 100);
  send('c', stepWindowBytes, 'n3');
  expect(sent).toEqual(['a', 'b', 'c']);
});

test('an answer opens the window for the sender that has waited longest, unless that one has left', () => {
  const { windows, senders, sent, send } = stage();
  for (const name of ['a', 'b', 'c'] as const) send(name);
  expect(sent).toEqual(['a']);
  windows.leave('n2', senders.b);
  windows.answered('n2', senders.a);
  expect(sent).toEqual(['a', 'c']);
});

test('a step without an answer leaves the window, and its retransmission waits behind the others', () => {
  const { context, windows, sent, send } = stage();
  for (const name of ['a', 'b', 'c'] as const) send(name);
  for (let round = 0; round < 3; round++) {
    context.nowMs += holderRetryMs;
    // A node ticks its agents before its windows.
    if (round === 0) send('a');
    windows.tick();
  }
  expect(sent).toEqual(['a', 'b', 'c', 'a']);
});

test('a window grows with what the holder confirms, and shrinks when it is idle', () => {
  const { context, windows, senders, sent, send } = stage();
  for (const name of ['a', 'b', 'c'] as const) send(name);
  windows.answered('n2', senders.a);
  expect(sent.splice(0)).toEqual(['a', 'b', 'c']);

  for (const name of ['b', 'c'] as const) windows.answered('n2', senders[name]);
  context.nowMs += holderRetryMs;
  for (const name of ['a', 'b', 'c'] as const) send(name);
  expect(sent).toEqual(['a']);
});

test('a large step stays in the window for longer, unless its connection has changed', () => {
  const { context, windows, sent, send } = stage();
  send('a', 1024 * 1024);
  send('b');
  context.nowMs += 2 * holderRetryMs;
  windows.tick();
  expect(sent).toEqual(['a']);
  windows.onConnectionChanged('n2');
  windows.tick();
  expect(sent).toEqual(['a', 'b']);
});
