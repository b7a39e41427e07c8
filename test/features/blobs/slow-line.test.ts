import { randomBytes, randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, describe, expect, it } from 'vitest';
import type { BlobPlace } from '../../../node/features/blobs/protocol.ts';
import { partBytes } from '../../../node/features/blobs/protocol.ts';
import { ShardClient } from '../../../node/features/blobs/shard-client.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import { ShardStage } from './shard-stage.ts';

/** One line between a client and all shards, which carries one message after the other. Time moves by hand. */
class Line {
  nowMs = 0;
  bytesPerMs = 300;
  roundTripMs = 2;
  silent: string | undefined;
  /** Changes a request on its way. */
  rewrite = (operation: Operation): Operation => operation;
  bytes = 0;
  /** The most parts that were on the line together. */
  partsMax = 0;
  #freeMs = 0;
  readonly #due: { atMs: number; bytes: number; arrive(): void }[] = [];

  readonly ask = async (operation: Operation): Promise<Outcome> => {
    if (operation.type !== 'task' && operation.type !== 'query') return stage.ask(operation);
    if (operation.agent === this.silent) {
      const { ttlMs = 0 } = operation;
      await this.#until(this.nowMs + ttlMs, 0);
      return refusal(errors.deadlineExceeded({ what: 'The request', ttlMs }));
    }
    const outcome = await stage.ask(this.rewrite(operation));
    const carried = operation.type === 'task' ? operation.payload : outcome.ok && outcome.result;
    const bytes = (carried as Uint8Array).byteLength ?? 0;
    this.bytes += bytes;
    this.#freeMs = Math.max(this.#freeMs, this.nowMs) + bytes / this.bytesPerMs;
    await this.#until(this.#freeMs + this.roundTripMs, bytes);
    return outcome;
  };

  #until(atMs: number, bytes: number): Promise<void> {
    return new Promise((arrive) => {
      this.#due.push({ atMs, bytes, arrive });
      const sum = this.#due.reduce((sum, due) => sum + due.bytes, 0);
      this.partsMax = Math.max(this.partsMax, Math.floor(sum / partBytes));
    });
  }

  /** Moves time until the work has ended. */
  async run<T>(work: Promise<T>): Promise<T> {
    let hasEnded = false;
    void Promise.allSettled([work]).then(() => (hasEnded = true));
    for (await nextTurn(); !hasEnded; await nextTurn()) {
      const next = this.#due.sort((a, b) => a.atMs - b.atMs).shift();
      if (next === undefined) throw new Error('the work waits for nothing');
      this.nowMs = next.atMs;
      next.arrive();
    }
    return work;
  }
}

let stage: ShardStage;
let line: Line;
let client: ShardClient;

const newHash = () => randomBytes(32).toString('hex');
const times = <T>(length: number, make: () => T): T[] => Array.from({ length }, make);

async function stored(size: number): Promise<BlobPlace & { bytes: Buffer }> {
  const [hash, bytes] = [newHash(), randomBytes(size)];
  const shard = await new ShardClient({ ask: stage.ask, unique: randomUUID, monotonicMs: () => 0 }).write(hash, bytes);
  return { shard, hash, bytes };
}

async function read({ shard, hash, bytes }: BlobPlace & { bytes: Buffer }): Promise<void> {
  expect(bytes.equals((await client.read({ shard, hash })) ?? Buffer.of())).toBe(true);
}

beforeEach(() => {
  stage = new ShardStage();
  line = new Line();
  client = new ShardClient({ ask: line.ask, unique: randomUUID, monotonicMs: () => line.nowMs });
});

