import { expect, test } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { standalone } from '../../../node/agents/model/federation.ts';
import { sitesErrors } from '../../../node/features/sites/codes.ts';
import { type LinkNotice, withNotice } from '../../../node/features/sites/site-route.ts';
import { SitesState } from '../../../node/features/sites/state.ts';
import type { OperationOf, Outcome, TaskOperation } from '../../../node/kernel/interface/operation.ts';
import { type ConclaveError, errors, refusal } from '../../../node/kernel/model/errors.ts';
import { defaultSettings, limits } from '../../../node/kernel/model/settings.ts';
import { decodeOperation, encodeOperation, encodeOutcome } from '../../../node/kernel/rpc/codec.ts';
import type { Message, MessageOf } from '../../../node/kernel/wire/message.ts';
import { reasonBytes, toBytes } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { RpcNode } from '../../kernel/rpc/rpc-node.ts';

/** An entry node that is connected to the host of agent "a" and to the leader; the test plays both. */
class EntryNode {
  readonly context = {
    self: 'entry',
    start: 's',
    nowMs: 1_000,
    settings: defaultSettings,
    out: { cluster: 'c', sendUrgent: (to: string, message: Message) => void this.sent.push({ to, message }) },
  };
  readonly sent: { to: string; message: Message }[] = [];
  readonly agents = new Map([['a', { placement: { host: 'host' } }]]);
  readonly slice = new SitesState();
  readonly away = new Set<string>();
  /** What became of each request, by the name that the test gave it. */
  readonly outcomes = new Map<string, string>();
  readonly requests = new RpcNode({
    context: this.context,
    log: {
      mayLead: () => false,
      leader: 'leader',
      state: {
        slices: { sites: this.slice },
        federation: { ...standalone },

        members: new Map(),
        agents: this.agents,
        sessionOf: () => undefined,
        stands: () => true,
        isAlive: () => true,
      },
    },

    peers: { canReach: (node: string) => !this.away.has(node) },
    submitHere: () => {},
  });

  ask(name: string, more: Partial<TaskOperation> = {}): void {
    const operation = { type: 'task' as const, agent: 'a', task: name, payload: toBytes('1'), ttlMs: 30_000, ...more };
    this.requests.rpc.ask(operation, (outcome) => void this.outcomes.set(name, codeOf(outcome)));
  }

  pass(ms: number): void {
    for (const untilMs = this.context.nowMs + ms; this.context.nowMs < untilMs;) {
      this.context.nowMs += defaultSettings.tickMs;
      this.requests.tick();
    }
  }

  answer(task: string, more: Partial<MessageOf<'taskAnswer'>> = {}): void {
    const answer = { agent: 'a', task, ok: true, value: toBytes('2'), refusal: '', ...more };
    this.requests.host.tasks.onAnswer('host', answer);
  }

  /** Makes the agent one at a site, whose link the node "link" holds. */
  moveToSite(): void {
    const away = { site: { name: 'eu-1', link: { node: 'link' } }, agent: { id: 'a' } };
    Object.defineProperties(this.slice.sites, { size: { value: 1 }, ofAgent: { value: () => away } });
  }

  /** Answers the first request in the name of that node. */
  answerAtLink(outcome: Outcome): void {
    this.requests.rpc.onAnswer('link', { request: 's-1@eu-1', ok: false, body: encodeOutcome(outcome) });
  }

  /** The messages since the last call, with their receivers. */
  take(): string[] {
    return this.sent.splice(0).map(({ to, message }) => `${message.type} to ${to}`);
  }
}

const codeOf = (outcome: Outcome): string => (outcome.ok ? 'ok' : outcome.error.code);

test('a task of a deleted agent has an unknown outcome if it was sent, and goes to the leader otherwise', () => {
  const entry = new EntryNode();
  entry.agents.set('a', {} as never);
  entry.ask('waiting');
  entry.agents.set('a', { placement: { host: 'host' } });
  entry.ask('sent');
  entry.agents.clear();
  entry.requests.host.onDecided('a');
  entry.pass(defaultSettings.tickMs);
  expect([...entry.outcomes]).toEqual([['sent', 'outcomeUnknown']]);
  expect(entry.take()).toEqual(['taskAsk to host', 'forward to leader']);
});

