import { beforeEach, describe, expect, test } from 'vitest';
import type { CodeRows } from '../../../node/agents/model/code-rows.ts';
import type { Envelope } from '../../../node/agents/model/system-types.ts';
import { commandTaskId } from '../../../node/agents/model/task.ts';
import { type AgentOutputs, readOutputs, type Sending } from '../../../node/agents/tasks/agent-outputs.ts';
import { outgoingOf, returnedIn } from '../../../node/agents/tasks/outgoing.ts';
import { Inbox } from '../../../node/features/hub/inbox.ts';
import {
  hubLimits,
  type InboxCommand,
  type InboxQuery,
  inboxOf,
  isRepetition,
  type QueryResults,
} from '../../../node/features/hub/protocol.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { nestingMax } from '../../../node/lib/json.ts';
import { allKeys } from '../../../node/lib/rows/rows.ts';
import { fromBytes, jsonBytes, toBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { emptyCodeRows } from '../../fixtures/code-rows.ts';

const startMs = 1_800_000_000_000;
const agent = inboxOf('anna-1');
let nowMs: number;
let rows: CodeRows;
let inbox: Inbox;

function start(state?: object): void {
  inbox = new Inbox({ agent, rows, wallMs: () => nowMs });
  if (state !== undefined) inbox.restore(toBytes(JSON.stringify(state)));
  inbox.start();
}

beforeEach(() => {
  nowMs = startMs;
  rows = emptyCodeRows();
  start();
});

function run(task: string, content: unknown) {
  const step = inbox.run(task, toBytes(JSON.stringify(content)));
  inbox.stepped();
  return step;
}
const obey = (command: InboxCommand) => run(commandTaskId('1'), command);
const sweep = () => run('~t:anna:1-1-0', null);
const reply = (id: string, to: string, result: unknown) =>
  run('~m:anna:1-1-0-0-r', { reply: { id, to }, ok: true, result });

/** The answers that a query has got so far. */
function ask<const Q extends InboxQuery>(query: Q): QueryResults[Q['kind']][] {
  const answers: QueryResults[Q['kind']][] = [];
  inbox.query(JSON.stringify(query), (bytes) => answers.push(JSON.parse(fromBytes(bytes))));
  return answers;
}

function send(id: string, receivers = ['clerk'], sender = agent) {
  const message = { id, from: { container: 'anna-1' }, priority: 'normal', expiresMs: nowMs + 1_000 } as const;
  const copies = receivers.map((to) => ({ to, content: { payload: 1 } }));
  return obey({ kind: 'send', sender, attempt: 'first', message, by: 'anna', digest: 'same', copies });
}

const post = (task: unknown, more: Partial<Envelope> = {}) =>
  run('~m:clerk:1-1-0-0', { from: { agent: 'clerk' }, task, priority: 5, expiresMs: nowMs + 1_000, ...more });

describe('a message that an inbox accepts', () => {
  const id = `${startMs}-a`;

  test('is not sent again if its id comes in another task', () => {
    expect(send(id)).toMatchObject({ result: { attempt: 'first' }, send: [{ to: 'clerk', task: 1 }] });
    const { result, send: sent } = send(id);
    expect([result, sent]).toEqual([{ by: 'anna', digest: 'same' }, []]);
  });

  test('for its own container takes no message, and only its sender finds the answer', () => {
    const sender = inboxOf('bert-2');
    expect(send(id, [agent], sender).send).toEqual([]);
    const answers = ask({ kind: 'sent', id, sender, waitMs: 500 });
    expect(answers).toEqual([]);
    expect(obey({ kind: 'answer', receipt: 1, content: { payload: 2 } }).send).toEqual([]);
    expect(answers).toMatchObject([{ receivers: [{ answer: { ok: true, content: { payload: 2 } } }] }]);
    expect(ask({ kind: 'sent', id, sender: agent })).toEqual([null]);
  });

  test('keeps all its large answers, which are read in pages', () => {
    const receivers = Array.from({ length: 20 }, (_, at) => `clerk-${at}`);
    send(id, receivers);
    for (const to of receivers) reply(id, to, 'ä'.repeat(30_000));
    const pages: number[] = [];
    for (let from: number | undefined = 0; from !== undefined;) {
      const page: QueryResults['sent'] | undefined = ask({ kind: 'sent', id, sender: agent, from })[0];
      pages.push(page?.receivers.filter(({ answer }) => answer?.ok).length ?? 0);
      from = page?.next;
    }
    expect(pages).toEqual([7, 7, 6]);
  });

  test('leaves no row when the time of its answers is over', () => {
    const [timer] = send(id).timers ?? [];
    reply(id, 'clerk', 1);
    nowMs = startMs + hubLimits.answersKeptMs - 1;
    sweep();
    expect(ask({ kind: 'sent', id, sender: agent })).not.toEqual([null]);
    nowMs = (timer as { atMs: number }).atMs;
    expect(sweep().timers).toEqual([{ name: 'sweep', cancel: true }]);
    expect(
      rows
        .scan(allKeys)
        .map(({ key }) => key)
        .toArray(),
    ).toEqual(['h']);
  });
});

describe('the messages that wait in an inbox', () => {
  test('are listed by priority and age, also by the next instance, and large ones in pages', () => {
    for (const [task, priority] of [2, 5, 9, 5].entries()) post(task, { priority });
    for (let at = 0; at < 20; at++) post('ä'.repeat(30_000), { priority: 0 });
    start();
    const [{ count, first } = { count: 0, first: [] }] = ask({ kind: 'waiting', limit: 100 });
    expect([count, first.map(({ receipt }) => receipt)]).toEqual([24, [3, 2, 4, 1, 5, 6, 7, 8, 9, 10, 11]]);
  });

  test('do not include one that the container could not read', () => {
    expect(post(JSON.parse('['.repeat(300) + ']'.repeat(300))).refusal).toContain('nested more than');
    expect(post('x'.repeat(hubLimits.pageBytesMax)).refusal).toContain('at most');
    expect(run('of-an-admin', 1).refusal).toContain('only messages');
    expect(rows.hasWrites).toBe(false);
  });

  test('cannot be read or answered after their time, and expire in steps that an agent may take', () => {
    const timers = Array.from({ length: 300 }, (_, at) => post(at, { reply: at }).timers).flat();
    expect(timers).toMatchObject([{ atMs: startMs + 1_000 }]);
    nowMs += 1_000;
    expect(ask({ kind: 'waiting', limit: 1 })).toEqual([{ count: 0, first: [] }]);
    expect(obey({ kind: 'answer', receipt: 1, content: { payload: 1 } }).result).toBe('unknown');
    expect([sweep(), sweep(), sweep()].map((step) => step.send?.length)).toEqual([128, 128, 44]);
    const counts = { sent: 300, routed: 300, received: 0, failed: 0, expired: 300 };
    expect(ask({ kind: 'summary' })).toEqual([{ counts, waiting: 0 }]);
  });
});

test('large and deeply nested messages return to their sender in steps that an agent may take', () => {
  const deep = JSON.parse('['.repeat(nestingMax - 3) + ']'.repeat(nestingMax - 3));
  const tasks = [deep, ...Array.from({ length: 12 }, () => '"'.repeat(200_000))];
  for (const task of tasks) post(task, { topic: 'news', created: 7 });
  nowMs += 1_000;
  const steps = [sweep(), sweep()].map(({ send }) => readOutputs(jsonBytes({ send })) as AgentOutputs);
  expect(steps.map(({ send }) => send.length)).toEqual([12, 1]);
  const returns = steps.flatMap(({ send }) => send);
  expect(returns[0]).toMatchObject({ to: 'clerk', created: 7 });
  const back = returns.map(({ task }) => returnedIn(jsonBytes(task), 'clerk', nowMs)?.messages[0]);
  expect(back.map((one) => one && JSON.parse(fromBytes(one.payload)))).toEqual(tasks);
  expect(back[0]?.head).toMatchObject({ to: agent, address: { topic: 'news' } });
  for (const other of ['{', '1', '"1"', '"{}"']) expect(returnedIn(toBytes(other), 'clerk', nowMs)).toBeUndefined();
});

describe('an inbox that eefb72b7 stored', () => {
  const message = {
    id: 'm',
    from: { agent: 'clerk' },
    priority: 'high',
    expiresMs: startMs + 500,
    content: { payload: 1 },
  };
  const sent = { id: `${startMs}-a`, by: 'anna', digest: 'same', expiresMs: startMs, bytes: 1 };
  const receivers = [{ to: 'clerk', answer: { ok: true, content: { payload: 2 } } }, { to: 'desk' }];
  const state = {
    horizonMs: startMs - 1,
    sent: [{ ...sent, receivers }],
    counts: { sent: 1, routed: 1, received: 4, failed: 0, expired: 0 },
    waiting: [{ receipt: 7, message, asker: { agent: 'clerk', reply: 'r' }, bytes: 1 }],
    arrivals: { all: 7, direct: 2 },
    key: { kty: 'OKP', crv: 'X25519', x: 'x' },
  };

  test('is read whole before its first step, which replaces the state by rows', () => {
    start(state);
    const counts = { ...state.counts, sent: 3, routed: 8 };
    expect(ask({ kind: 'summary' })).toEqual([{ counts, waiting: 1, key: state.key }]);
    expect(ask({ kind: 'waiting', limit: 9 })).toEqual([{ count: 1, first: [{ receipt: 7, message }] }]);
    const length = JSON.stringify(state).length;
    expect(post('next').change).toMatchObject({ previousLength: length, removed: length });
    start();
    expect(ask({ kind: 'sent', id: sent.id, sender: agent })).toMatchObject([{ receivers }]);
    const step = obey({ kind: 'answer', receipt: 7, content: { payload: 3 } });
    expect(step).toMatchObject({
      change: undefined,
      send: [{ to: 'clerk', task: { reply: 'r', ok: true, result: 3 } }],
    });
    expect(ask({ kind: 'waiting', limit: 9 })).toMatchObject([{ first: [{ receipt: 8 }] }]);
  });

  test('knows its ids by their digests, and refuses those that it may have forgotten', () => {
    start(state);
    const known = send(sent.id).result as typeof sent;
    expect(isRepetition(known, { by: 'anna\tits-id', digest: 'same', contentHash: 1 })).toBe(true);
    expect(send(`${startMs - 1}-a`).result).toBe('tooOld');
  });
});

test('an answer and an expiry are for the agent that has asked, and not for a later one of its name', () => {
  const outgoing = (from: string, send: readonly Sending[], clerk: number) => {
    const directory = {
      resolve: (to: unknown) => [String(to)],
      identityOf: (name: string) => (name === 'clerk' ? clerk : undefined),
    };
    const context = { wallMs: nowMs, settings: defaultSettings, modules };
    const source = { context, directory, agent: from, payloadBytesMax: 1_000, unsent: () => 0, sendersMs: 0 };
    const prepared = outgoingOf({ send: [...send], timers: [] }, { ...source, trace: undefined });
    return typeof prepared === 'string' ? [] : prepared.messages;
  };
  const question = { to: agent, task: 1, reply: 'r', ttlMs: 1_000 };
  for (const { payload } of outgoing('clerk', [question, question], 7)) inbox.run('~m:clerk:7-1-0-0', payload);
  const { send: answer = [] } = obey({ kind: 'answer', receipt: 1, content: { payload: 2 } });
  nowMs += 1_000;
  const both = [...answer, ...(sweep().send ?? [])];
  expect(outgoing(agent, both, 9).map(({ head }) => head.created)).toEqual([7, 7]);
  expect(outgoing('other', both, 9).map(({ head }) => head.created)).toEqual([9, 9]);
});
