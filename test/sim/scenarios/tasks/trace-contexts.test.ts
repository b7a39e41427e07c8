import { describe, expect, test } from 'vitest';
import type { Effect, Write } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import type { TraceContext } from '../../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster, deployment } from '../../cluster.ts';

const contextOf = (digit: string): TraceContext => ({
  traceparent: `00-${digit.repeat(32)}-${digit.repeat(16)}-01`,
  tracestate: 'shop=1',
});

/** Sends the messages and sets the timers that its task lists. */
const relay: Program = {
  start: () => ({
    state: toBytes('0'),
    endures: true,
    handle(payload: Uint8Array) {
      const { send = [], timers = [], copies = 1 } = JSON.parse(fromBytes(payload)) as Partial<Order>;
      const outputs = { send: Array.from({ length: copies }, () => send).flat(), timers };
      return { ok: true, value: toBytes('1'), state: toBytes('0'), outputs: toBytes(JSON.stringify(outputs)) };
    },
  }),
};

interface Order {
  send: object[];
  timers: object[];
  copies: number;
}

const question = {
  send: [{ to: 'worker', task: {}, reply: 1 }],
  timers: [{ name: 'later', afterMs: 8_000, task: {} }],
};

function orderOf(order: Partial<Order>): Operation {
  const payload = toBytes(JSON.stringify(order));
  return { type: 'task', agent: 'asker', task: 'order', payload, contentHash: 7, ttlMs: 20_000 };
}

class Scene {
  readonly cluster: Cluster;
  readonly effects: { node: string; effect: Effect }[] = [];

  constructor(seed: string) {
    const rare = { agents: 1, clients: 1, thinkMsMin: 5_000, thinkMsMax: 5_000 };
    this.cluster = new Cluster(seed, {}, rare, { relay }).begin();
    for (const name of ['asker', 'worker']) this.ask(deployment(name, { agentType: 'relay', source: 'simulated' }));
    this.cluster.world.runFor(1_000);
    this.cluster.world.watch({ did: (node, effect) => void this.effects.push({ node, effect }) });
  }

  /** Asks a node that neither leads nor hosts the asker. */
  ask(operation: Operation, trace?: TraceContext): Outcome | undefined {
    const { world, leader } = this.cluster;
    const host = world.instances().find(({ agent }) => agent === 'asker')?.node;
    const entry = world.running.find((node) => node !== leader && node !== host) ?? '';
    const asked = world.request(entry, operation, undefined, trace);
    world.runUntil(() => asked.state !== 'waiting', 30_000);
    return asked.outcome;
  }

  order(order: Partial<Order>, trace?: TraceContext): Outcome | undefined {
    return this.ask(orderOf(order), trace);
  }

  /** The tasks that the two agents were given. */
  get runs(): { node: string; what: string; trace: TraceContext | undefined }[] {
    return this.effects.flatMap(({ node, effect }) => {
      if (effect.type !== 'runTask' || !['asker', 'worker'].includes(effect.agent)) return [];
      const what = effect.task
        .replace(/^~t:.*/, 'timer')
        .replace(/^~m:.*-r$/, 'reply')
        .replace(/^~m:.*/, 'message');
      return [{ node, what, trace: effect.trace }];
    });
  }

  untilRan(what: string): void {
    this.cluster.world.runUntil(() => this.runs.some((run) => run.what === what), 60_000, what);
  }

  spans(type: 'startSpan' | 'endSpan'): string[] {
    return this.effects.flatMap(({ node, effect }) => (effect.type === type ? [`${node}/${effect.span}`] : [])).sort();
  }
}

describe('the trace context of a task', () => {
  test('the context reaches the message, its reply and the timer although the host of the sender crashes', () => {
    const scene = new Scene('crash');
    const { world } = scene.cluster;
    const lost = scene.cluster.hostOf('asker');
    world.request(lost, orderOf(question), undefined, contextOf('a'));
    const isSent = () => scene.effects.some(({ effect }) => effect.type === 'startSpan' && effect.work.kind === 'send');
    world.runUntil(isSent, 10_000);
    world.crash(lost);
    for (const what of ['reply', 'timer']) scene.untilRan(what);
    const afterCrash = scene.runs.filter(({ node }) => node !== lost).map(({ what }) => what);
    expect(afterCrash).toEqual(expect.arrayContaining(['reply', 'timer']));
    for (const { trace } of scene.runs) expect(trace).toEqual(contextOf('a'));
  });

  test('a repetition in another trace is the same task, and every span ends once', () => {
    const scene = new Scene('again');
    for (const digit of ['a', 'b']) expect(scene.order(question, contextOf(digit))?.ok).toBe(true);
    scene.untilRan('timer');
    scene.cluster.world.runFor(1_000);
    expect(scene.runs.map(({ what }) => what)).toEqual(['order', 'message', 'reply', 'timer']);
    expect(scene.spans('startSpan').length).toBeGreaterThan(8);
    expect(scene.spans('endSpan')).toEqual(scene.spans('startSpan'));
  });

  test.each([
    ['no context', undefined],
    ['an invalid context', { traceparent: 'no\r\nheader' }],
  ])('a task with %s runs without spans, and its host stores no context', (_what, trace) => {
    const scene = new Scene('none');
    const writes: Write[] = [];
    scene.cluster.world.watch({ durable: (_node, batch) => void writes.push(...batch) });
    expect(scene.order(question, trace)?.ok).toBe(true);
    scene.untilRan('reply');
    expect(scene.runs.map((run) => run.trace)).toEqual([undefined, undefined, undefined]);
    expect(scene.spans('startSpan')).toEqual([]);
    const stored = writes.map(({ value }) => Buffer.from(value ?? []).toString('latin1')).join();
    expect(stored).toContain('"position"');
    expect(stored).not.toContain('trace');
  });
});
