import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { LiveHost } from '../../node/host/live-host.ts';
import type { Runner, Store, Transport, TransportEvents } from '../../node/host/runner/ports.ts';
import { encode, wireVersion } from '../../node/kernel/interface/codec.ts';
import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import { errors, refusal } from '../../node/kernel/model/errors.ts';
import type { Node } from '../../node/node.ts';

/** A transport that reports a closed connection synchronously, within the call that closes it. */
class PromptTransport implements Transport {
  readonly self = 'n1';
  readonly done: string[] = [];
  #events: TransportEvents | undefined;

  addresses(): string[] {
    return [];
  }
  async start(events: TransportEvents): Promise<void> {
    this.#events = events;
  }
  dial(): void {}
  dialAddress(address: string): void {
    this.done.push(address);
  }
  hangUp(node: string): void {
    this.#events?.disconnected(node);
  }
  receive(from: string, bytes: Uint8Array): void {
    this.#events?.frame(from, bytes);
  }
  shutOut(): void {}
  send(): void {}
  sendBeside(): void {}
  locate(): void {}
  publish(): void {}
  async stop(): Promise<void> {}
}

/** A host whose node answers each kind of event with a fixed list of effects. */
async function hosting(rows: Partial<Record<Event['type'], Effect[]>>) {
  const transport = new PromptTransport();
  const seen: Event[] = [];
  const written: number[] = [];
  const exits: number[] = [];
  const begun: string[] = [];
  const logged: string[] = [];
  const runner: Runner = {
    send: (order) => void (order.type === 'runTask' && begun.push(order.task)),
    stopAll: async () => {},
  };
  let letWrite = (): void => {};
  const store: Store = {
    batch: 0,
    load: async () => new Map(),
    write: async (batch) => {
      written.push(batch.length);
      await new Promise<void>((resolve) => {
        letWrite = resolve;
      });
    },
    close: async () => {},
  };
  const handle = (event: Event): Effect[] => {
    seen.push(event);
    return rows[event.type] ?? [];
  };
  const host = new LiveHost({
    keys: { keep: async (ring) => ring },
    transport,
    store,
    rows: { write: async () => [], close: async () => {} },
    createRunner: () => runner,
    createNode: () => ({ handleAll: (events: readonly Event[]) => events.flatMap(handle) }) as unknown as Node,
    onReport() {},
    onExit: (code) => void exits.push(code),
    onStoreFailure() {},
    log: (_level, text) => void logged.push(text),
  });
  await host.start();
  return { host, transport, logged, seen, written, exits, begun, finishWrite: () => letWrite() };
}

const persist = (id: number): Effect => ({ type: 'persist', id, writes: [{ key: `k${id}`, value: undefined }] });
const mark = (address: string): Effect => ({ type: 'dialAddress', address });
const exit = { type: 'exit', code: 65, reason: 'its disk is an older copy' } as const;
const metricOf = (host: LiveHost, wanted: string) =>
  host.metrics({ cpuMs: 0, residentBytes: 0 }).find(({ name }) => name === wanted);

