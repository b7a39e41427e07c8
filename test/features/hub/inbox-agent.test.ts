import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { changeBetween } from '../../../node/agents/model/state-change.ts';
import type { Envelope } from '../../../node/agents/model/system-types.ts';
import { commandTaskId, taskLimits } from '../../../node/agents/model/task.ts';
import inbox from '../../../node/features/hub/host/inbox-agent.ts';
import {
  countsOf,
  hubLimits,
  type InboxCommand,
  type InboxState,
  inboxOf,
} from '../../../node/features/hub/protocol.ts';
import type { TaskContext } from '../../../node/host/agent-api/agent.ts';
import { limits } from '../../../node/kernel/model/settings.ts';

const startMs = 1_800_000_000_000;
const context = { agent: inboxOf('anna-1'), type: 'conclave.inbox', epoch: 1 };
let state: InboxState;

beforeEach(async () => {
  vi.useFakeTimers({ now: startMs });
  state = await inbox.init(context);
});
afterEach(() => vi.useRealTimers());

const handle = async (taskId: string, task: unknown) =>
  inbox.handle(state, task, { ...context, taskId } as TaskContext);
const obey = (command: InboxCommand) => handle(commandTaskId('1'), command);
const sweep = () => handle('~t:anna:1-1-0', null);

async function send(id: string, digest = 'same') {
  const message = { id, from: { container: 'anna-1' }, priority: 'normal', expiresMs: Date.now() + 1_000 } as const;
  return obey({ kind: 'send', message, by: 'anna', digest, copies: [{ to: 'clerk', content: { payload: 1 } }] });
}

function post(task: unknown, more: Partial<Envelope> = {}) {
  return handle('~m:clerk:1-1-0-0', {
    from: { agent: 'clerk' },
    task,
    priority: 5,
    expiresMs: Date.now() + 1_000,
    ...more,
  });
}

describe('replay protection', () => {
  test('a repeated id sends nothing, and other content under it is refused', async () => {
    expect(await send(`${startMs}-a`)).toMatchObject({ result: 'done', send: [{ to: 'clerk', task: 1 }] });
    expect(await send(`${startMs}-a`)).toMatchObject({ result: 'repeated', send: [] });
    expect(await send(`${startMs}-a`, 'other')).toMatchObject({ result: 'idReused', send: [] });
  });

  test('a forgotten id stays refused when the clock is set back', async () => {
    const { timers } = await send(`${startMs}-a`);
    const atMs = startMs + hubLimits.rememberedMs + 60_000;
    expect(timers).toMatchObject([{ atMs }]);
    vi.setSystemTime(atMs);
    expect(await sweep()).toMatchObject({ state: { sent: [] }, timers: [{ cancel: true }] });
    vi.setSystemTime(startMs);
    expect((await send(`${startMs}-a`)).result).toBe('tooOld');
  });

  test('an id that newer ones have displaced is refused', async () => {
    for (let at = hubLimits.sentMax; at >= 0; at--) await send(`${startMs - at}-a`);
    expect((await send(`${startMs - 900}-a`)).result).toBe('tooOld');
    expect((await send(`${startMs - 899}-a`)).result).toBe('repeated');
  });

  test('an id from the future is refused, as it would move the horizon there', async () => {
    expect((await send(`${startMs + hubLimits.aheadMsMax + 1}-a`)).result).toBe('tooNew');
  });
});

describe('limits of an inbox', () => {
  test('a full inbox refuses messages, drops old answers before ids, and can still be read in one answer', async () => {
    const large = 'ä'.repeat(30_000);
    for (let at = 0; at < 20; at++) {
      const id = `${startMs}-${at}`;
      await send(id);
      await handle('~m:anna:1-1-0-0-r', { reply: { id, to: 'clerk' }, ok: true, result: large });
    }
    for (let at = 0; at < 7; at++) await post(large);
    await expect(post(large)).rejects.toThrow('the inbox is full');
    const answers = state.sent.map(({ receivers }) => receivers[0]?.answer?.ok);
    expect([answers.length, answers[0], answers.at(-1)]).toEqual([20, false, true]);
    expect(Buffer.byteLength(JSON.stringify(state))).toBeLessThan(limits.readStateBytesMax);
  });

  test('a message that is nested too deeply is refused', async () => {
    await expect(post(JSON.parse('['.repeat(300) + ']'.repeat(300)))).rejects.toThrow('nested more than');
  });

  test('an expired message cannot be answered, and many expire in steps that an agent may take', async () => {
    for (let at = 0; at < 300; at++) await post(at, { reply: at });
    vi.setSystemTime(startMs + 1_000);
    expect((await obey({ kind: 'answer', receipt: 1, content: { payload: 1 } })).result).toBe('unknown');
    while (state.waiting.length > 0) expect((await sweep()).send?.length).toBeLessThanOrEqual(taskLimits.messagesMax);
    expect(countsOf(state)).toEqual({ sent: 300, routed: 300, received: 0, failed: 0, expired: 300 });
  });
});

describe('the bytes that the steps of a full inbox replicate', () => {
  /** The mean over 200 steps, as a share of the whole state. */
  async function replicatedShare(step: (at: number) => Promise<unknown>): Promise<number> {
    const checkpoint = () => inbox.checkpoint?.(state) as Uint8Array;
    let before = checkpoint();
    let bytes = 0;
    for (let at = 0; at < 200; at++) {
      await step(at);
      const after = checkpoint();
      bytes += changeBetween(before, after)?.inserted.byteLength ?? 0;
      before = after;
    }
    return bytes / 200 / before.byteLength;
  }

  function sendAfter(ms: number) {
    vi.advanceTimersByTime(ms);
    return send(`${Date.now()}-a`);
  }

  test.each([
    ['number', 1],
    ['age', 2_000],
  ])('are few while it forgets ids for their %s', async (_, everyMs) => {
    for (let at = 0; at < hubLimits.sentMax; at++) await sendAfter(everyMs);
    expect(await replicatedShare(() => sendAfter(everyMs))).toBeLessThan(0.05);
  });

  test('are few while messages arrive and the oldest are acknowledged', async () => {
    for (let at = 1; at < hubLimits.waitingMax; at++) await post(at);
    const acknowledge = (receipt: number) => obey({ kind: 'answer', receipt, content: { payload: null } });
    expect(await replicatedShare((at) => (at % 2 === 0 ? post(at) : acknowledge((at + 1) / 2)))).toBeLessThan(0.05);
    expect(countsOf(state)).toMatchObject({ routed: 1_099, received: 100 });
  });
});
