import { join } from 'node:path';
import type { NodeAgent } from '../../agents/hosting/node-agent.ts';
import type { CodeRows } from '../../agents/model/code-rows.ts';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import { allReferences } from './collector.ts';
import { BlobRunner, CodeFiles } from './host/blob-runner.ts';
import { createBlobs, unique } from './host/blob-store.ts';
import { performWithBlobs } from './host/deployments.ts';
import { largeCodeInUse } from './module.ts';
import { shardOf } from './protocol.ts';
import { Shard } from './shard.ts';
import type { Ask } from './shard-client.ts';

/** In a cluster up to this size any node may be the next host of any agent, so each fetches all large code. */
const prefetchingMembersMax = 16;

export const blobsHost = defineHost({
  start({ environment, host }) {
    const directory = join(environment.dataDirectory, 'blobs');
    const ask: Ask = (operation) => host().ask(operation);
    const blobs = createBlobs({ ask, directory });
    const files = new CodeFiles(join(directory, 'code'), blobs);
    return {
      services: { blobs },
      nodeCode: { blobs: ({ agent, rows }) => createShard(agent, rows, ask) },
      aroundRunner: (create, onReport) => new BlobRunner({ onReport, create, blobs, files }),
      aroundAsk:
        (next) =>
        (operation, ...more) =>
          performWithBlobs(blobs, operation, (checked) => next(checked, ...more)),
      everySecond() {
        const { node } = host();
        const inUse = node === undefined ? [] : largeCodeInUse(node.state);
        if (inUse.length > 0 && node?.readiness().ready && node.profiles().length <= prefetchingMembersMax)
          files.prefetch(inUse);
      },
    } satisfies HostPart;
  },
});

/** Throws for an agent whose source only imitates that of the shards. */
export function createShard(agent: string, rows: CodeRows | undefined, ask: Ask): NodeAgent {
  if (shardOf(agent) === undefined || rows === undefined)
    throw new TypeError('only the nodes themselves create shards of blobs');
  return new Shard(agent, rows, {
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
