import type { NodeAgent, NodeAgentStep } from '../../agents/hosting/node-agent.ts';
import { noBytes, toBytes } from '../../lib/text.ts';
import { Collector, type CollectorPorts } from './collector.ts';
import { headerBytes, headerOf, recordBytes } from './parts.ts';
import {
  blobLimits,
  type Holding,
  type PutResult,
  putPrefix,
  removePrefix,
  type ShardLimits,
  type ShardQuery,
} from './protocol.ts';
import { isWhole, ShardState } from './shard-state.ts';

const refused = (refusal: string): NodeAgentStep => ({ result: null, change: undefined, refusal });

/** The code of an agent that keeps blobs. Each of its tasks may be repeated under another id. */
export class Shard implements NodeAgent {
  readonly #state: ShardState;
  readonly #collector: Collector;

  constructor(agent: string, ports: CollectorPorts, lowered: Partial<ShardLimits> = {}) {
    const limits = { ...blobLimits, ...lowered };
    this.#state = new ShardState(limits);
    this.#collector = new Collector(agent, ports, limits);
  }

  restore(bytes: Uint8Array): void {
    this.#state.restore(bytes);
  }

  start(): void {
    this.#state.endRestore();
    for (const hash of this.#state.blobs.keys()) this.#collector.touch(hash);
    this.#collector.start();
  }

  run(task: string, payload: Uint8Array): NodeAgentStep {
    if (task.startsWith(putPrefix)) return this.#put(payload);
    if (!task.startsWith(removePrefix)) return refused('a shard of blobs takes tasks only from the nodes themselves');
    const hash = this.#collector.takeGarbage();
    return { result: null, change: hash === undefined ? undefined : this.#state.remove(hash) };
  }

  #put(record: Uint8Array): NodeAgentStep & { result: PutResult | null } {
    const header = headerOf(record);
    const isPart = header !== undefined && recordBytes(header) === record.byteLength;
    const { hash = '', size = 0 } = header ?? {};
    if (!isPart || size > blobLimits.blobBytesMax || size !== (this.#state.blobs.get(hash)?.size ?? size)) {
      return { ...refused('the payload is not a part of a blob'), result: null };
    }
    if (!this.#state.hasRoom(hash, size)) return { result: 'full', change: undefined };
    const change = this.#state.add(header, record);
    return { result: this.#hold(hash, size) === 'whole' ? 'whole' : 'partial', change };
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    const query = JSON.parse(question) as ShardQuery;
    answer(query.kind === 'read' ? this.#read(query) : toBytes(this.#hold(query.hash, query.size)));
  }

  #hold(hash: string, size: number): Holding {
    const blob = this.#state.blobs.get(hash);
    if (blob === undefined) return this.#state.hasRoom(hash, size) ? 'room' : 'full';
    this.#collector.touch(hash);
    return isWhole(blob) ? 'whole' : 'room';
  }

  #read({ hash, index, parts }: Extract<ShardQuery, { kind: 'read' }>): Uint8Array {
    const blob = this.#state.blobs.get(hash);
    if (blob === undefined || !isWhole(blob)) return noBytes;
    if (parts === 0 && blob.size > blobLimits.smallBytesMax)
      return blob.records.get(0)?.slice(0, headerBytes) ?? noBytes;
    return blob.records.get(index)?.slice() ?? noBytes;
  }

  stop(): void {
    this.#collector.stop();
  }
}
