import { readdir, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32c, masked } from '../../store/crc32c.ts';
import { readLog, scanLog } from '../../store/level-log.ts';
import { StoreDamaged, StoreUnavailable } from './store-errors.ts';

const footerBytes = 48;
const trailerBytes = 5;
const magic = 0xdb4775248b80fb57n;

/** A LevelDB table differs from what was written. */
export class TableDamaged extends Error {
  override readonly name = 'TableDamaged';
}

interface Handle {
  offset: number;
  size: number;
}

/**
 * Checks the checksum of every block in a LevelDB table (doc/table_format.md of LevelDB). The index must be
 * uncompressed.
 */
export function checkTable(file: Uint8Array): void {
  if (file.length < footerBytes) throw new TableDamaged('it is cut');
  const footer = file.subarray(file.length - footerBytes);
  const view = new DataView(footer.buffer, footer.byteOffset, footerBytes);
  if (view.getBigUint64(footerBytes - 8, true) !== magic) throw new TableDamaged('its footer is wrong');
  const metaindex = readHandle(footer, 0);
  const index = readHandle(footer, metaindex.next);
  for (const handle of handlesIn(readBlock(file, metaindex.handle))) readBlock(file, handle);
  for (const handle of handlesIn(readBlock(file, index.handle))) readBlock(file, handle);
}

function readHandle(bytes: Uint8Array, at: number): { handle: Handle; next: number } {
  const offset = readVarint(bytes, at);
  const size = readVarint(bytes, offset.next);
  return { handle: { offset: offset.value, size: size.value }, next: size.next };
}

function readBlock(file: Uint8Array, { offset, size }: Handle): Uint8Array {
  const end = offset + size;
  if (end + trailerBytes > file.length - footerBytes) throw new TableDamaged(`a block at byte ${offset} is cut`);
  const crc = new DataView(file.buffer, file.byteOffset + end + 1, 4).getUint32(0, true);
  if (masked(crc32c(file.subarray(offset, end + 1))) !== crc) {
    throw new TableDamaged(`the checksum of the block at byte ${offset} is wrong`);
  }
  if (file[end] !== 0) return new Uint8Array(0);
  return file.subarray(offset, end);
}

/** Reads the block handles that an index block has as values. */
function handlesIn(block: Uint8Array): Handle[] {
  if (block.length < 4) return [];
  const restarts = new DataView(block.buffer, block.byteOffset + block.length - 4, 4).getUint32(0, true);
  const end = block.length - 4 * (restarts + 1);
  const handles: Handle[] = [];
  for (let at = 0; at < end;) {
    const shared = readVarint(block, at);
    const own = readVarint(block, shared.next);
    const length = readVarint(block, own.next);
    const valueAt = length.next + own.value;
    handles.push(readHandle(block, valueAt).handle);
    at = valueAt + length.value;
  }
  return handles;
}

/** The files that a LevelDB manifest lists. */
export interface Manifest {
  /** Sizes of the live tables in bytes, by table number. */
  tables: Map<number, number>;
  /** Logs with this number or a higher one hold records that are not in a table yet. */
  logNumber: number;
}

/** Reads the records of a manifest (`VersionEdit` of LevelDB). Throws `RangeError` if they are invalid. */
export function readManifest(records: readonly Uint8Array[]): Manifest {
  const manifest: Manifest = { tables: new Map(), logNumber: 0 };
  for (const record of records) {
    for (let at = 0; at < record.length;) at = readEdit(record, at, manifest);
  }
  return manifest;
}

function readEdit(record: Uint8Array, at: number, manifest: Manifest): number {
  const tag = readVarint(record, at);
  let next = tag.next;
  const number = (): number => {
    const read = readVarint(record, next);
    next = read.next;
    return read.value;
  };
  const skipBytes = (): void => {
    const length = number();
    next += length;
  };
  switch (tag.value) {
    case 1:
      skipBytes();
      return next;
    case 2:
      manifest.logNumber = number();
      return next;
    case 3:
    case 4:
    case 9:
      number();
      return next;
    case 5:
      number();
      skipBytes();
      return next;
    case 6:
      number();
      manifest.tables.delete(number());
      return next;
    case 7: {
      number();
      const table = number();
      manifest.tables.set(table, number());
      skipBytes();
      skipBytes();
      return next;
    }
    default:
      throw new RangeError(`an edit has the unknown tag ${tag.value}`);
  }
}

