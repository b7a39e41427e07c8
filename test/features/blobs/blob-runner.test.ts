import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { blobOfResult, resultIn, sourceIn } from '../../../node/agents/model/blob-references.ts';
import { whatIsTooLarge } from '../../../node/agents/model/state-change.ts';
import { BlobRunner, CodeFiles } from '../../../node/features/blobs/host/blob-runner.ts';
import { performWithBlobs } from '../../../node/features/blobs/host/large-results.ts';
import { blobErrors } from '../../../node/features/blobs/shard-client.ts';
import type { OnReport, Order, RunnerReport, StartedInstance } from '../../../node/host/runner/ports.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { type OrderedRunner, ordering } from '../../host/runner-stage.ts';
import { MemoryBlobs } from './memory-blobs.ts';

const order: StartedInstance = { agent: 'a', agentType: 't', epoch: 1, source: '', state: undefined };
const large = toBytes(JSON.stringify('x'.repeat(70_000)));
const missing = `0:${'0'.repeat(64)}`;
const silence = errors.agentNotReady({ agent: 'conclave.blobs:0' });
let nowMs = 0;
let directory: string;
let blobs: MemoryBlobs;
let orders: Order[];
let reports: RunnerReport[];
/** Reports as the inner runner. */
let report: OnReport;
let runner: OrderedRunner;
let agentsOfHome: Set<string>;

type Sent = Order | RunnerReport;
const names = (sent: Sent[]) => sent.map(({ type }) => type);
const until = <T extends Sent['type']>(sent: Sent[], type: T) =>
  vi.waitUntil(() => sent.find((one): one is Extract<Sent, { type: T }> => one.type === type), {
    interval: 1,
    timeout: 60_000,
  });
const ran = (agent: string, task: string, value: Uint8Array): void =>
  report({ type: 'taskRan', agent, epoch: 1, task, ok: true, value, state: undefined });
const failure = (reason: unknown, innocent: boolean, atRest: boolean) =>
  ({ type: 'agentFailed', agent: 'a', epoch: 1, reason, innocent, atRest }) as RunnerReport;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-code-'));
  [blobs, orders, reports] = [new MemoryBlobs(), [], []];
  agentsOfHome = new Set();
  const blobRunner = new BlobRunner({
    onReport: (one) => void reports.push(one),
    create(onReport) {
      report = onReport;
      return { send: (one) => void orders.push(one), stopAll: async () => {} };
    },
    blobs,
    files: new CodeFiles(directory, blobs),
    isOfHome: (agent) => agentsOfHome.has(agent),
    pauseMs: 0,
    monotonicMs: () => nowMs,
  });
  runner = ordering(blobRunner);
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
    await until(orders, 'recallTasks');
    expect(names(orders)).toEqual(['stopAgent', 'startAgent', 'renewAgent', 'recallTasks']);
    const { file = '', change } = await until(orders, 'startAgent');
    expect([readFileSync(file, 'utf8'), readFileSync(change?.newer?.file ?? '', 'utf8')]).toEqual(['old', 'new']);
  });

  it('is found in another shard than the one that its source names', async () => {
    const blob = await blobs.put(toBytes('code'));
    runner.start({ ...order, source: sourceIn(blob.replace('0:', '1:')) });
    await vi.waitUntil(() => reports.length > 0 || orders.length > 1, { interval: 1, timeout: 60_000 });
    expect([names(orders), reports]).toEqual([['stopAgent', 'startAgent'], []]);
  });

  it('starts nothing that was stopped or released meanwhile', async () => {
    const source = sourceIn(await blobs.put(toBytes('code')));
    runner.start({ ...order, source });
    runner.prepare({ ...order, source, migration: 3 });
    runner.stop('a', 1);
    runner.release('a', 3);
    runner.start({ ...order, source, agent: 'b' });
    await until(orders, 'startAgent');
    const begun = orders.filter(({ type }) => type === 'startAgent' || type === 'prepareAgent');
    expect(begun).toMatchObject([{ type: 'startAgent', agent: 'b' }]);
  });

  it('fails a start and a preparation when the blob is gone', async () => {
    runner.start({ ...order, source: sourceIn(missing) });
    runner.prepare({ ...order, source: sourceIn(missing), migration: 3 });
    const reason = expect.stringMatching(/its code cannot be read: .*no blob/);
    expect(await until(reports, 'agentFailed')).toEqual(failure(reason, false, true));
    expect(await until(reports, 'agentPrepared')).toEqual({ type: 'agentPrepared', agent: 'a', migration: 3, reason });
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
  /** The value that the node gets for a result. */
  const kept = async (result: Uint8Array, started = order): Promise<Uint8Array> => {
    runner.start(started);
    ran('a', 't1', result);
    return (await until(reports, 'taskRan')).value;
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
    ran('a', 't1', large);
    report({ type: 'stateChunk', agent: 'a', epoch: 1, bytes: toBytes('1') });
    ran('a', 't2', toBytes('1'));
    report(failure('crash', false, true));
    ran('b', 't3', toBytes('1'));
    await until(reports, 'agentFailed');
    expect(reports.map((one) => `${one.type} ${'agent' in one && one.agent}`)).toEqual([
      'taskRan b',
      'taskRan a',
      'stateChunk a',
      'taskRan a',
      'agentFailed a',
    ]);
  });

  it('is not reported after its instance was replaced', async () => {
    runner.start(order);
    ran('a', 'old', large);
    runner.stop('a', 1);
    expect(blobOfResult(await kept(large))).toBeDefined();
    expect(reports).toMatchObject([{ task: 't1' }]);
  });

  it.each([
    [
      'the store is full',
      blobErrors.blobsFull({ bytesMax: 1 }),
      order,
      /at most 65536 are kept while the store .* full/,
    ],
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
    ran('a', 't1', large);
    expect(blobOfResult((await until(reports, 'taskRan')).value)).toBeDefined();
  });

  it('is refused above 16 MiB', async () => {
    expect(whatIsTooLarge(await kept(new Uint8Array(2 ** 24 + 1)), 0)).toMatch(/at most 16777216 are kept/);
  });

  it('is stored again without a restart of its agent when the store has failed', async () => {
    vi.spyOn(blobs, 'put').mockRejectedValueOnce(silence).mockRejectedValueOnce(silence);
    runner.start(order);
    ran('a', 't1', large);
    await vi.waitUntil(() => reports.length > 0, { interval: 1, timeout: 60_000 });
    expect([names(orders), names(reports)]).toEqual([['startAgent'], ['taskRan']]);
  });

  it('costs its task an attempt when the store does not answer in time', async () => {
    blobs.put = failLate;
    runner.start(order);
    ran('a', 't1', large);
    ran('a', 't2', toBytes('1'));
    await until(reports, 'agentFailed');
    expect(reports).toEqual([failure(expect.stringMatching(/cannot be stored/), false, false)]);
    expect(names(orders)).toEqual(['startAgent', 'stopAgent']);
  });
});

