import { createHash } from 'node:crypto';
import { rangeOfPiece } from '../../../../lib/rows/piece.ts';
import { allKeys, type RowKey } from '../../../../lib/rows/rows.ts';
import type { AgentStep, BackupContents, MissingAgent } from '../../cut/cut.ts';
import { decrypted } from './encryption.ts';
import {
  BackupError,
  ByteSource,
  type Bytes,
  backupFormat,
  type Frame,
  FrameWriter,
  type OpenedFrames,
  openFrames,
  tornAt,
} from './frames.ts';

export interface BackupHeader {
  /** Id of the cluster. */
  cluster: string;
  /** Log index of the replicated state. No epoch in the file is higher. */
  index: number;
  /** The log version that a node needs for that state. */
  logVersion: number;
  /** When the backup began, ms since 1970: it has every task that was acknowledged before. */
  takenMs: number;
  /** The release that wrote the file. */
  release: string;
  contents: BackupContents;
}

/** The public keys that verify the cluster's tokens. Files of earlier releases also have a `networkKey`, which nothing reads. */
export interface BackupKeys {
  tokenPublicKeysPem: string;
}

/** The records of a backup in their order. An agent that has never run has no record of its own. */
export type BackupRecord =
  /** `format`: that of the file, if it is an earlier one. */
  | { kind: 'header'; header: BackupHeader; format?: number }
  | { kind: 'keys'; keys: BackupKeys }
  /** One or more: together they are the replicated state, as a snapshot of the log encodes it. */
  | { kind: 'cluster'; bytes: Uint8Array }
  | { kind: 'agent'; agent: AgentStep }
  /** The next piece of the last agent's rows. The pieces cover all keys. */
  | { kind: 'rows'; piece: Uint8Array }
  /**
   * Format 1 has these two in place of `agent` and `rows`; the parts of the state add up to `stateBytes`. They pass
   * unchanged, so that the backup of a cluster before its upgrade suits that cluster's release.
   */
  | { kind: 'checkpoint'; agent: AgentStep; results: Uint8Array }
  | { kind: 'state'; bytes: Uint8Array }
  /** A backup is partial if agents are missing. */
  | { kind: 'trailer'; missing: MissingAgent[] };

/** The kinds of frames. `aborted` stands in place of the trailer, with the reason as text. */
const frameKinds = {
  header: 1,
  keys: 2,
  cluster: 3,
  checkpoint: 4,
  state: 5,
  trailer: 6,
  aborted: 7,
  agent: 8,
  rows: 9,
} as const;

/** The trailer begins with the SHA-256 of the kinds, lengths and payloads of all frames, its own rest included. */
const digestBytes = 32;

/** What the digest takes in before a payload. */
const digestPrefix = (kind: number, length: number): string => `${kind} ${length}\n`;

const partBytesMax = 1024 * 1024;

const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));

