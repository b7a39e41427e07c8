import { readFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { backupText } from '../../../node/features/backup/cli/backup-file.ts';
import { encrypted } from '../../../node/features/backup/host/file/encryption.ts';
import { BackupError } from '../../../node/features/backup/host/file/frames.ts';
import type { BackupRecord } from '../../../node/features/backup/host/file/records.ts';
import { readBackup, summarizeBackup, writeBackup } from '../../../node/features/backup/host/file/records.ts';
import { OpenedBackup, piecesIn } from '../../../node/features/backup/host/opened-backup.ts';
import { bufferOf, listOf, sampleRecords } from './sample.ts';

const passphrase = 'correct horse';
/** The usual cost of scrypt would take most of the time of these tests. */
const cheap = 1;
const runs = { seed: 29, numRuns: 50 };
const states = fc.array(fc.uint8Array({ minLength: 4, maxLength: 60 }), { maxLength: 4 });

/** The preamble and the frames of a file. */
const piecesOf = (records: BackupRecord[], isEncrypted: boolean): Promise<Uint8Array[]> =>
  listOf(isEncrypted ? encrypted(writeBackup(records), passphrase, cheap) : writeBackup(records));

/** Why the reader refuses a file. A refused file must not have given a trailer. */
async function problemWith(pieces: Uint8Array[], given: string | undefined): Promise<string> {
  const kinds: string[] = [];
  try {
    for await (const { kind } of readBackup(pieces, { passphrase: given })) kinds.push(kind);
    return 'none';
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    expect(kinds).not.toContain('trailer');
    return error.problem;
  }
}

/** Changes the last byte of a frame's payload, and corrects the frame's checksum. */
function forged(frame: Uint8Array): Buffer {
  const bytes = Buffer.from(frame);
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 5) ^ 1, bytes.length - 5);
  bytes.writeUInt32BE(crc32(bytes.subarray(21, -4)), bytes.length - 4);
  return bytes;
}

describe.each([
  ['a plain', false],
  ['an encrypted', true],
])('%s backup file', (_, isEncrypted) => {
  const options = { passphrase: isEncrypted ? passphrase : undefined };
  const problemOf = (pieces: Uint8Array[]) => problemWith(pieces, options.passphrase);
  const forAll = async (check: (pieces: Uint8Array[], n: number, records: BackupRecord[]) => Promise<void>) =>
    await fc.assert(
      fc.property(states, fc.nat(), async (all, n) => {
        const records = sampleRecords(all);
        await check(await piecesOf(records, isEncrypted), n, records);
      }),
      runs,
    );

  it('gives its records back, however its bytes are divided', () =>
    forAll(async (pieces, n, records) => {
      const file = Buffer.concat(pieces);
      const size = 1 + (n % 97);
      const divided = Array.from({ length: file.length / size + 1 }, (_, at) =>
        file.subarray(at * size, (at + 1) * size),
      );
      expect(await listOf(readBackup(divided, options))).toEqual(records);
    }));

  it('is torn wherever it is cut off', () =>
    forAll(async (pieces, n) => {
      const file = Buffer.concat(pieces);
      expect(await problemOf([file.subarray(0, n % file.length)])).toBe('torn');
      expect(await problemOf(pieces.slice(0, n % pieces.length))).toBe('torn');
    }));

  it('is altered by any changed bit, and foreign if the bit is in the magic', () =>
    forAll(async (pieces, n) => {
      const file = Buffer.concat(pieces);
      const at = n % file.length;
      file.writeUInt8(file.readUInt8(at) ^ (1 << (n % 8)), at);
      expect(await problemOf([file])).toBe(at < 16 ? 'foreign' : 'altered');
    }));

  it('is reordered when a frame is dropped, doubled or swapped with the next', () =>
    forAll(async (pieces, n) => {
      const at = 1 + (n % (pieces.length - 2));
      const [one, next] = pieces.slice(at) as [Uint8Array, Uint8Array];
      for (const instead of [[next], [one, one, next], [next, one]])
        expect(await problemOf(pieces.toSpliced(at, 2, ...instead))).toBe('reordered');
    }));

  it('is foreign when a frame comes from another backup of the same records', () =>
    forAll(async (pieces, n, records) => {
      const at = 1 + (n % (pieces.length - 1));
      const other = await piecesOf(records, isEncrypted);
      expect(await problemOf(pieces.with(at, other[at] as Uint8Array))).toBe('foreign');
    }));

  it('is altered when a payload is changed together with its checksum, or when bytes follow', () =>
    forAll(async (pieces, n) => {
      const at = 2 + (n % (pieces.length - 2));
      expect(await problemOf(pieces.with(at, forged(pieces[at] as Uint8Array)))).toBe('altered');
      expect(await problemOf([...pieces, Buffer.alloc(1 + (n % 50))])).toBe('altered');
    }));

  it('has a large state in pieces, and is read no further than its records are', async () => {
    const pieces = await piecesOf(sampleRecords([Buffer.alloc(3_000_000, 'large')]), isEncrypted);
    const left = pieces.values();
    for await (const { kind } of readBackup(left, options)) if (kind === 'rows') break;
    expect([...left].length).toBeGreaterThan(2);
    const records = await listOf(readBackup(pieces, options));
    expect(records.filter(({ kind }) => kind === 'rows')).toHaveLength(3);
  });
});

