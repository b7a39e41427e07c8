import { describe, expect, test } from 'vitest';
import { AgentState } from '../../../node/agents/hosting/agent-state.ts';
import type { Mailbox } from '../../../node/agents/model/mailbox.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { joined, toBytes } from '../../../node/lib/text.ts';

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

describe('a state with a mailbox appended', () => {
  const settings = { ...defaultSettings, statePartBytes: 8 };
  const message = { id: '~m', sequence: 1, to: 'b', task: 'ü', priority: 5, key: 'a' };
  const mailbox: Mailbox = { letters: [message], timers: [] };

  test('the state and the mailbox are both restored, whichever changes', () => {
    const state = new AgentState(settings);
    state.begin(toBytes('{"n":1}'));
    const own = state.changeIn(toBytes('{"n":12}'), true);
    expect(own).not.toBe('wrong');
    state.apply(1, { own: own as Exclude<typeof own, 'wrong'>, mailbox });
    state.apply(2, { own: state.changeIn(toBytes('{"n":3}'), true) as undefined, mailbox });
    expect(text(joined(state.own()()))).toBe('{"n":3}');
    const after = new AgentState(settings);
    after.takeOver(state.all.bytes(), 2);
    expect(text(joined(after.own()()))).toBe('{"n":3}');
    expect(after.mailbox).toEqual(mailbox);
    // A replica of the first state gets the same bytes through the changes.
    const begun = new AgentState(settings);
    begun.begin(toBytes('{"n":1}'));
    const changed = (state.changesAfter(0) ?? []).reduce((bytes, change) => bytes.splice(change), begun.all);
    expect(changed.checksum).toBe(state.all.checksum);
  });

  test('no mailbox is read from bytes that have none', () => {
    expect(() => new AgentState(settings).takeOver(toBytes('{}'), 1)).toThrow(/without a mailbox/);
    expect(() => new AgentState(settings).takeOver(Uint8Array.of(0, 0, 0, 9), 1)).toThrow(/without a mailbox/);
  });
});