describe('the live host', () => {
  test('a peer of another protocol version is logged once, explains the wait, and reaches no part of the node', async () => {
    const { host, transport, logged, seen } = await hosting({});
    const frame = encode('c', { type: 'digest', body: { hash: 1, groups: new Uint8Array() } });
    // What follows the version need not be readable.
    for (const bytes of [frame.with(1, wireVersion - 1), Uint8Array.of(frame[0] ?? 0, wireVersion - 1, 0xff)])
      transport.receive('n2', bytes);
    transport.receive('n3', frame);
    await expect.poll(() => seen.filter(({ type }) => type === 'message')).toMatchObject([{ from: 'n3' }]);
    const versions = `protocol version ${wireVersion - 1}, and this node ${wireVersion}`;
    expect(logged).toEqual([expect.stringContaining(versions)]);
    expect(host.protocolMismatch()).toContain(`1 node that it reaches speaks ${versions}`);
    transport.hangUp('n2');
    expect(host.protocolMismatch()).toBe('');
  });

  test('the consequences of an immediate effect are written and executed once', async () => {
    const { host, transport, seen, written, finishWrite } = await hosting({
      connected: [persist(1), mark('a'), { type: 'hangUp', node: 'n2' }, mark('b')],
      disconnected: [mark('c'), persist(2), mark('d')],
    });
    host.dispatch({ type: 'connected', node: 'n2' });
    await vi.waitFor(() => expect(written).toEqual([1]), 60_000);
    expect(transport.done).toEqual([]);
    finishWrite();
    await vi.waitFor(() => expect(written).toEqual([1, 1]), 60_000);
    finishWrite();
    await vi.waitFor(() => expect(transport.done).toEqual(['a', 'b', 'c', 'd']), 60_000);
    expect(seen.flatMap((event) => (event.type === 'persisted' ? [event.id] : []))).toEqual([1, 2]);
  });

  test('no effect behind an exit is carried out', async () => {
    const { host, transport, exits } = await hosting({ connected: [mark('a'), exit, mark('b')] });
    host.dispatch({ type: 'connected', node: 'n2' });
    expect(exits).toEqual([65]);
    expect(transport.done).toEqual(['a']);
  });

  test('no effect behind an exit is carried out if both waited for the same write', async () => {
    const { host, transport, exits, finishWrite } = await hosting({
      connected: [persist(1), exit, mark('a'), persist(2), mark('b')],
    });
    host.dispatch({ type: 'connected', node: 'n2' });
    finishWrite();
    await vi.waitFor(() => expect(exits).toEqual([65]), 60_000);
    expect(transport.done).toEqual([]);
  });

  test('an urgent exit waits for no write, and nothing follows it', async () => {
    const task: Effect = { type: 'runTask', agent: 'a', epoch: 1, task: 't', payload: new Uint8Array(), deadlineMs: 1 };
    const { host, exits, begun } = await hosting({ connected: [persist(1), { ...exit, urgent: true }, task] });
    host.dispatch({ type: 'connected', node: 'n2' });
    expect([exits, begun]).toEqual([[65], []]);
  });

  test('writes that wait for a running one are combined', async () => {
    const { host, seen, written, finishWrite } = await hosting({
      connected: [persist(1)],
      disconnected: [persist(2), mark('a')],
    });
    host.dispatch({ type: 'connected', node: 'n2' });
    await vi.waitFor(() => expect(written).toEqual([1]), 60_000);
    for (const node of ['n2', 'n3']) host.dispatch({ type: 'disconnected', node });
    finishWrite();
    await vi.waitFor(() => expect(written).toEqual([1, 2]), 60_000);
    finishWrite();
    const ids = () => seen.flatMap((event) => (event.type === 'persisted' ? [event.id] : []));
    await vi.waitFor(() => expect(ids()).toEqual([1, 2]), 60_000);
  });

  test('a task begins during a write, and nothing that depends on the write does', async () => {
    const run = { agent: 'a', epoch: 1, task: 't1', payload: new Uint8Array(), deadlineMs: 1_000 };
    const task: Effect = { type: 'runTask', ...run };
    const { host, transport, begun } = await hosting({ connected: [persist(1), mark('a'), task] });
    host.dispatch({ type: 'connected', node: 'n2' });
    expect(begun).toEqual(['t1']);
    expect(transport.done).toEqual([]);
  });

  test('the delay of the event loop is measured once, by the timers of the node', async () => {
    const wakeAt: Effect = { type: 'wakeAt', atMs: performance.now() };
    const { host, seen } = await hosting({ connected: [wakeAt] });
    host.dispatch({ type: 'connected', node: 'n2' });
    const blockedMs = 50;
    const untilMs = performance.now() + blockedMs;
    while (performance.now() < untilMs);
    await vi.waitFor(() => expect(seen.map(({ type }) => type)).toEqual(['wake', 'connected', 'wake']), 60_000);
    expect(host.takeDelayMs()).toBeGreaterThan(blockedMs / 2);
    expect(host.takeDelayMs()).toBe(0);
  });

  test('the age of a write is a metric until the write ends', async () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const { host, transport, finishWrite } = await hosting({ connected: [persist(1), mark('a')] });
    const age = () => metricOf(host, 'conclave_disk_write_age_seconds');
    host.dispatch({ type: 'connected', node: 'n2' });
    vi.advanceTimersByTime(40_000);
    expect(age()).toMatchObject({ values: [{ value: 40 }] });
    finishWrite();
    await vi.waitFor(() => expect(transport.done).toEqual(['a']), 60_000);
    expect(age()).toMatchObject({ values: [{ value: 0 }] });
  });

  test("only the tasks of clients are counted, not the node's own", async () => {
    const outcome = refusal(errors.nodeEnding({}));
    const { host } = await hosting({ request: ['r1', 'r2'].map((request) => ({ type: 'reply', request, outcome })) });
    const task = { type: 'task', agent: 'a', task: 't1', payload: new Uint8Array(), ttlMs: 1_000 } as const;
    await host.ask(task);
    expect(metricOf(host, 'conclave_requests_total')).toMatchObject({ values: [] });
    await host.askForClient(task);
    expect(metricOf(host, 'conclave_requests_total')).toMatchObject({ values: [{ value: 1 }] });
  });

  test('the host exits if a write hangs, before the queue behind it fills the memory', async () => {
    const marks = Array.from({ length: 10_000 }, () => mark('x'));
    const { host, transport, written, exits } = await hosting({ connected: [persist(1)], wake: marks });
    host.dispatch({ type: 'connected', node: 'n2' });
    await vi.waitFor(() => expect(written).toEqual([1]), 60_000);
    const done = transport.done.length;
    for (let n = 0; n < 19; n++) host.dispatch({ type: 'wake' });
    expect(exits).toEqual([]);
    for (let n = 0; n < 5; n++) host.dispatch({ type: 'wake' });
    expect(exits).toEqual([74]);
    expect(transport.done).toHaveLength(done);
  });

  test('the host exits for a hanging write even if it was idle before', async () => {
    const { host, transport, written, seen, finishWrite } = await hosting({
      connected: [persist(1), mark('a')],
      persisted: [{ type: 'hangUp', node: 'n2' }, mark('b')],
      disconnected: [persist(2), mark('c')],
    });
    host.dispatch({ type: 'connected', node: 'n2' });
    await vi.waitFor(() => expect(written).toEqual([1]), 60_000);
    finishWrite();
    await vi.waitFor(() => expect(written).toEqual([1, 1]), 60_000);
    expect(transport.done).toEqual(['a', 'b']);
    finishWrite();
    await vi.waitFor(() => expect(seen.filter(({ type }) => type === 'persisted')).toHaveLength(2), 60_000);
  });
});