describe('a backup file', () => {
  const records = sampleRecords([Buffer.from('a state in the clear')]);

  it('hides its content when it is encrypted, and tells a wrong passphrase from none', async () => {
    const file = await bufferOf(encrypted(writeBackup(records), passphrase));
    for (const text of ['in the clear', 'a public key', 'counter']) expect(file.includes(text)).toBe(false);
    expect(await problemWith([file], undefined)).toBe('passphraseNeeded');
    expect(await problemWith(await piecesOf(records, true), 'another')).toBe('passphraseWrong');
  });

  it('is refused with a passphrase if it is plain, since anybody could have written it', async () => {
    expect(await problemWith(await piecesOf(records, false), passphrase)).toBe('notEncrypted');
  });

  it('of a later format is refused as newer', async () => {
    const file = await bufferOf(writeBackup(records));
    file.writeUInt16BE(3, 16);
    file.writeUInt32BE(crc32(file.subarray(0, 27)), 27);
    expect(await problemWith([file], undefined)).toBe('newer');
  });

  it.each([4, 5, 6])('is altered when an agent lacks the piece in record %i', async (at) => {
    const large = sampleRecords([Buffer.alloc(3_000_000)]);
    expect(await problemWith(await piecesOf(large.toSpliced(at, 1), false), undefined)).toBe('altered');
  });

  it('of format 1 keeps its format when it is copied, and its agents are read as rows', async () => {
    const file = readFileSync(new URL('../../cluster/releases/eefb72b7/home.backup', import.meta.url));
    const copy = await bufferOf(writeBackup(readBackup([file])));
    expect([copy.readUInt16BE(16), copy.length]).toEqual([1, file.length]);
    const { agents } = (await OpenedBackup.read(readBackup([copy]))).wholeCluster();
    const lastPieces = (await listOf(piecesIn(readBackup([copy])))).filter(({ isLast }) => isLast);
    expect(lastPieces.map(({ name }) => name)).toEqual((await summarizeBackup([file])).agents.map(({ name }) => name));
    expect(agents.length).toBeGreaterThan(0);
  });

  it('ends with the reason when its records fail', async () => {
    function* failing() {
      yield* records.slice(0, 4);
      throw new Error('a0 cannot be read');
    }
    const pieces: Uint8Array[] = [];
    const write = async () => {
      for await (const piece of writeBackup(failing())) pieces.push(piece);
    };
    await expect(write()).rejects.toThrow('a0 cannot be read');
    await expect(summarizeBackup(pieces)).rejects.toThrow('was aborted: the node said "a0 cannot be read"');
  });

  it('has a summary that names the cluster, the types, the sizes and what is missing', async () => {
    const partial = records.with(-1, { kind: 'trailer', missing: [{ name: 'lost', reason: 'no holder' }] });
    const summary = await summarizeBackup(await piecesOf(partial, true), { passphrase });
    expect(summary).toMatchObject({ cluster: 'c1', isEncrypted: true, clusterBytes: 20, agentBytes: 28 });
    expect(backupText(summary)).toMatch(/cluster c1 .*1970-01-01.*1 with a state, 28 B.*counter.*PARTIAL.*lost/s);
  });
});
