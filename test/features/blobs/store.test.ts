import { createHash, randomBytes, randomUUID } from 'node:crypto';
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { whatIsTooLarge } from '../../../node/agents/model/state-change.ts';
import { createBlobs } from '../../../node/features/blobs/host/blob-store.ts';
import { type BlobStore, blobRefPattern } from '../../../node/features/blobs/protocol.ts';
import { hashesIn } from '../../../node/features/blobs/shard.ts';
import { ShardClient } from '../../../node/features/blobs/shard-client.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import type { Rows } from '../../../node/lib/rows/rows.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { withEarlierResult } from '../../../node/migrations/large-results.ts';
import { modules } from '../../../node/modules.ts';
import { ShardStage } from './shard-stage.ts';

const partBytes = 128 * 1024;
const first = 'conclave.blobs:0';
const timeout = refusal(errors.deadlineExceeded({ what: 'The request', ttlMs: 30_000 }));
let stage: ShardStage;
let directory: string;
let blobs: BlobStore;
let nodes = 0;

/** The store as a node with an empty cache uses it. */
const otherNode = () => createBlobs({ ask: stage.ask, directory: join(directory, `node-${nodes++}`) });
const isStored = async (blob: string, bytes: Buffer) => bytes.equals(await otherNode().get(blob));
const count = (type: string) => stage.asked.filter((operation) => operation.type === type).length;
const readsOf = (blob: string) =>
  stage.asked.filter(
    (operation) => operation.type === 'query' && operation.question.includes(`"read","hash":"${blob.slice(-64)}`),
  ).length;
const isEmpty = () => hashesIn(stage.rows.get(first) as Rows).toArray().length === 0;

beforeEach(async () => {
  stage = new ShardStage();
  directory = await mkdtemp(join(tmpdir(), 'conclave-blobs-'));
  blobs = createBlobs({ ask: stage.ask, directory: join(directory, 'cache'), cacheBytesMax: 4 * partBytes });
});
afterEach(() => rm(directory, { recursive: true }));

