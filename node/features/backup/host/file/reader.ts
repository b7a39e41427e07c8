import { createHash } from 'node:crypto';
import type { AgentStep, MissingAgent } from '../../cut/contents.ts';
import { BackupError } from './backup-error.ts';
import { ByteSource, type Bytes } from './byte-source.ts';
import { decrypted } from './encryption.ts';
import { type Frame, openFrames, tornAt } from './frames.ts';
import {
  type BackupHeader,
  type BackupKeys,
  type BackupRecord,
  digestBytes,
  digestPrefix,
  frameKinds,
} from './records.ts';

export interface ReadOptions {
  /** Needed for an encrypted file, and makes the reader refuse a plain one. */
  passphrase?: string | undefined;
  /** Called before the first record. */
  onOpened?: (file: { isEncrypted: boolean }) => void;
}

type Kind = BackupRecord['kind'];

/** The kinds that may come after each, unless parts of a state are due. */
const successors: Record<Kind | 'start', readonly Kind[]> = {
  start: ['header'],
  header: ['keys'],
  keys: ['cluster'],
  cluster: ['cluster', 'agent', 'trailer'],
  agent: ['agent', 'trailer'],
  state: ['agent', 'trailer'],
  trailer: [],
};

/**
 * The records of a backup file, plain or encrypted. Each has passed its own checksum. The trailer comes only after the
 * whole file is verified, so nothing may take effect before it. Throws `BackupError`.
 */
export async function* readBackup(bytes: Bytes, options: ReadOptions = {}): AsyncGenerator<BackupRecord> {
  await using source = new ByteSource(bytes);
  const { isEncrypted, frames } = await openFrames(source);
  // Otherwise a forger would only have to leave the encryption out.
  if (!isEncrypted && options.passphrase !== undefined)
    throw new BackupError('notEncrypted', 'a passphrase was given, and cannot show that it is authentic');
  options.onOpened?.({ isEncrypted });
  yield* recordsIn(isEncrypted ? innerFrames(frames, options, source) : frames, source);
}

async function* innerFrames(outer: AsyncIterable<Frame>, { passphrase }: ReadOptions, source: ByteSource) {
  if (passphrase === undefined) throw new BackupError('passphraseNeeded', 'it needs its passphrase');
  try {
    yield* (await openFrames(new ByteSource(decrypted(outer, passphrase)))).frames;
  } catch (error) {
    // The position in the plain bytes would mean nothing to the owner of the file.
    throw error instanceof BackupError && error.problem === 'torn' ? tornAt(source) : error;
  }
}

async function* recordsIn(frames: AsyncGenerator<Frame>, source: ByteSource): AsyncGenerator<BackupRecord> {
  const digest = createHash('sha256');
  let last: Kind | 'start' = 'start';
  let stateBytesDue = 0;
  for await (const { kind, number, payload } of frames) {
    if (kind === frameKinds.aborted) throw new BackupError('aborted', `the node said "${payload}"`);
    const content = kind === frameKinds.trailer ? payload.subarray(digestBytes) : payload;
    digest.update(digestPrefix(kind, content.length)).update(content);
    const expected: readonly Kind[] = stateBytesDue > 0 ? ['state'] : successors[last];
    const name: Kind | undefined = expected.find((one) => frameKinds[one] === kind);
    const record = name && recordOf(name, content);
    if (record?.kind === 'agent') stateBytesDue = record.agent.stateBytes;
    if (record?.kind === 'state') stateBytesDue -= record.bytes.length;
    if (name === undefined || record === undefined || stateBytesDue < 0)
      throw new BackupError('altered', `record ${number} is not the ${expected.join(' or ')} that belongs there`);
    if (name === 'trailer') {
      if (!digest.digest().equals(payload.subarray(0, digestBytes)))
        throw new BackupError('altered', 'its records do not match the checksum of the whole');
      await checkEnd(frames);
      return yield record;
    }
    last = name;
    yield record;
  }
  throw tornAt(source);
}

async function checkEnd(frames: AsyncGenerator<Frame>): Promise<void> {
  const isEnd = await frames.next().then(
    ({ done }) => done,
    (error) => (error instanceof BackupError ? false : Promise.reject(error)),
  );
  if (!isEnd) throw new BackupError('altered', 'bytes follow its trailer');
}

/** The JSON in the bytes, if it has these fields of these types. */
function parsed<T>(bytes: Buffer, fields: Record<string, 'string' | 'number' | 'object'>): T | undefined {
  try {
    const value = JSON.parse(bytes.toString());
    return Object.entries(fields).every(([name, type]) => typeof value[name] === type) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Undefined if the payload is malformed. */
function recordOf(kind: Kind, payload: Buffer): BackupRecord | undefined {
  switch (kind) {
    case 'header': {
      const fields = { cluster: 'string', index: 'number', takenMs: 'number', contents: 'object' } as const;
      const header = parsed<BackupHeader>(payload, fields);
      return header && { kind, header };
    }
    case 'keys': {
      const keys = parsed<BackupKeys>(payload, { tokenPublicKeysPem: 'string' });
      return keys && { kind, keys };
    }
    case 'agent': {
      const end = payload.indexOf('\n');
      const fields = { name: 'string', epoch: 'number', sequence: 'number', stateBytes: 'number' } as const;
      const agent = parsed<AgentStep>(payload.subarray(0, Math.max(0, end)), fields);
      return agent && { kind, agent, results: payload.subarray(end + 1) };
    }
    case 'trailer': {
      const missing = parsed<MissingAgent[]>(payload, {});
      return Array.isArray(missing) ? { kind, missing } : undefined;
    }
    default:
      return { kind, bytes: payload };
  }
}
