import { shardOf } from '../../core/model/flows/blob-shards.ts';
import type { Ask } from '../../flows/blobs/ask.ts';
import { allReferences } from '../../flows/blobs/references.ts';
import { Shard } from '../../flows/blobs/shard.ts';
import type { NodeAgent } from '../../flows/model/node-agent.ts';
import { unique } from './blobs.ts';

/** Throws for an agent whose source only imitates that of the shards. */
export function createShard(agent: string, ask: Ask): NodeAgent {
  if (shardOf(agent) === undefined) throw new TypeError('only the nodes themselves create shards of blobs');
  return new Shard(agent, {
    monotonicMs: () => performance.now(),
    later(afterMs, run) {
      const timer = setTimeout(run, afterMs).unref();
      return () => clearTimeout(timer);
    },
    unique,
    ask,
    references: () => allReferences(ask),
  });
}