const padded = (number: number): string => String(number).padStart(6, '0');

/** Whether the directory has no database yet: LevelDB had not written `CURRENT`, which names its first manifest. */
export const isUnmade = (files: readonly string[]): boolean =>
  files.every((file) => /^(LOCK|LOG|LOG\.old|MANIFEST-000001|\d+\.dbtmp)$/.test(file));

/**
 * Checks the files of a LevelDB directory before the database is opened. With its default settings LevelDB opens a
 * damaged database without an error and omits the damaged records. Only reads. Throws `StoreDamaged`, or
 * `StoreUnavailable` if this process cannot read a file. If the manifest has a torn tail, and all files that it names
 * without that tail are intact, returns where to cut it.
 */
export async function checkLevelFiles(directory: string): Promise<{ path: string; bytes: number } | undefined> {
  const files = await readdir(directory).catch((): string[] => []);
  if (isUnmade(files) || !files.some((file) => /^(CURRENT|MANIFEST-|\d+\.(log|ldb|sst))/.test(file))) return;
  const damaged = (file: string, what: string) => new StoreDamaged(directory, `${file}: ${what}`);
  const checked = async <T>(file: string, check: (bytes: Uint8Array) => T): Promise<T> => {
    try {
      return check(await readFile(join(directory, file)));
    } catch (error) {
      const { message, code, syscall } = error as NodeJS.ErrnoException;
      if (syscall === undefined || code === 'ENOENT' || code === 'EIO') throw damaged(file, message);
      throw new StoreUnavailable(directory, message);
    }
  };
  const current = await checked('CURRENT', (bytes) => Buffer.from(bytes).toString('latin1'));
  if (!/^MANIFEST-\d{6,}\n$/.test(current)) throw damaged('CURRENT', 'it does not name a manifest');
  const manifest = await checked(current.trim(), (bytes) => {
    const { records, intactBytes } = scanLog(bytes, 'manifest');
    return { ...readManifest(records), intactBytes, isTorn: intactBytes < bytes.length };
  });
  for (const file of files.filter((name) => name.endsWith('.log'))) await checked(file, readLog);
  if (manifest.logNumber > 0 && !files.includes(`${padded(manifest.logNumber)}.log`)) {
    throw damaged(`${padded(manifest.logNumber)}.log`, 'it is missing');
  }
  for (const [table, size] of manifest.tables) {
    const file = [`${padded(table)}.ldb`, `${padded(table)}.sst`].find((name) => files.includes(name));
    if (file === undefined) throw damaged(`${padded(table)}.ldb`, 'it is missing');
    if ((await stat(join(directory, file))).size !== size) throw damaged(file, `it does not have its ${size} bytes`);
    await checked(file, checkTable);
  }
  // The edit that names the first log was durable before `CURRENT` named the manifest, so it cannot be torn.
  const canBeCut = manifest.isTorn && manifest.logNumber > 0;
  return canBeCut ? { path: join(directory, current.trim()), bytes: manifest.intactBytes } : undefined;
}

/**
 * Reads a varint (little-endian, base 128) as LevelDB and protobuf write it. Throws `RangeError` if it is incomplete.
 */
export function readVarint(bytes: Uint8Array, at: number): { value: number; next: number } {
  let value = 0;
  for (let place = 0; place < 10; place++) {
    const byte = bytes[at + place];
    if (byte === undefined) break;
    value += (byte & 0x7f) * 2 ** (7 * place);
    if (byte < 0x80) return { value, next: at + place + 1 };
  }
  throw new RangeError(`the number at byte ${at} does not end`);
}
