import { Type } from 'typebox';
import { text } from '../../http/json/fields.ts';
import type { Route } from '../../http/routes/route.ts';
import { noBytes } from '../../lib/text.ts';
import { type BlobStore, blobLimits } from './protocol.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    blobs: BlobStore;
  }
}

export const blobRoutes: readonly Route[] = [
  {
    method: 'POST',
    url: '/api/v1/blobs',
    summary: 'Stores the body as a blob, for a deployment to refer to',
    description:
      'Takes up to 16 MiB of any content type, and answers when they are on a majority of three disks. A blob stays for ' +
      'an hour, and then as long as a type or a run refers to it. The request may be repeated.',
    status: 201,
    answer: Type.Object({ blob: text('ends with the SHA-256 of the bytes') }),
    errors: ['bodyTooLarge', 'commandInvalid', 'diskFull'],
    takesBytes: true,
    bodyBytesMax: blobLimits.blobBytesMax,
    handle: async (api, request) => ({ blob: await api.host.blobs.put((request.body ?? noBytes) as Uint8Array) }),
  },
];