test('requests for the same task send it once, and all of them get its answer', () => {
  const entry = new EntryNode();
  entry.ask('first', { task: 't' });
  entry.ask('second', { task: 't' });
  expect(entry.take()).toEqual(['taskAsk to host']);
  entry.answer('t');
  expect([...entry.outcomes]).toEqual([
    ['first', 'ok'],
    ['second', 'ok'],
  ]);
});

test('a different task under a known id is sent after the first has ended, and is refused', () => {
  const entry = new EntryNode();
  entry.ask('first', { task: 't', contentHash: 1 });
  entry.ask('other', { task: 't', contentHash: 2 });
  expect(entry.take()).toEqual(['taskAsk to host']);
  entry.answer('t', { contentHash: 1 });
  expect(entry.take()).toEqual(['taskAsk to host']);
  entry.answer('t', { contentHash: 1 });
  expect([...entry.outcomes]).toEqual([
    ['first', 'ok'],
    ['other', 'idReused'],
  ]);
});

test('another retry of a task is sent after the pending one has ended', () => {
  const entry = new EntryNode();
  entry.ask('first', { task: 't', retry: 'first' });
  entry.ask('second', { task: 't', retry: 'second' });
  expect(entry.take()).toEqual(['taskAsk to host']);
  const failed = { ok: false, value: reasonBytes('broken', { tries: 4 }), refusal: 'taskSetAside', retry: 'first' };
  entry.answer('t', failed);
  expect(entry.take()).toEqual(['taskAsk to host']);
  // The host answers twice if the request was repeated.
  entry.answer('t', failed);
  entry.answer('t');
  expect([...entry.outcomes]).toEqual([
    ['first', 'taskSetAside'],
    ['second', 'ok'],
  ]);
});

test('each request for a task ends at its own deadline', () => {
  const entry = new EntryNode();
  entry.ask('long', { task: 't' });
  entry.ask('short', { task: 't', ttlMs: 1_000 });
  entry.pass(2_000);
  expect([...entry.outcomes]).toEqual([['short', 'deadlineExceeded']]);
  entry.answer('t');
  expect(entry.outcomes.get('long')).toBe('ok');
});

test('the payloads of pending tasks count once against the limit of their agent', () => {
  const entry = new EntryNode();
  const payload = new Uint8Array(limits.payloadBytesMax);
  const room = limits.agentEntryBytesMax / payload.byteLength;
  for (let i = 0; i <= room; i++) entry.ask(`t${i}`, { payload });
  expect([...entry.outcomes]).toEqual([[`t${room}`, 'backlogFull']]);
  for (let i = 0; i < room; i++) entry.answer(`t${i}`);
  entry.ask('next', { payload });
  expect(entry.outcomes.has('next')).toBe(false);
});

test('a repeated task that finds no capacity is sent again when the host expects capacity, with growing pauses', () => {
  const entry = new EntryNode();
  const { taskRetryMs, retryIntervalMs, tickMs } = defaultSettings;
  const pauseAfterRefusal = (retryAfterMs: number): number => {
    const refusedMs = entry.context.nowMs;
    entry.take();
    entry.answer('t', { ok: false, refusal: 'backlogFull', retryAfterMs });
    while (entry.sent.length === 0 && entry.outcomes.size === 0) entry.pass(tickMs);
    return entry.context.nowMs - refusedMs;
  };
  entry.ask('t');
  entry.pass(taskRetryMs);
  expect([1_000, 100, 100, 60_000].map(pauseAfterRefusal)).toEqual([
    1_000,
    2 * retryIntervalMs,
    4 * retryIntervalMs,
    4 * taskRetryMs,
  ]);
  expect([...entry.outcomes]).toEqual([]);
});

test('a repeated message that finds no capacity returns to its sender, which knows what has settled since', () => {
  const entry = new EntryNode();
  const outcomes: Outcome[] = [];
  const message = { agent: 'a', task: '~m:b:7-2-0-0', payload: toBytes('1'), ttlMs: 600_000, settledBelow: 1 };
  entry.requests.rpc.ask({ type: 'task', ...message }, (outcome) => void outcomes.push(outcome));
  entry.pass(defaultSettings.taskRetryMs);
  entry.answer(message.task, { ok: false, refusal: 'backlogFull', retryAfterMs: 100 });
  expect(outcomes).toMatchObject([{ error: { code: 'backlogFull', details: { mayHaveHappened: true } } }]);
});

