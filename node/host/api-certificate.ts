import { createHash, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import type { Logger } from 'pino';
import type { EnvironmentError } from '../config/environment-error.ts';
import { type AdminSettings, type CertificateFiles, plainApiWarning } from '../config/https-settings.ts';
import { apiSettings } from '../config/settings.ts';
import { fileText } from '../lib/file-text.ts';

const wrongCertificate = apiSettings.certificateFile.invalid;
const wrongKey = apiSettings.keyFile.invalid;

/** A certificate chain and its key, as PEM. */
interface Pair {
  cert: string;
  key: string;
}

type MakeSelfSigned = (hosts: readonly string[], keyPem?: string) => Promise<Pair>;
type Log = Pick<Logger, 'info' | 'warn'>;

/** The files are read again at most this often, and only when a client connects. */
const rereadMs = 1_000;
/** A certificate of the node's own is replaced at a start when less than this is left of its time. */
const renewBeforeMs = 365 * 86_400_000;

function fingerprintOf({ publicKey }: X509Certificate): string {
  const digest = createHash('sha256').update(publicKey.export({ type: 'spki', format: 'der' }));
  return `sha256//${digest.digest('base64')}`;
}

/** The certificate of the API, which follows its files when they are replaced. */
export class ApiCertificate {
  readonly #files: CertificateFiles;
  readonly #log: Log;
  #pair: Pair;
  #readMs = performance.now();
  /** Why the files were last refused, so that the log says it once. */
  #problem = '';

  /** Throws `EnvironmentError`, which names what is wrong with the files. */
  constructor(files: CertificateFiles, log: Log) {
    this.#files = files;
    this.#log = log;
    this.#pair = this.#accept(readPair(files), 'the API uses HTTPS');
  }

  get fingerprint(): string {
    return fingerprintOf(new X509Certificate(this.#pair.cert));
  }

  /** The newest usable pair. Files that are wrong, or only half replaced, leave the one before in use. */
  current(nowMs = performance.now()): Pair {
    if (nowMs - this.#readMs < rereadMs) return this.#pair;
    this.#readMs = nowMs;
    try {
      const pair = readPair(this.#files);
      if (pair.cert !== this.#pair.cert || pair.key !== this.#pair.key)
        this.#pair = this.#accept(pair, 'the API has a renewed certificate');
      this.#problem = '';
    } catch (error) {
      const { problem } = error as EnvironmentError;
      if (problem !== this.#problem)
        this.#log.warn(`${problem}. The API keeps its certificate until that is corrected`);
      this.#problem = problem;
    }
    return this.#pair;
  }

  #accept(pair: Pair, news: string): Pair {
    const certificate = checkPair(pair, this.#files);
    const { validFromDate: from, validToDate: to } = certificate;
    const fingerprint = fingerprintOf(certificate);
    this.#log.info({ fingerprint, valid_until: to.toISOString() }, `${news}; its fingerprint is ${fingerprint}`);
    // The node starts all the same: its cluster needs it, and a renewal needs no restart.
    if (Date.now() > to.getTime() || Date.now() < from.getTime()) {
      const time = `from ${from.toISOString()} until ${to.toISOString()}`;
      this.#log.warn(`the certificate of the API is only valid ${time}: renew it, or correct this machine's clock`);
    }
    return pair;
  }
}

function readPair({ certificateFile, keyFile }: CertificateFiles): Pair {
  const read = (file: string, wrong: typeof wrongKey): string => {
    try {
      return fileText(readFileSync(file));
    } catch (error) {
      throw wrong(`names a file that cannot be read (${(error as Error).message})`);
    }
  };
  return { cert: read(certificateFile, wrongCertificate), key: read(keyFile, wrongKey) };
}

/** Returns the first certificate of the chain. Throws `EnvironmentError`, whose message has nothing of the key. */
function checkPair(pair: Pair, { certificateFile, keyFile }: CertificateFiles): X509Certificate {
  let certificate: X509Certificate;
  let key: KeyObject;
  try {
    certificate = new X509Certificate(pair.cert);
  } catch {
    const found = pair.cert.includes('PRIVATE KEY') ? 'a private key and no certificate' : 'no certificate in PEM';
    throw wrongCertificate(`names a file, ${certificateFile}, with ${found}`);
  }
  if (pair.key.includes('ENCRYPTED'))
    throw wrongKey(`names a file, ${keyFile}, whose key has a passphrase ("openssl pkey" removes it)`);
  try {
    key = createPrivateKey(pair.key);
  } catch {
    throw wrongKey(`names a file, ${keyFile}, with no private key in PEM`);
  }
  if (!certificate.checkPrivateKey(key))
    throw wrongKey(
      `names a file, ${keyFile}, whose key does not belong to the first certificate in ${certificateFile}`,
    );
  try {
    createSecureContext(pair);
  } catch (error) {
    throw wrongCertificate(`names a file, ${certificateFile}, that TLS cannot use (${(error as Error).message})`);
  }
  return certificate;
}

/** Whether the file has a certificate that is good for this host for long enough. */
function servesHost(file: string, host: string): boolean {
  try {
    const certificate = new X509Certificate(readFileSync(file));
    const match = isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host);
    return match !== undefined && certificate.validToDate.getTime() - Date.now() > renewBeforeMs;
  } catch {
    return false;
  }
}

/** Makes sure that the data directory has a certificate for the node's address. Its key, and so its fingerprint, stay. */
async function ownFiles(directory: string, adminUrl: string, make: MakeSelfSigned): Promise<CertificateFiles> {
  const files = { certificateFile: join(directory, 'api-certificate.pem'), keyFile: join(directory, 'api-key.pem') };
  const host = new URL(adminUrl).hostname.replace(/^\[(.*)\]$/, '$1');
  const hasKey = existsSync(files.keyFile);
  if (hasKey && servesHost(files.certificateFile, host)) return files;
  const { cert, key } = await make([host, hostname()], hasKey ? readFileSync(files.keyFile, 'utf8') : undefined).catch(
    (error: unknown) => {
      throw hasKey
        ? wrongKey(`is not set, and the node's own key ${files.keyFile} is damaged: remove that file`)
        : error;
    },
  );
  const write = async (file: string, text: string): Promise<void> => {
    await writeFile(`${file}.new`, text, { mode: 0o600, flush: true });
    await rename(`${file}.new`, file);
  };
  await write(files.keyFile, key);
  await write(files.certificateFile, cert);
  return files;
}

/** Returns the certificate of the API; undefined for plain HTTP, which gets a warning if others can reach it. */
export async function openCertificate(
  settings: AdminSettings & { dataDirectory: string },
  make: MakeSelfSigned,
  log: Log,
): Promise<ApiCertificate | undefined> {
  const { https, dataDirectory, adminUrl, isPlainExposed } = settings;
  if (isPlainExposed) log.warn(plainApiWarning(settings));
  if (https === undefined) return undefined;
  return new ApiCertificate(https === 'selfSigned' ? await ownFiles(dataDirectory, adminUrl, make) : https, log);
}