describe('blobs on a slow link', () => {
  it('reads one part at a time, of all blobs together', async () => {
    const blobs = await Promise.all(times(3, () => stored(5 * partBytes + 7)));
    await line.run(Promise.all(blobs.map(read)));
    expect(line.partsMax).toBe(1);
  });

  it('does not take the quick answer for a small blob for a fast connection', async () => {
    const [small, large] = [await stored(10), await stored(6 * partBytes)];
    await line.run(read(small).then(() => read(large)));
    expect(line.partsMax).toBe(1);
  });

  // A part takes 437 ms.
  it.each([430, 500])('does not take a ping that has waited %d ms in a queue for a long distance', async (waitMs) => {
    const blob = await stored(6 * partBytes);
    line.roundTripMs = waitMs;
    const reading = read(blob);
    await nextTurn();
    line.roundTripMs = 2;
    await line.run(reading);
    expect(line.partsMax).toBe(1);
  });

  it('does not trust a ping that was sent with a small blob', async () => {
    const [small, large] = [await stored(10), await stored(6 * partBytes)];
    line.roundTripMs = 430;
    await line.run(read(small));
    line.roundTripMs = 2;
    await line.run(read(large));
    expect(line.partsMax).toBe(1);
  });

  it('keeps the window small for blobs of less than a part', async () => {
    const blobs = await Promise.all(times(60, () => stored(50_000)));
    await line.run(Promise.all(blobs.map(read)));
    expect(line.partsMax).toBeLessThanOrEqual(1);
  });

  it('does not take the parts of other readers for a long distance', async () => {
    const blob = await stored(50_000);
    line.bytesPerMs = 1_250;
    const readOn = async (reader: ShardClient): Promise<void> => {
      while (line.nowMs < 12_000) await reader.read(blob);
    };
    const nodes = times(8, () => new ShardClient({ ask: line.ask, unique: randomUUID, monotonicMs: () => line.nowMs }));
    await line.run(Promise.all(nodes.flatMap((reader) => times(10, () => readOn(reader)))));
    expect(line.partsMax).toBeLessThanOrEqual(nodes.length);
  });

  it('measures the connection again after a pause', async () => {
    const blob = await stored(6 * partBytes);
    line.bytesPerMs = 1e6;
    await line.run(read(blob));
    Object.assign(line, { nowMs: line.nowMs + 60_000, bytesPerMs: 300, partsMax: 0 });
    await line.run(read(blob));
    expect(line.partsMax).toBe(1);
  });

  it('writes a few parts at a time, for longer than the time limit of a request', async () => {
    line.bytesPerMs = 60;
    await line.run(Promise.all(times(20, () => client.write(newHash(), randomBytes(partBytes)))));
    expect(line.nowMs).toBeGreaterThan(40_000);
    expect(line.partsMax).toBe(3);
  });

  it('lets small blobs pass the parts that wait', async () => {
    const [small, large] = [await stored(1_000), await stored(4 * partBytes)];
    for (let count = 0; count < 10; count++) {
      void read(large);
      void client.write(newHash(), randomBytes(partBytes));
    }
    await nextTurn();
    await line.run(Promise.all([read(small), client.write(newHash(), randomBytes(1_000))]));
    expect(line.nowMs).toBeLessThan((5 * partBytes) / line.bytesPerMs);
  });

  it('lets blobs take turns', async () => {
    const [short, long] = [await stored(2 * partBytes), await stored(20 * partBytes)];
    void read(long);
    await line.run(read(short));
    expect(line.bytes / partBytes).toBeLessThan(8);
  });
});

describe('blobs on a fast connection', () => {
  it.each([2, 100, 600, 1_500])('reads 30 parts in three round trips of %d ms', async (roundTripMs) => {
    const blob = await stored(30 * partBytes);
    Object.assign(line, { bytesPerMs: 1e6, roundTripMs });
    await line.run(read(blob));
    expect(line.nowMs).toBeLessThan(3 * roundTripMs + 5);
  });

  it.each([160, 300])(
    'opens the window for blobs of less than a part, at round trips of %d ms',
    async (roundTripMs) => {
      const blobs = await Promise.all(times(200, () => stored(50_000)));
      Object.assign(line, { bytesPerMs: 1e6, roundTripMs });
      await line.run(Promise.all(blobs.map(read)));
      expect(line.nowMs).toBeLessThan(3_000);
    },
  );

  it('writes three parts of each blob at a time', async () => {
    line.bytesPerMs = 1e6;
    await line.run(Promise.all(times(3, () => client.write(newHash(), randomBytes(8 * partBytes)))));
    expect(line.partsMax).toBe(9);
  });
});

describe('a silent shard', () => {
  it('holds up no blob of another shard', async () => {
    stage.room = { shardBytesMax: 10 * partBytes, blobsOfShardMax: 1 };
    const [lost, other] = [await stored(2 * partBytes), await stored(2 * partBytes)];
    line.silent = 'conclave.blobs:0';
    for (let count = 0; count < 5; count++) read(lost).catch(() => {});
    await line.run(read(other));
    expect(line.nowMs).toBeLessThan(2_000);
  });

  it('keeps the blobs that wait for capacity for one time limit together, and then releases them', async () => {
    const blob = await stored(2 * partBytes);
    line.silent = 'conclave.blobs:0';
    const shards = times(10, () => client.write(newHash(), randomBytes(partBytes)));
    await expect(line.run(read(blob))).rejects.toMatchObject({ code: 'deadlineExceeded' });
    expect(await line.run(Promise.all(shards))).toEqual(times(10, () => 1));
    expect(line.nowMs).toBeLessThan(40_000);
    line.silent = undefined;
    await line.run(read(blob));
  });
});
