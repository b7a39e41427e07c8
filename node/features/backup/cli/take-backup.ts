import { fchmodSync, fstatSync, fsyncSync, writeFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Client } from '../../../cli/client/client.ts';
import { protocolAt } from '../../../cli/client/greeting.ts';
import { CallRefused, ClusterUnreachable, CommandRefused, UsageError } from '../../../cli/output/command-error.ts';
import { onInterrupt } from '../../../cli/output/interrupt.ts';
import { bytesText, type Console } from '../../../cli/output/output.ts';
import { StatusLine } from '../../../cli/output/progress-view.ts';
import { printable } from '../../../cli/output/terminal-text.ts';
import { backsUpAllKeys } from '../../../migrations/cli/earlier-releases.ts';
import { encrypted } from '../host/file/encryption.ts';
import type { Bytes } from '../host/file/frames.ts';
import { BackupError } from '../host/file/frames.ts';
import type { BackupRecord } from '../host/file/records.ts';
import { readBackup, SummaryBuilder, writeBackup } from '../host/file/records.ts';
import { writeWhole } from '../host/file/store.ts';
import { backupWarnings, readPassphrase } from './backup-file.ts';

export interface TakeOptions {
  out?: string;
  passphraseFile?: string | undefined;
  partial?: boolean;
  json?: boolean | undefined;
}

/** Throws `UsageError` unless the file has a place to go. */
async function checkTarget(console: Console, { out, json }: TakeOptions): Promise<void> {
  const wrong = (what: string, next: string) => new UsageError(`${what}. Nothing was changed. ${next}.`);
  if (out === undefined && console.out.isTTY)
    throw wrong('A backup is not written to a terminal', 'Use "conclave backup > file" or "--out file"');
  if (out === undefined && json)
    throw wrong('Standard output cannot have both the backup and JSON', 'Add "--out file"');
  // The finished backup takes the place of whatever has that name.
  if (out !== undefined && (await stat(out).catch(() => undefined))?.isFile() === false)
    throw wrong(`${out} is no regular file`, 'Name a file, or use "conclave backup > target"');
}

/** Writes to standard output. A file behind it is closed to other users first, and is durable at the end. */
async function writeOut(out: Console['out'] & { fd?: number }, bytes: Bytes): Promise<void> {
  const { fd } = out;
  if (fd !== undefined && fstatSync(fd).isFile()) {
    if (fstatSync(fd).uid === process.getuid?.()) fchmodSync(fd, 0o600);
    // The stream would not notice a short write to a full disk.
    for await (const piece of bytes) writeFileSync(fd, piece);
    return fsyncSync(fd);
  }
  // Other commands ignore a closed pipe. Here the write reports it as a failure.
  out.removeAllListeners('error').on('error', () => undefined);
  for await (const piece of bytes)
    await new Promise((resolve, reject) => out.write(piece, (error) => (error ? reject(error) : resolve(undefined))));
}

function failureOf(error: unknown, out: string | undefined): Error {
  if (error instanceof CallRefused || error instanceof ClusterUnreachable) return error;
  const reason = error instanceof BackupError ? error.detail : (error as Error).message;
  const left = out === undefined ? 'What was written is no backup, and a restore refuses it' : `${out} is unchanged`;
  return new CommandRefused(`The backup failed: ${printable(reason)}. ${left}. Take it again.`);
}

/** Takes a backup. Its records are verified on their way, so the file gets a trailer only if it is complete. */
export async function takeBackup(client: Client, console: Console, options: TakeOptions): Promise<void> {
  const { out, partial = false, json } = options;
  await checkTarget(console, options);
  const passphrase = await readPassphrase(options);
  const hasAllKeys = backsUpAllKeys(await protocolAt([await client.address()]));
  const builder = new SummaryBuilder();
  const { sums } = builder;
  const status = new StatusLine(console, true);
  const interrupted = new AbortController();
  async function* records(): AsyncGenerator<BackupRecord> {
    let agents = 0;
    const body = hasAllKeys ? { partial } : { partial, unsafe_link_keys: passphrase !== undefined };
    for await (const record of readBackup(client.download('/backups', body, interrupted.signal))) {
      if (record.kind === 'header') agents = record.header.contents.agents;
      builder.add(record);
      status.show(() => `${sums.agents.length} of ${agents} agents, ${bytesText(sums.agentBytes)}`);
      yield record;
    }
  }
  const file = passphrase === undefined ? writeBackup(records()) : encrypted(writeBackup(records()), passphrase);
  const listening = onInterrupt(() => interrupted.abort());
  try {
    await (out === undefined ? writeOut(console.out, file) : writeWhole(out, file));
  } catch (error) {
    throw failureOf(interrupted.signal.aborted ? new Error('it was interrupted') : error, out);
  } finally {
    listening.dispose();
    status.clear();
  }
  const summary = builder.summary();
  const { cluster, index, takenMs, agents, clusterBytes, agentBytes, missing } = summary;
  const bytes = clusterBytes + agentBytes;
  const isEncrypted = passphrase !== undefined;
  const result = { cluster, index, taken_ms: takenMs, agents: agents.length, bytes, encrypted: isEncrypted, missing };
  if (json) console.out.write(`${JSON.stringify(result)}\n`);
  const keys = hasAllKeys ? "the cluster's keys" : "no keys of sites' links";
  const lines = [
    `Backed up cluster ${printable(cluster)} at log index ${index}: ${agents.length} agents, ${bytesText(bytes)}${isEncrypted ? ', encrypted' : ''}.`,
    ...(isEncrypted
      ? []
      : [`The file is not encrypted: it has all data in the clear, and ${keys}. "--passphrase-file" encrypts it.`]),
    ...backupWarnings(summary),
  ];
  console.err.write(`${lines.join('\n')}\n`);
}