test('a task whose pauses have grown is sent again after the shortest pause once a client repeats it', () => {
  const entry = new EntryNode();
  const { taskRetryMs } = defaultSettings;
  entry.ask('t', { ttlMs: 100 * taskRetryMs });
  // The pauses double, so the third attempt is followed by the longest one.
  entry.pass(3 * taskRetryMs);
  expect(entry.take()).toHaveLength(3);
  entry.ask('again', { task: 't' });
  entry.pass(taskRetryMs);
  expect(entry.take()).toEqual(['taskAsk to host']);
});

test('a task whose host cannot be reached goes to the leader', () => {
  const entry = new EntryNode();
  entry.away.add('host');
  entry.ask('t');
  expect(entry.take()).toEqual(['forward to leader']);
});

test('tasks of a host that was just lost wait for its successor before they go to the leader', () => {
  const entry = new EntryNode();
  entry.ask('t');
  entry.away.add('host');
  entry.requests.rpc.onDisconnected('host');
  entry.take();
  entry.pass(defaultSettings.operationTimeoutMs / 3 - defaultSettings.tickMs);
  expect(entry.take()).toEqual([]);
  entry.pass(defaultSettings.tickMs);
  expect(entry.take()).toEqual(['forward to leader']);
});

test('a task that another node passed on waits for its host, and is not passed on again', () => {
  const entry = new EntryNode();
  entry.away.add('host');
  const operation = { type: 'task' as const, agent: 'a', task: 't', payload: toBytes('1'), ttlMs: 30_000 };
  const body = { request: 'r', operation: encodeOperation(operation), session: '', serial: 0, lowest: 0 };
  entry.requests.rpc.server.onForward('other', body);
  entry.pass(defaultSettings.operationTimeoutMs);
  expect(entry.take()).toEqual([]);
  entry.away.clear();
  entry.pass(defaultSettings.tickMs);
  expect(entry.take()).toEqual(['taskAsk to host']);
  entry.answer('t');
  expect(entry.take()).toEqual(['answer to other']);
});

test('a task that goes to the leader carries the time of its first attempt', () => {
  const entry = new EntryNode();
  entry.ask('t');
  entry.away.add('host');
  entry.requests.rpc.onDisconnected('host');
  entry.pass(defaultSettings.operationTimeoutMs / 3);
  const last = entry.sent.at(-1)?.message;
  const operation = last?.type === 'forward' && decodeOperation(last.body.operation, modules);
  expect(operation).toMatchObject({ type: 'task', sentBeforeMs: defaultSettings.operationTimeoutMs / 3 });
});

const queued = (attempt: number): LinkNotice => ({ is: 'queued', attempt });

test.each([
  ['no attempt has left home', [queued(1), queued(2)], {}, false],
  ['the first attempt may have left', [queued(2), queued(2)], {}, true],
  ['the second attempt may have left', [queued(1), queued(1)], {}, true],
  ['another node has sent it before', [queued(1), queued(2)], { sentBeforeMs: 1 }, true],
])(
  'a task is sent at once when a link invites it, with an age only if it may have run: %s',
  (_, notices, more, hasAge) => {
    const entry = new EntryNode();
    entry.moveToSite();
    entry.ask('t', more);
    entry.pass(4 * defaultSettings.retryIntervalMs);
    for (const notice of [...notices, { is: 'invited' } as const]) entry.answerAtLink(withNotice(notice));
    const last = entry.sent[2]?.message.body as MessageOf<'forward'>;
    const { attempt, call } = decodeOperation(last.operation, modules) as OperationOf<'siteCall'>;
    expect([attempt, call.sentBeforeMs !== undefined]).toEqual([3, hasAge]);
  },
);

test('the refusal of a full site is final if the earlier attempts have not left home', () => {
  const entry = new EntryNode();
  entry.moveToSite();
  entry.ask('t');
  for (const notice of [queued(1), { is: 'invited' } as const]) entry.answerAtLink(withNotice(notice));
  entry.answerAtLink(refusal(errors.backlogFull({ what: 'tasks of agent a', max: 1 })));
  expect(entry.outcomes.get('t')).toBe('backlogFull');
});