/** The payloads of the frames of a record. */
function* payloadsOf(record: BackupRecord): Generator<Uint8Array> {
  if (record.kind === 'header') yield json(record.header);
  else if (record.kind === 'keys') yield json(record.keys);
  else if (record.kind === 'trailer') yield json(record.missing);
  else if (record.kind === 'agent') yield json(record.agent);
  else if (record.kind === 'rows') yield record.piece;
  // JSON has no line break of its own.
  else if (record.kind === 'checkpoint') yield Buffer.concat([json(record.agent), Buffer.from('\n'), record.results]);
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
      if (record.kind === 'header') yield file.preamble(record.format ?? backupFormat, false);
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

export interface ReadOptions {
  /** Needed for an encrypted file, and makes the reader refuse a plain one. */
  passphrase?: string | undefined;
  /** Called before the first record. */
  onOpened?: (file: { isEncrypted: boolean }) => void;
}

type Kind = BackupRecord['kind'];

/** Knows which records may come next. */
class RecordOrder {
  readonly #agent: Kind;
  #last: Kind | undefined;
  /** Where the next piece of the last agent begins. */
  #nextKey: RowKey = allKeys.to;
  #stateBytesDue = 0;

  constructor(format: number) {
    this.#agent = format === 1 ? 'checkpoint' : 'agent';
  }

  get expected(): readonly Kind[] {
    if (this.#nextKey !== allKeys.to) return ['rows'];
    if (this.#stateBytesDue > 0) return ['state'];
    if (this.#last === undefined) return ['header'];
    if (this.#last === 'header') return ['keys'];
    if (this.#last === 'keys') return ['cluster'];
    return this.#last === 'cluster' ? ['cluster', this.#agent, 'trailer'] : [this.#agent, 'trailer'];
  }

  /** Takes a record of an expected kind. False if it does not continue its agent. */
  add(record: BackupRecord): boolean {
    this.#last = record.kind;
    if (record.kind === 'agent') this.#nextKey = allKeys.from;
    if (record.kind === 'checkpoint') this.#stateBytesDue = record.agent.stateBytes;
    if (record.kind === 'state') this.#stateBytesDue -= record.bytes.length;
    if (record.kind !== 'rows') return this.#stateBytesDue >= 0;
    try {
      const { from, to } = rangeOfPiece(record.piece);
      const isNext = from === this.#nextKey;
      this.#nextKey = to;
      return isNext;
    } catch {
      return false;
    }
  }
}

/**
 * The records of a backup file, plain or encrypted. Each has passed its own checksum. The trailer comes only after the
 * whole file is verified, so nothing may take effect before it. Throws `BackupError`.
 */
export async function* readBackup(bytes: Bytes, options: ReadOptions = {}): AsyncGenerator<BackupRecord> {
  await using source = new ByteSource(bytes);
  const file = await openFrames(source);
  const { isEncrypted, frames } = file;
  // Otherwise a forger would only have to leave the encryption out.
  if (!isEncrypted && options.passphrase !== undefined)
    throw new BackupError('notEncrypted', 'a passphrase was given, and cannot show that it is authentic');
  options.onOpened?.({ isEncrypted });
  yield* isEncrypted ? decryptedRecords(frames, options, source) : recordsIn(file, source);
}

async function* decryptedRecords(outer: AsyncIterable<Frame>, { passphrase }: ReadOptions, source: ByteSource) {
  if (passphrase === undefined) throw new BackupError('passphraseNeeded', 'it needs its passphrase');
  try {
    yield* recordsIn(await openFrames(new ByteSource(decrypted(outer, passphrase))), source);
  } catch (error) {
    // The position in the plain bytes would mean nothing to the owner of the file.
    throw error instanceof BackupError && error.problem === 'torn' ? tornAt(source) : error;
  }
}

async function* recordsIn({ format, frames }: OpenedFrames, source: ByteSource): AsyncGenerator<BackupRecord> {
  const digest = createHash('sha256');
  const order = new RecordOrder(format);
  for await (const { kind, number, payload } of frames) {
    if (kind === frameKinds.aborted) throw new BackupError('aborted', `the node said "${payload}"`);
    const content = kind === frameKinds.trailer ? payload.subarray(digestBytes) : payload;
    digest.update(digestPrefix(kind, content.length)).update(content);
    const { expected } = order;
    const name: Kind | undefined = expected.find((one) => frameKinds[one] === kind);
    const record = name && recordOf(name, content);
    if (record === undefined || !order.add(record))
      throw new BackupError('altered', `record ${number} is not the ${expected.join(' or ')} that belongs there`);
    if (name === 'trailer') {
      if (!digest.digest().equals(payload.subarray(0, digestBytes)))
        throw new BackupError('altered', 'its records do not match the checksum of the whole');
      await checkEnd(frames);
      return yield record;
    }
    yield record.kind === 'header' && format !== backupFormat ? { ...record, format } : record;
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

const stepFields = { name: 'string', epoch: 'number', sequence: 'number', stateBytes: 'number' } as const;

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
      const agent = parsed<AgentStep>(payload, stepFields);
      return agent && { kind, agent };
    }
    case 'rows':
      return { kind, piece: payload };
    case 'checkpoint': {
      const end = payload.indexOf('\n');
      const agent = parsed<AgentStep>(payload.subarray(0, Math.max(0, end)), stepFields);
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

/** What a verified backup contains. It has no secrets. */
export interface BackupSummary extends BackupHeader {
  isEncrypted: boolean;
  /** Size of the replicated state. */
  clusterBytes: number;
  /** Size of the rows of all agents. */
  agentBytes: number;
  /** The agents with a checkpoint. */
  agents: AgentStep[];
  /** The agents that a partial backup lacks. */
  missing: MissingAgent[];
}

/** Adds up the records of a backup while they pass. */
export class SummaryBuilder {
  #header: BackupHeader | undefined;
  #missing: MissingAgent[] | undefined;
  readonly sums = { isEncrypted: false, clusterBytes: 0, agentBytes: 0, agents: [] as AgentStep[] };

  add(record: BackupRecord): void {
    const { sums } = this;
    if (record.kind === 'header') this.#header = record.header;
    if (record.kind === 'cluster') sums.clusterBytes += record.bytes.length;
    if (record.kind === 'agent' || record.kind === 'checkpoint') sums.agents.push(record.agent);
    if (record.kind === 'rows') sums.agentBytes += record.piece.length;
    if (record.kind === 'checkpoint') sums.agentBytes += record.results.length + record.agent.stateBytes;
    if (record.kind === 'trailer') this.#missing = record.missing;
  }

  /** Throws before the trailer. */
  summary(): BackupSummary {
    if (this.#header === undefined || this.#missing === undefined) throw new Error('a backup without its trailer');
    return { ...this.#header, ...this.sums, missing: this.#missing };
  }
}

/** Reads and verifies a whole file, and says what is in it. Throws `BackupError`. */
export async function summarizeBackup(bytes: Bytes, { passphrase }: ReadOptions = {}): Promise<BackupSummary> {
  const builder = new SummaryBuilder();
  const onOpened: ReadOptions['onOpened'] = (file) => Object.assign(builder.sums, file);
  for await (const record of readBackup(bytes, { passphrase, onOpened })) builder.add(record);
  return builder.summary();
}
