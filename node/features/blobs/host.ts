import { join } from 'node:path';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import { performWithBlobs } from './host/blob-requests.ts';
import { BlobRunner } from './host/blob-runner.ts';
import { createBlobs } from './host/blobs.ts';
import { CodeFiles } from './host/code-files.ts';
import { largeCodeInUse } from './module.ts';

/** In a cluster up to this size any node may be the next host of any agent, so each fetches all large code. */
const prefetchingMembersMax = 16;

export const blobsHost = defineHost({
  start({ environment, host }) {
    const directory = join(environment.dataDirectory, 'blobs');
    const blobs = createBlobs({ ask: (operation) => host().ask(operation), directory });
    const files = new CodeFiles(join(directory, 'code'), blobs);
    const isOfHome = (agent: string): boolean => host().node?.isOfHome(agent) === true;
    return {
      services: { blobs },
      aroundRunner: (create, onReport) => new BlobRunner({ onReport, create, blobs, files, isOfHome }),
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
