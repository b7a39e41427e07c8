import type { NodeAgent, NodeAgentStep } from '../../agents/hosting/node-agent.ts';
import type { CodeRows } from '../../agents/model/code-rows.ts';
import { limits } from '../../kernel/model/settings.ts';
import { prefixed, type Rows } from '../../lib/rows/rows.ts';
import { joined, noBytes, toBytes } from '../../lib/text.ts';
import { EarlierShard } from '../../migrations/shards.ts';
import { Collector, type CollectorPorts } from './collector.ts';
import {
  blobLimits,
  convertPrefix,
  hashBytes,
  putPrefix,
  recordOf,
  removePrefix,
  type ShardLimits,
  type ShardQuery,
} from './protocol.ts';

/** A blob has two rows, so that the hashes can be listed without reading the bytes. */
const keys = { hash: 'h', record: 'r' };

/** The hashes of the blobs in a shard's own rows. */
export const hashesIn = (rows: Rows): IteratorObject<string, void> =>
  rows.scan(prefixed(keys.hash)).map(({ key }) => key.slice(1));

const refused = (refusal: string): NodeAgentStep => ({ result: null, refusal });

/** The code of an agent that keeps blobs as rows. Each of its tasks may be repeated under another id. */
export class Shard implements NodeAgent {
  readonly #agent: string;
  readonly #rows: CodeRows;
  readonly #ports: CollectorPorts;
  readonly #collector: Collector;
  readonly #earlier = new EarlierShard();
  #isStopped = false;

  constructor(agent: string, rows: CodeRows, ports: CollectorPorts, lowered: Partial<ShardLimits> = {}) {
    this.#agent = agent;
    this.#rows = rows;
    this.#ports = ports;
    this.#collector = new Collector(agent, ports, { ...blobLimits, ...lowered });
  }

  restore(bytes: Uint8Array): void {
    this.#earlier.restore(bytes);
  }

  start(): void {
    this.#earlier.endRestore();
    for (const hash of hashesIn(this.#rows)) this.#collector.touch(hash);
    this.#collector.start();
    this.#convertLater(0);
  }

  #convertLater(afterMs: number): void {
    if (this.#earlier.isEmpty || this.#isStopped) return;
    this.#ports.later(afterMs, () => {
      const task = `${convertPrefix}${this.#ports.unique()}`;
      void this.#ports
        .ask({ type: 'task', agent: this.#agent, task, payload: toBytes('null'), ttlMs: 30_000 })
        .then(({ ok }) => this.#convertLater(ok ? 0 : 1_000));
    });
  }

  run(task: string, payload: Uint8Array): NodeAgentStep {
    let change: NodeAgentStep['change'];
    if (task.startsWith(putPrefix)) {
      const size = payload.length - hashBytes;
      if (size < 0 || size > limits.blobBytesMax) return refused('the payload is no blob');
      this.#put(payload.subarray(0, hashBytes).toHex(), payload);
    } else if (task.startsWith(removePrefix)) {
      const hash = this.#collector.takeGarbage();
      if (hash !== undefined) for (const key of Object.values(keys)) this.#rows.delete(key + hash);
    } else if (task.startsWith(convertPrefix)) {
      change = this.#earlier.take((hash, bytes) => this.#put(hash, recordOf(hash, bytes)));
    } else return refused('a shard of blobs takes tasks only from the nodes themselves');
    return { result: null, change, rows: this.#rows.take() };
  }

  #put(hash: string, record: Uint8Array): void {
    this.#collector.touch(hash);
    if (this.#hasRow(hash)) return;
    this.#rows.put(keys.hash + hash, noBytes);
    // A copy: the payload may be a view of a larger frame.
    this.#rows.put(keys.record + hash, joined([record]));
  }

  #hasRow(hash: string): boolean {
    return this.#rows.get(keys.hash + hash) !== undefined;
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    const { kind, hash } = JSON.parse(question) as ShardQuery;
    const earlier = this.#earlier.get(hash);
    if (kind === 'read')
      return answer(earlier ? recordOf(hash, earlier) : (this.#rows.get(keys.record + hash) ?? noBytes));
    const hasRow = this.#hasRow(hash);
    if (hasRow) this.#collector.touch(hash);
    answer(hasRow || earlier ? toBytes('true') : noBytes);
  }

  stop(): void {
    this.#isStopped = true;
    this.#collector.stop();
  }
}