describe('the store of blobs', () => {
  it('returns blobs that were written at the same time, after a restart of their shard', async () => {
    const all = [0, 1, partBytes, partBytes + 1, 9 * partBytes + 5, 5 * partBytes].map((size) => randomBytes(size));
    const refs = await Promise.all(all.map((bytes) => blobs.put(bytes)));
    stage.restart(first);
    for (const [at, bytes] of all.entries()) expect(await isStored(refs[at] ?? '', bytes)).toBe(true);
    for (const ref of refs) expect(ref).toMatch(blobRefPattern);
    expect(stage.asked.map((operation) => modules.validate(operation)).filter(Boolean)).toEqual([]);
  });

  it('does not send a blob that is there already', async () => {
    const bytes = randomBytes(5 * partBytes);
    expect(await blobs.put(bytes)).toBe(await blobs.put(bytes));
    expect(count('task')).toBe(1);
  });

  it('finds a blob by its hash alone while another shard is silent', async () => {
    const bytes = randomBytes(10);
    stage.restart('conclave.blobs:1');
    const hash = (await blobs.put(bytes)).slice(-64);
    stage.restart(first);
    await expect(blobs.hold('0'.repeat(64))).rejects.toMatchObject({ code: 'blobUnknown' });
    stage.intercept = (operation) =>
      'agent' in operation && operation.agent === first ? new Promise(() => {}) : undefined;
    expect(await isStored(hash, bytes)).toBe(true);
  });

  it('writes to another shard while one is silent', async () => {
    stage.restart(first);
    stage.restart('conclave.blobs:1');
    const silence = refusal(errors.agentNotReady({ agent: first }));
    stage.intercept = (operation) => ('agent' in operation && operation.agent === first ? silence : undefined);
    expect(await blobs.put(randomBytes(10))).toMatch(/^1:/);
  });

  it('adds a shard when all others are silent, and does not wait for those again', async () => {
    const silent = [first, 'conclave.blobs:1'];
    for (const agent of silent) stage.restart(agent);
    const isSilent = (operation: Operation) => 'agent' in operation && silent.includes(String(operation.agent));
    stage.intercept = (operation) => (isSilent(operation) ? timeout : undefined);
    expect(await blobs.put(randomBytes(10))).toMatch(/^2:/);
    stage.asked.length = 0;
    expect(await blobs.put(randomBytes(10))).toMatch(/^2:/);
    expect(stage.asked.filter(isSilent)).toEqual([]);
  });

  it('asks a shard that was silent again after a minute', async () => {
    let nowMs = 0;
    const client = new ShardClient({ ask: stage.ask, unique: randomUUID, monotonicMs: () => nowMs });
    const write = () => client.write(randomBytes(32).toString('hex'), randomBytes(10));
    stage.restart(first);
    stage.intercept = (operation) => ('agent' in operation && operation.agent === first ? timeout : undefined);
    expect(await write()).toBe(1);
    stage.intercept = () => undefined;
    expect(await write()).toBe(1);
    nowMs += 60_000;
    expect(await write()).toBe(0);
  });

  it('tries only one silent shard and a new one when no shard answers', async () => {
    for (const agent of [first, 'conclave.blobs:1', 'conclave.blobs:2']) stage.restart(agent);
    stage.intercept = ({ type }) => (type === 'task' || type === 'query' ? timeout : undefined);
    await expect(blobs.put(randomBytes(10))).rejects.toMatchObject({ code: 'deadlineExceeded' });
    expect(count('task')).toBe(2);
  });

  it('refuses a blob above 16 MiB, and references that name none', async () => {
    await expect(blobs.put(new Uint8Array(16 * 1024 * 1024 + 1))).rejects.toMatchObject({ code: 'bodyTooLarge' });
    for (const blob of ['../x', `3:${'0'.repeat(64)}`, `16:${'0'.repeat(64)}`]) {
      await expect(blobs.get(blob)).rejects.toMatchObject({ code: 'blobUnknown' });
      await expect(blobs.hold(blob)).rejects.toMatchObject({ code: 'blobUnknown' });
    }
  });

  it('refuses bytes with another hash', async () => {
    const blob = await blobs.put(toBytes('right'));
    stage.rows
      .get(first)
      ?.get(`r${blob.slice(-64)}`)
      ?.set(toBytes('wrong'), 32);
    stage.restart(first);
    await expect(otherNode().get(blob)).rejects.toThrow(/is damaged/);
  });

  it('takes no task, topic or upgrade from users', () => {
    expect(stage.restart(first).run('mine', toBytes('{}'))).toMatchObject({ refusal: /only from the nodes/ });
    expect(modules.validate({ type: 'setTopics', agent: first, topics: ['a'] })).toMatch(/the nodes manage them/);
    expect(modules.validate({ type: 'upgrade', agentType: 'conclave.blobs', source: '' })).toMatch(
      /the nodes manage them/,
    );
  });
});

describe('the cache of blobs', () => {
  it('fetches once for concurrent and later readers, also after a restart of the node', async () => {
    const blob = await otherNode().put(toBytes('code'));
    await Promise.all([blobs.get(blob), blobs.get(blob)]);
    await createBlobs({ ask: stage.ask, directory: join(directory, 'cache') }).get(blob);
    expect(readsOf(blob)).toBe(1);
  });

  it('replaces a damaged file', async () => {
    const blob = await blobs.put(toBytes('right'));
    await writeFile(join(directory, 'cache', blob.slice(-64)), 'wrong');
    expect(Buffer.from(await blobs.get(blob)).toString()).toBe('right');
    await blobs.get(blob);
    expect(readsOf(blob)).toBe(1);
  });

  it('removes the blob that was used least recently', async () => {
    const kept = await blobs.put(randomBytes(2 * partBytes));
    await blobs.put(randomBytes(2 * partBytes));
    await blobs.get(kept);
    const last = await blobs.put(randomBytes(2 * partBytes));
    expect((await readdir(join(directory, 'cache'))).sort()).toEqual([kept.slice(-64), last.slice(-64)].sort());
  });
});