test('tasks with one key keep their order when their agent gets a second name', () => {
  const entry = new EntryNode();
  entry.ask('first', { key: 'k' });
  entry.requests.state.federation.receiverOf = () => 'other name';
  entry.ask('second', { key: 'k' });
  expect(entry.take()).toEqual(['taskAsk to host']);
});

test('a request gets no progress of another task with the same id', () => {
  const entry = new EntryNode();
  const numbers: number[] = [];
  const task = { agent: 'a', task: 't' };
  const operation = { type: 'task' as const, ...task, payload: toBytes('1'), ttlMs: 1_000, progress: true };
  const follow = (number: number): void => void numbers.push(number);
  entry.requests.rpc.ask({ ...operation, contentHash: 7 }, () => {}, { progress: follow });
  // An older host names no content.
  for (const [i, content] of [{ contentHash: 8 }, { contentHash: 7 }, {}].entries())
    entry.requests.host.tasks.onProgress('host', { ...task, number: i + 1, value: toBytes('0'), ...content });
  expect(numbers).toEqual([2, 3]);
});

test.each([
  [0, undefined],
  [4 * defaultSettings.retryIntervalMs, true],
])(
  'a message whose agent the leader does not know after %i ms says whether an earlier attempt may have run',
  (ms, told) => {
    const entry = new EntryNode();
    const outcomes: Outcome[] = [];
    const message = { agent: 'moved', task: '~m:b:7-2-0-0', payload: toBytes('1'), ttlMs: 600_000, settledBelow: 1 };
    entry.requests.rpc.ask({ type: 'task', ...message }, (outcome) => void outcomes.push(outcome));
    entry.pass(ms);
    const body = encodeOutcome(refusal(agentErrors.agentUnknown({ agent: 'moved' })));
    entry.requests.rpc.onAnswer('leader', { request: 's-1', ok: false, body });
    expect(outcomes.map((outcome) => !outcome.ok && outcome.error.details['mayHaveHappened'])).toEqual([told]);
  },
);

/** The outcome of a cancellation whose last try gets this error. Its first try is refused for now, or gets no answer. */
function cancellation(first: 'none' | 'refused' | 'silent', error: ConclaveError): string | undefined {
  const entry = new EntryNode();
  const refuse = (why: ConclaveError): void =>
    entry.requests.rpc.onAnswer('host', { request: 's-1', ok: false, body: encodeOutcome(refusal(why)) });
  const operation = { type: 'taskCancel', agent: 'a', task: 't', ttlMs: 10_000 } as const;
  entry.requests.rpc.ask(operation, (outcome) => void entry.outcomes.set('t', codeOf(outcome)));
  if (first === 'refused') refuse(errors.agentNotReady({ agent: 'a' }));
  if (first === 'silent') entry.pass(4 * defaultSettings.retryIntervalMs);
  refuse(error);
  return entry.outcomes.get('t');
}

test.each([
  ['none', 'taskUnknown'],
  ['refused', 'taskUnknown'],
  ['silent', 'outcomeUnknown'],
] as const)('a cancellation that finds no task is final unless an earlier attempt has no answer: %s', (first, code) => {
  expect(cancellation(first, agentErrors.taskUnknown({ agent: 'a', task: 't' }))).toBe(code);
});

test('a cancellation that finds no capacity is sent again if an earlier attempt may still take effect', () => {
  const full = errors.backlogFull({ what: 'requests at this node', max: 1 });
  expect([cancellation('none', full), cancellation('silent', full)]).toEqual(['backlogFull', undefined]);
});

test.each([
  [{}, false],
  [{ sentBeforeMs: 700 }, true],
])("a site's refusal says whether another node may have sent the task before: %j", (more, mayHaveHappened) => {
  const entry = new EntryNode();
  entry.moveToSite();
  const outcomes: Outcome[] = [];
  const task = { agent: 'a', task: 't', payload: toBytes('1'), ttlMs: 30_000, ...more };
  entry.requests.rpc.ask({ type: 'task', ...task }, (outcome) => void outcomes.push(outcome));
  entry.answerAtLink(refusal(sitesErrors.siteRefuses({ site: 'eu-1', reason: 'it takes no tasks' })));
  expect(outcomes).toMatchObject([{ error: { code: 'siteRefuses', details: { mayHaveHappened } } }]);
});