describe('a reply with a large result', () => {
  const given = async (task: string, resultBlob: string, agent = 'a') => {
    runner.start({ ...order, agent });
    runner.run(agent, 1, task, toBytes(`{"reply":12345678901234567890,"ok":true,"resultBlob":"${resultBlob}"}`));
    runner.recall(agent, 1);
    await until(orders, 'recallTasks');
    expect(names(orders)).toEqual(['startAgent', 'runTask', 'recallTasks']);
    return fromBytes((await until(orders, 'runTask')).payload);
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
    expect([names(orders), reports]).toEqual([['startAgent', 'runTask'], []]);
  });

  it('is retried without blame when the store does not answer in time, after the steps before it', async () => {
    const stored = Promise.withResolvers<string>();
    blobs.put = () => stored.promise;
    const get = vi.spyOn(blobs, 'get').mockImplementation(failLate);
    runner.start(order);
    ran('a', 't1', large);
    runner.run('a', 1, '~m:a:7-1-0-0-r', toBytes(`{"ok":true,"resultBlob":"${missing}"}`));
    await vi.waitUntil(() => get.mock.calls.length === 2 || reports.length > 0, { interval: 1, timeout: 60_000 });
    stored.resolve(missing);
    expect(await until(reports, 'agentFailed')).toEqual(failure(expect.stringMatching(/be read/), true, true));
    expect(names(reports)).toEqual(['taskRan', 'agentFailed']);
  });

  it('is an error when the blob is gone', async () => {
    expect(JSON.parse(await given('~m:a:7-1-0-0-r', missing))).toMatchObject({ error: { code: 'resultDropped' } });
  });

  it('is an error for an inbox, which has no capacity for it', async () => {
    const payload = await given('~m:a:7-1-0-0-r', await blobs.put(large), 'conclave.inbox:c');
    expect(JSON.parse(payload)).toMatchObject({ ok: false, error: { code: 'resultDropped' } });
  });
});
