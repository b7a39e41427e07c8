import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { whatIsTooLarge } from '../../../node/core/hosting/state-size.ts';
import type { Operation, Outcome } from '../../../node/core/interface/operation.ts';
import { errors } from '../../../node/core/model/errors.ts';
import { blobOfResult, resultIn, sourceIn } from '../../../node/core/model/flows/blob-references.ts';
import { fromBytes, toBytes } from '../../../node/core/primitives/text.ts';
import { performWithBlobs } from '../../../node/runtime/blobs/blob-requests.ts';
import { BlobRunner } from '../../../node/runtime/blobs/blob-runner.ts';
import { CodeFiles } from '../../../node/runtime/blobs/code-files.ts';
import type { Runner, RunnerEvents, StartedInstance } from '../../../node/runtime/runner/ports.ts';
import { MemoryBlobs } from './memory-blobs.ts';

type Call = [name: string, ...values: unknown[]];

/** An object whose methods note their calls. */
const noting = <T extends object>(calls: Call[], names: string[]): T =>
  Object.fromEntries(names.map((name) => [name, (...values: unknown[]) => calls.push([name, ...values])])) as T;

const order: StartedInstance = { agent: 'a', agentType: 't', epoch: 1, source: '', state: undefined };
const large = toBytes(JSON.stringify('x'.repeat(70_000)));
const missing = `0:${'0'.repeat(64)}`;
const silence = errors.agentNotReady({ agent: 'conclave.blobs:0' });
let nowMs = 0;
let directory: string;
let blobs: MemoryBlobs;
let orders: Call[];
let reports: Call[];
let inner: RunnerEvents;
let runner: Runner;
let agentsOfHome: Set<string>;

const names = (calls: Call[]) => calls.map(([name]) => name);
const until = (calls: Call[], name: string) =>
  vi.waitUntil(() => calls.find(([called]) => called === name), { interval: 1, timeout: 60_000 });

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-code-'));
  [blobs, orders, reports] = [new MemoryBlobs(), [], []];
  agentsOfHome = new Set();
  runner = new BlobRunner({
    events: noting(reports, ['chunk', 'started', 'ran', 'returned', 'progress', 'failed', 'prepared']),
    create(events) {
      inner = events;
      return noting(orders, ['start', 'run', 'recall', 'cancel', 'stop', 'renew', 'prepare', 'release']);
    },
    blobs,
    files: new CodeFiles(directory, blobs),
    isOfHome: (agent) => agentsOfHome.has(agent),
    pauseMs: 0,
    monotonicMs: () => nowMs,
  });
});
afterEach(() => rm(directory, { recursive: true }));

/** A request to the store that fails after a minute. */
async function failLate(): Promise<never> {
  nowMs += 60_000;
  throw silence;
}

describe('large code', () => {
  it('is a file by the start, as is that of a newer version, and later orders wait for it', async () => {
    const [source = '', newer = ''] = await Promise.all(
      ['old', 'new'].map((code) => blobs.put(toBytes(code)).then(sourceIn)),
    );
    runner.start({ ...order, source, change: { from: 2, to: 1, newer: { source: newer } } });
    runner.renew('a', 1, 2);
    runner.recall('a', 2);
    await until(orders, 'recall');
    expect(names(orders)).toEqual(['stop', 'start', 'renew', 'recall']);
    const { file = '', change } = (await until(orders, 'start'))[1] as StartedInstance;
    expect([readFileSync(file, 'utf8'), readFileSync(change?.newer?.file ?? '', 'utf8')]).toEqual(['old', 'new']);
  });

  it('is found in another shard than the one that its source names', async () => {
    const blob = await blobs.put(toBytes('code'));
    runner.start({ ...order, source: sourceIn(blob.replace('0:', '1:')) });
    await vi.waitUntil(() => reports.length > 0 || orders.length > 1, { interval: 1, timeout: 60_000 });
    expect([names(orders), reports]).toEqual([['stop', 'start'], []]);
  });

  it('starts nothing that was stopped or released meanwhile', async () => {
    const source = sourceIn(await blobs.put(toBytes('code')));
    runner.start({ ...order, source });
    runner.prepare({ ...order, source, migration: 3 });
    runner.stop('a', 1);
    runner.release('a', 3);
    runner.start({ ...order, source, agent: 'b' });
    await until(orders, 'start');
    const begun = orders.filter(([name]) => name === 'start' || name === 'prepare');
    expect(begun).toMatchObject([['start', { agent: 'b' }]]);
  });

  it('fails a start and a preparation when the blob is gone', async () => {
    runner.start({ ...order, source: sourceIn(missing) });
    runner.prepare({ ...order, source: sourceIn(missing), migration: 3 });
    const reason = expect.stringMatching(/its code cannot be read: .*no blob/);
    expect(await until(reports, 'failed')).toEqual(['failed', 'a', 1, reason, false, true]);
    expect(await until(reports, 'prepared')).toEqual(['prepared', 'a', 3, reason]);
  });

  it('is not deployed when the blob is gone', async () => {
    const perform = vi.fn<() => Promise<Outcome>>(async () => ({ ok: true }) as Outcome);
    const upgrade = (blob: string): Operation => ({ type: 'upgrade', agentType: 't', source: sourceIn(blob) });
    expect(await performWithBlobs(blobs, upgrade(missing), perform)).toMatchObject({ error: { code: 'blobUnknown' } });
    expect(perform).not.toHaveBeenCalled();
    expect(await performWithBlobs(blobs, upgrade(await blobs.put(large)), perform)).toEqual({ ok: true });
  });

  it('is deployed by a reference in any layout of JSON, and refused with a line that is none', async () => {
    const blob = await blobs.put(large);
    const perform = vi.fn<(operation: Operation) => Promise<Outcome>>(async () => ({ ok: true }) as Outcome);
    const upgrade = (source: string): Operation => ({ type: 'upgrade', agentType: 't', source });
    const deploy = (json: string) => performWithBlobs(blobs, upgrade(`//conclave:code ${json}`), perform);
    await deploy(`{"blob": "${blob}"}`);
    await deploy(`{\n  "blob": "${blob}"\n}\n`);
    expect(await deploy(`{"blob": "${missing}"}`)).toMatchObject({ error: { code: 'blobUnknown' } });
    for (const json of [`{'blob': '${blob}'}`, 'null', '{"blob": "code"}'])
      expect(await deploy(json)).toMatchObject({ error: { code: 'bodyMalformed' } });
    expect(perform.mock.calls).toEqual([[upgrade(sourceIn(blob))], [upgrade(sourceIn(blob))]]);
  });
});

