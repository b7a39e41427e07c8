import type { NodeAgent } from '../../../agents/hosting/node-agent.ts';
import type { Ask } from '../ask.ts';
import { shardOf } from '../protocol.ts';
import { allReferences } from '../references.ts';
import { Shard } from '../shard.ts';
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