describe('the collection of blobs', () => {
  it('removes a blob after an hour and two sweeps, and keeps its neighbours that are used', async () => {
    const all = [randomBytes(10), randomBytes(2 * partBytes), randomBytes(20)];
    const [before = '', unused = '', after = ''] = await Promise.all(all.map((bytes) => blobs.put(bytes)));
    stage.references = async () => [before, after];
    await stage.sweep(6);
    expect(await isStored(unused, all[1] as Buffer)).toBe(true);
    await stage.sweep();
    stage.restart(first);
    await expect(otherNode().get(unused)).rejects.toMatchObject({ code: 'blobUnknown' });
    expect(await isStored(before, all[0] as Buffer)).toBe(true);
    expect(await isStored(after, all[2] as Buffer)).toBe(true);
  });

  it('keeps a blob whose reference every second sweep misses', async () => {
    const blob = await blobs.put(randomBytes(10));
    let sweeps = 0;
    stage.references = async () => (sweeps++ % 2 === 0 ? [] : [blob]);
    await stage.sweep(12);
    expect(isEmpty()).toBe(false);
  });

  it('removes nothing while the references are not known', async () => {
    await blobs.put(randomBytes(10));
    stage.references = () => Promise.reject(new Error('an agent is silent'));
    await stage.sweep(12);
    expect(isEmpty()).toBe(false);
  });

  it.each(['references', 'removal'])('gives another hour to a blob that is put before the %s', async (moment) => {
    const bytes = randomBytes(10);
    await blobs.put(bytes);
    await stage.sweep(6);
    const putAgain = async () => {
      stage.references = async () => [];
      stage.intercept = () => undefined;
      await blobs.put(bytes);
    };
    if (moment === 'references') stage.references = () => putAgain().then(() => []);
    else stage.intercept = () => putAgain().then(() => undefined);
    await stage.sweep(7);
    expect(isEmpty()).toBe(false);
    await stage.sweep();
    expect(isEmpty()).toBe(true);
  });

  it('gives another hour to a blob that a deployment holds', async () => {
    const blob = await blobs.put(randomBytes(10));
    await stage.sweep(6);
    await blobs.hold(blob);
    await stage.sweep(6);
    expect(isEmpty()).toBe(false);
  });
});

describe('a shard that eefb72b7 has stored', () => {
  const hashOf = (bytes: Buffer): string => createHash('sha256').update(bytes).digest('hex');

  /** The records of these parts of a blob. */
  const stored = (bytes: Buffer, indexes: number[]): Buffer[] =>
    indexes.map((index) => {
      const header = Buffer.alloc(40, hashOf(bytes), 'hex');
      header.writeUInt32BE(bytes.length, 32);
      header.writeUInt32BE(index, 36);
      return Buffer.concat([header, bytes.subarray(index * partBytes, (index + 1) * partBytes)]);
    });

  it('has its blobs before, during and after their conversion to rows, across restarts', async () => {
    const [empty, mixed, large, broken] = [0, 2 * partBytes + 1, 32 * partBytes, partBytes + 1].map((size) =>
      randomBytes(size),
    ) as Buffer[] as [Buffer, Buffer, Buffer, Buffer];
    const all = Array.from({ length: 32 }, (_, index) => index);
    const records = [stored(empty, [0]), stored(mixed, [0, 2, 1]), stored(large, all), stored(broken, [0])];
    stage.states.set(first, Buffer.concat(records.flat()));
    const lengths: unknown[] = [];
    for (let steps = 0; steps < 3; steps++) {
      stage.restart(first);
      lengths.push(stage.states.get(first)?.length);
      for (const bytes of [empty, mixed, large]) expect(await isStored(`0:${hashOf(bytes)}`, bytes)).toBe(true);
      await expect(blobs.hold(`0:${hashOf(broken)}`)).rejects.toMatchObject({ code: 'blobUnknown' });
      await stage.runTimers();
    }
    expect(lengths.slice(1)).toEqual([Buffer.concat(records.slice(0, 2).flat()).length, 0]);
  });

  it('does not start from a state that ends within a part', () => {
    stage.states.set(first, Buffer.concat(stored(randomBytes(10), [0])).subarray(0, -1));
    expect(() => stage.restart(first)).toThrow(/not that of a shard/);
  });

  it('gives a stored result its bytes, until the blob is gone', async () => {
    const bytes = Buffer.from('"large"');
    const resolved = (blob: string) =>
      new Promise((resolve) => {
        const result = { agent: 'a', task: 't', value: toBytes(`#blob ${blob}`) };
        withEarlierResult({ ok: true, result }, (read, answer) => void stage.ask(read).then(answer), resolve);
      });
    expect(await resolved(await blobs.put(bytes))).toMatchObject({ result: { value: new Uint8Array(bytes) } });
    expect(await resolved(`0:${'0'.repeat(64)}`)).toMatchObject({ error: { code: 'resultDropped' } });
    expect(whatIsTooLarge(toBytes(`#blob ${await blobs.put(bytes)}`), 0)).toMatch(/not JSON/);
  });
});