describe('a large result', () => {
  /** The value that the core gets for a result. */
  const kept = async (result: Uint8Array, started = order): Promise<Uint8Array> => {
    runner.start(started);
    inner.ran('a', 1, 't1', true, result, undefined);
    return (await until(reports, 'ran'))[5] as Uint8Array;
  };
  const atClient = (value: Uint8Array) =>
    performWithBlobs(blobs, { type: 'task' } as Operation, async () => ({
      ok: true,
      result: { agent: 'a', task: 't1', value },
    })) as Promise<Outcome<'task'>>;

  it.each([
    ['a large result', large],
    ['bytes that imitate a reference', resultIn(missing)],
  ])('the core gets a reference for %s, and the client the bytes', async (_, result) => {
    const value = await kept(result);
    expect(whatIsTooLarge(value, 0)).toBeUndefined();
    const outcome = await atClient(value);
    expect(outcome.ok && outcome.result.value).toBe(result);
  });

  it('is dropped for a client that asks after its blob is gone', async () => {
    expect(await atClient(resultIn(missing))).toMatchObject({ error: { code: 'resultDropped' } });
  });

  it('has an unknown outcome that names the task for a client whose node cannot read it', async () => {
    blobs.get = () => Promise.reject(silence);
    const error = { code: 'deadlineExceeded', message: expect.stringMatching(/^Task "t1" of agent "a" .* same id/) };
    expect(await atClient(resultIn(missing))).toMatchObject({ error });
  });

  it('keeps the later events of its agent behind it, and not those of others', async () => {
    runner.start(order);
    runner.start({ ...order, agent: 'b' });
    inner.ran('a', 1, 't1', true, large, undefined);
    inner.chunk('a', 1, toBytes('1'));
    inner.ran('a', 1, 't2', true, toBytes('1'), undefined);
    inner.failed('a', 1, 'crash', false, true);
    inner.ran('b', 1, 't3', true, toBytes('1'), undefined);
    await until(reports, 'failed');
    expect(reports.map(([name, agent]) => `${name} ${agent}`)).toEqual([
      'ran b',
      'ran a',
      'chunk a',
      'ran a',
      'failed a',
    ]);
  });

  it('is not reported after its instance was replaced', async () => {
    runner.start(order);
    inner.ran('a', 1, 'old', true, large, undefined);
    runner.stop('a', 1);
    expect(blobOfResult(await kept(large))).toBeDefined();
    expect(reports.map((report) => report[3])).toEqual(['t1']);
  });

  it.each([
    [
      'the log has no blobs yet',
      errors.commandInvalid({ reason: 'old' }),
      order,
      /70002 bytes, at most 65536 are kept$/,
    ],
    ['the store is full', errors.blobsFull({ bytesMax: 1 }), order, /at most 65536 are kept while the store .* full/],
    ['the agent is a branch', undefined, { ...order, identity: order }, /at most 65536 are kept$/],
  ])('is refused when %s', async (_, error, started, reason) => {
    if (error !== undefined) blobs.put = () => Promise.reject(error);
    expect(whatIsTooLarge(await kept(large, started), 0)).toMatch(reason);
  });

  it.each([
    ['is refused', large, /at most 65536 are kept$/],
    ['cannot be imitated', resultIn(missing), /not JSON/],
  ])('%s for an agent of home, whatever its type', async (_, result, reason) => {
    agentsOfHome.add('a');
    expect(whatIsTooLarge(await kept(result), 0)).toMatch(reason);
  });

  it("is kept once a running agent of home has become the owner's", async () => {
    agentsOfHome.add('a');
    runner.start(order);
    agentsOfHome.clear();
    inner.ran('a', 1, 't1', true, large, undefined);
    expect(blobOfResult((await until(reports, 'ran'))[5] as Uint8Array)).toBeDefined();
  });

  it('is refused above 16 MiB', async () => {
    expect(whatIsTooLarge(await kept(new Uint8Array(2 ** 24 + 1)), 0)).toMatch(/at most 16777216 are kept/);
  });

  it('is stored again without a restart of its agent when the store has failed', async () => {
    vi.spyOn(blobs, 'put').mockRejectedValueOnce(silence).mockRejectedValueOnce(silence);
    runner.start(order);
    inner.ran('a', 1, 't1', true, large, undefined);
    await vi.waitUntil(() => reports.length > 0, { interval: 1, timeout: 60_000 });
    expect([names(orders), names(reports)]).toEqual([['start'], ['ran']]);
  });

  it('costs its task a try when the store does not answer in time', async () => {
    blobs.put = failLate;
    runner.start(order);
    inner.ran('a', 1, 't1', true, large, undefined);
    inner.ran('a', 1, 't2', true, toBytes('1'), undefined);
    await until(reports, 'failed');
    expect(reports).toEqual([['failed', 'a', 1, expect.stringMatching(/cannot be stored/), false, false]]);
    expect(names(orders)).toEqual(['start', 'stop']);
  });
});

