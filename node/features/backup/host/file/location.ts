import { isAbsolute } from 'node:path';
import type { BackupJson } from '../../operations.ts';
import { type S3Place, S3Store } from './s3-store.ts';
import type { BackupSecrets, Store } from './store.ts';
import { backupsIn, folderStore } from './store.ts';

export const isS3 = (location: string): boolean => location.startsWith('s3://');

/** The errors do not repeat the URL: a user may have put a secret there. */
function s3PlaceOf(location: string, { AWS_REGION, AWS_DEFAULT_REGION }: BackupSecrets): S3Place {
  const url = URL.parse(location);
  if (url === null || !/^[a-z0-9][a-z0-9.-]*$/.test(url.host)) throw new Error('the S3 URL names no bucket');
  const usualRegion = AWS_REGION || AWS_DEFAULT_REGION || 'us-east-1';
  const { endpoint, region = usualRegion, ...others } = Object.fromEntries(url.searchParams);
  const server = URL.parse(endpoint ?? `https://s3.${region}.amazonaws.com`);
  if (!/^[\w-]+$/.test(region)) throw new Error('the region of the S3 URL, or AWS_REGION, is no name');
  if (server === null || !/^https?:$/.test(server.protocol)) throw new Error('the endpoint is no http or https URL');
  if (
    Object.keys(others).length > 0 ||
    [url, server].some((one) => one.username + one.password + one.hash !== '') ||
    server.search
  )
    throw new Error('an S3 URL takes only "endpoint" and "region", and no credentials');
  const prefix = decodeURIComponent(url.pathname).replace(/^\/+|\/+$/g, '');
  // Other services know buckets by the path. So does AWS for a name with dots, which its certificate does not cover.
  const isInPath = endpoint !== undefined || url.host.includes('.');
  const bucketUrl = isInPath ? `${server.href.replace(/\/$/, '')}/${url.host}/` : `https://${url.host}.${server.host}/`;
  return { bucketUrl, prefix: prefix && `${prefix}/`, region };
}

/** Throws if the location is malformed, or its credentials are missing. */
export function openStore(location: string, secrets: BackupSecrets): Store {
  if (isS3(location)) return new S3Store(s3PlaceOf(location, secrets), secrets);
  if (isAbsolute(location)) return folderStore(location);
  throw new Error('a store is an absolute path or an s3:// URL');
}

/** The location of a file in a store. */
const locationOf = (store: string, name: string): string =>
  isS3(store) ? store.replace(/\/*(\?.*)?$/, `/${name}$1`) : store.replace(/\/*$/, `/${name}`);

/** The scheduled backups of all clusters in a store, newest first. */
export async function listBackups(store: string, secrets: BackupSecrets): Promise<BackupJson[]> {
  return backupsIn(await openStore(store, secrets).list()).map(({ name, cluster, dueMs, bytes, isPartial }) => ({
    location: locationOf(store, name),
    cluster,
    due_ms: dueMs,
    bytes,
    partial: isPartial,
  }));
}

/** The bytes of the backup at a location from that list. */
export function readStored(location: string, secrets: BackupSecrets): AsyncIterable<Uint8Array> {
  const pattern = isS3(location) ? /^(s3:\/\/[^?]*\/)([^/?]+)(\?.*)?$/ : /^(.*\/)([^/]+)$/;
  const [, store, name, query = ''] = pattern.exec(location) ?? [];
  if (store === undefined || name === undefined) throw new Error('the location names no file');
  return openStore(store + query, secrets).read(name);
}
