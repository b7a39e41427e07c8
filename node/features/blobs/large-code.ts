import { sourceIn } from '../../agents/model/blob-references.ts';
import { limits } from '../../kernel/model/settings.ts';
import { blobLimits } from './protocol.ts';

/** For the command line, which uploads the code that is too large for the log. */
export const codeLimits = { inLogBytesMax: limits.sourceBytesMax, bytesMax: blobLimits.blobBytesMax } as const;

/** The source names no shard, so a client can compare or plan with it before anything is uploaded. */
export const sourceForHash = (sha256: string): string => sourceIn(sha256);
