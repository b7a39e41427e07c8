import { createHash } from 'node:crypto';
import { codeLimits, sourceForHash } from '../../features/blobs/protocol.ts';
import type { Client } from '../client/client.ts';
import { UsageError } from '../output/command-error.ts';

export interface PackedCode {
  /** Source text of the module; undefined when the argument only names a type. */
  source: string | undefined;
  /** Code that is too large for the log. The source refers to it, and it has to be uploaded first. */
  largeCode?: Buffer;
}

const uploadWorkMs = 60_000;

/** Throws `UsageError` for code above the limit. */
export function packedCode(type: string, code: string): PackedCode {
  const largeCode = Buffer.from(code);
  if (largeCode.byteLength <= codeLimits.inLogBytesMax) return { source: code };
  if (largeCode.byteLength > codeLimits.bytesMax) {
    throw new UsageError(`The code of ${type} is larger than ${codeLimits.bytesMax} bytes. Nothing was changed.`);
  }
  return { source: sourceForHash(createHash('sha256').update(largeCode).digest('hex')), largeCode };
}

export async function uploadLargeCode(client: Pick<Client, 'api'>, { largeCode }: PackedCode): Promise<void> {
  if (largeCode !== undefined) await client.api('POST', '/blobs', largeCode, uploadWorkMs);
}