describe('a reply with a large result', () => {
  const given = async (task: string, resultBlob: string, agent = 'a') => {
    runner.start({ ...order, agent });
    runner.run(agent, 1, task, toBytes(`{"reply":12345678901234567890,"ok":true,"resultBlob":"${resultBlob}"}`));
    runner.recall(agent, 1);
    await until(orders, 'recall');
    expect(names(orders)).toEqual(['start', 'run', 'recall']);
    return fromBytes(orders[1]?.[4] as Uint8Array);
  };

  it.each(['~m:a:7-1-0-0-r', '~m:a:7-1-0-0-l'])('has the plain result in the task %s', async (task) => {
    const payload = await given(task, await blobs.put(large));
    expect(payload).toBe(`{"result":${fromBytes(large)},"reply":12345678901234567890,"ok":true}`);
  });

  it.each(['mine-r', '~m:a:7-1-0-0'])('cannot be imitated by the task %s', async (task) => {
    expect(await given(task, await blobs.put(large))).toContain('"resultBlob"');
  });

  it('is read again without a restart of its agent when the store has failed', async () => {
    vi.spyOn(blobs, 'get').mockRejectedValueOnce(silence);
    runner.start(order);
    runner.run('a', 1, '~m:a:7-1-0-0-r', toBytes(`{"ok":true,"resultBlob":"${await blobs.put(large)}"}`));
    await vi.waitUntil(() => orders.length > 1, { interval: 1, timeout: 60_000 });
    expect([names(orders), reports]).toEqual([['start', 'run'], []]);
  });

  it('is tried again without blame when the store does not answer in time, after the steps before it', async () => {
    const stored = Promise.withResolvers<string>();
    blobs.put = () => stored.promise;
    const get = vi.spyOn(blobs, 'get').mockImplementation(failLate);
    runner.start(order);
    inner.ran('a', 1, 't1', true, large, undefined);
    runner.run('a', 1, '~m:a:7-1-0-0-r', toBytes(`{"ok":true,"resultBlob":"${missing}"}`));
    await vi.waitUntil(() => get.mock.calls.length === 2 || reports.length > 0, { interval: 1, timeout: 60_000 });
    stored.resolve(missing);
    expect(await until(reports, 'failed')).toEqual(['failed', 'a', 1, expect.stringMatching(/be read/), true, true]);
    expect(names(reports)).toEqual(['ran', 'failed']);
  });

  it('is an error when the blob is gone', async () => {
    expect(JSON.parse(await given('~m:a:7-1-0-0-r', missing))).toMatchObject({ error: { code: 'resultDropped' } });
  });

  it('is an error for an inbox, which has no room for it', async () => {
    const payload = await given('~m:a:7-1-0-0-r', await blobs.put(large), 'conclave.inbox:c');
    expect(JSON.parse(payload)).toMatchObject({ ok: false, error: { code: 'resultDropped' } });
  });
});
