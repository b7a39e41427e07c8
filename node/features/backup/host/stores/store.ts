import type { Bytes } from '../file/byte-source.ts';

export interface StoredFile {
  name: string;
  bytes: number;
}

/** A place with files. The messages of its errors have no credentials, so they may stand in logs and events. */
export interface Store {
  list(): Promise<StoredFile[]>;
  /** The file appears, or replaces one of its name, only when all bytes are stored. Resolves with their number. */
  write(name: string, bytes: Bytes): Promise<number>;
  read(name: string): AsyncIterable<Uint8Array>;
  remove(name: string): Promise<void>;
}

/** Variables with the credentials and the region for S3, named as the tools of AWS name them, the proxy, and the passphrase. */
export type BackupSecrets = Readonly<Record<string, string | undefined>>;

export const passphraseName = 'CONCLAVE_BACKUP_PASSPHRASE';
