import { createHash } from 'node:crypto';
import { FrameWriter } from './frames.ts';
import { type BackupRecord, digestPrefix, frameKinds } from './records.ts';

const partBytesMax = 1024 * 1024;

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

/** The payloads of the frames of a record. */
function* payloadsOf(record: BackupRecord): Generator<Uint8Array> {
  if (record.kind === 'header') yield json(record.header);
  else if (record.kind === 'keys') yield json(record.keys);
  else if (record.kind === 'trailer') yield json(record.missing);
  // JSON has no line break of its own.
  else if (record.kind === 'agent') yield Buffer.concat([json(record.agent), Buffer.from('\n'), record.results]);
  else
    for (let at = 0; at < record.bytes.length; at += partBytesMax) yield record.bytes.subarray(at, at + partBytesMax);
}

/**
 * The bytes of a plain backup file; `encrypted` makes an encrypted one of them. Records are pulled as the bytes are. If
 * `records` throws, the file ends with the reason in place of a trailer, and the error is thrown after that.
 */
export async function* writeBackup(
  records: AsyncIterable<BackupRecord> | Iterable<BackupRecord>,
): AsyncGenerator<Uint8Array> {
  const file = new FrameWriter();
  const digest = createHash('sha256');
  try {
    for await (const record of records) {
      if (file.count === 0) yield file.preamble(false);
      const kind = frameKinds[record.kind];
      for (const payload of payloadsOf(record)) {
        digest.update(digestPrefix(kind, payload.length)).update(payload);
        yield record.kind === 'trailer' ? file.frame(kind, digest.digest(), payload) : file.frame(kind, payload);
      }
    }
  } catch (error) {
    if (file.count > 0) yield file.frame(frameKinds.aborted, Buffer.from((error as Error).message));
    throw error;
  }
}
