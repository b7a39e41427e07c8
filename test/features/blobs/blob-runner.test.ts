import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { sourceIn } from '../../../node/agents/model/blob-references.ts';
import { BlobRunner, CodeFiles } from '../../../node/features/blobs/host/blob-runner.ts';
import { performWithBlobs } from '../../../node/features/blobs/host/deployments.ts';
import type { Order, RunnerReport, StartedInstance } from '../../../node/host/runner/ports.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { type OrderedRunner, ordering } from '../../host/runner-stage.ts';
import { MemoryBlobs } from './memory-blobs.ts';

const order: StartedInstance = { agent: 'a', agentType: 't', epoch: 1, source: '', state: undefined };
const large = toBytes(JSON.stringify('x'.repeat(70_000)));
const missing = `0:${'0'.repeat(64)}`;
const silence = errors.agentNotReady({ agent: 'conclave.blobs:0' });
let directory: string;
let blobs: MemoryBlobs;
let orders: Order[];
let reports: RunnerReport[];
let runner: OrderedRunner;

type Sent = Order | RunnerReport;
const names = (sent: Sent[]) => sent.map(({ type }) => type);
const until = <T extends Sent['type']>(sent: Sent[], type: T) =>
  vi.waitUntil(() => sent.find((one): one is Extract<Sent, { type: T }> => one.type === type), {
    interval: 1,
    timeout: 60_000,
  });
const failure = (reason: unknown, innocent: boolean, atRest: boolean) =>
  ({ type: 'agentFailed', agent: 'a', epoch: 1, reason, innocent, atRest }) as RunnerReport;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-code-'));
  [blobs, orders, reports] = [new MemoryBlobs(), [], []];
  const blobRunner = new BlobRunner({
    onReport: (one) => void reports.push(one),
    create: () => ({ send: (one) => void orders.push(one), stopAll: async () => {} }),
    blobs,
    files: new CodeFiles(directory, blobs),
  });
  runner = ordering(blobRunner);
});
afterEach(() => rm(directory, { recursive: true }));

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

describe('a reply in which eefb72b7 has named a large result', () => {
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

  it('is retried without blame when the store does not answer', async () => {
    blobs.get = () => Promise.reject(silence);
    runner.start(order);
    runner.run('a', 1, '~m:a:7-1-0-0-r', toBytes(`{"ok":true,"resultBlob":"${missing}"}`));
    expect(await until(reports, 'agentFailed')).toEqual(failure(expect.stringMatching(/be read/), true, true));
  });

  it('is an error when the blob is gone', async () => {
    expect(JSON.parse(await given('~m:a:7-1-0-0-r', missing))).toMatchObject({ error: { code: 'resultDropped' } });
  });
});
