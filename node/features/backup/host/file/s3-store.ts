import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';
import { AwsV4Signer } from 'aws4fetch';
import { OutgoingHttp } from '../../../../outgoing/outgoing-http.ts';
import { ByteSource, type Bytes } from './frames.ts';
import type { BackupSecrets, Store, StoredFile } from './store.ts';

export interface S3Place {
  /** URL of the bucket, with a slash at its end. */
  bucketUrl: string;
  /** Empty, or with a slash at its end. */
  prefix: string;
  region: string;
}

/** S3 wants at least 5 MiB in each part but the last, and takes 10,000 parts: 156 GiB. */
export const partBytes = 16 * 1024 * 1024;
const pagesMax = 100;
const attemptsMax = 3;
const pauseMs = 250;
const silenceMsMax = 120_000;
const answerBytesMax = 4 * 1024 * 1024;

const entities: Record<string, string> = { quot: '"', apos: "'", lt: '<', gt: '>', amp: '&' };

/** The contents of the elements of a name. The answers of S3 have no attributes in them, and do not nest them. */
const elementsIn = (xml: string, name: string): string[] =>
  [...xml.matchAll(new RegExp(`<${name}>([^]*?)</${name}>`, 'g'))].map(([, content = '']) => content);

const textIn = (xml: string, name: string): string | undefined =>
  elementsIn(xml, name)[0]?.replaceAll(/&(\w+);/g, (all, entity) => entities[entity] ?? all);

/** Only the code of an error is passed on: its text may repeat the id of the key. */
function refusalOf(status: number, xml: string): Error {
  const code = /<Code>([A-Za-z]{1,64})<\/Code>/.exec(xml)?.[1];
  return new Error(`the S3 store answered ${status}${code === undefined ? '' : ` ${code}`}`);
}

async function textOf(answer: IncomingMessage): Promise<string> {
  await using source = new ByteSource(answer);
  return (await source.read(answerBytesMax)).toString();
}

interface Call {
  method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** Without a name the call is about the bucket. */
  name?: string;
  query?: Record<string, string>;
  body?: Uint8Array | string;
}

/** A prefix in a bucket. Files are written in parts, so that one part is in memory at a time. */
export class S3Store implements Store {
  readonly #place: S3Place;
  readonly #outgoing: OutgoingHttp;
  readonly #signing: Omit<ConstructorParameters<typeof AwsV4Signer>[0], 'url'>;

  constructor(place: S3Place, secrets: BackupSecrets) {
    const {
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_SESSION_TOKEN: token,
    } = secrets;
    if (!accessKeyId || !secretAccessKey)
      throw new Error('AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not both set');
    // The error about a header that cannot be sent would quote it.
    if (/[^!-~]/.test(accessKeyId + (token ?? ''))) throw new Error('the credentials have characters that no key has');
    this.#place = place;
    this.#outgoing = new OutgoingHttp(secrets, silenceMsMax);
    const session = token ? { sessionToken: token } : {};
    this.#signing = { accessKeyId, secretAccessKey, ...session, service: 's3', region: place.region };
  }

  async list(): Promise<StoredFile[]> {
    const { prefix } = this.#place;
    const files: StoredFile[] = [];
    let next = {};
    for (let page = 0; page < pagesMax; page++) {
      const xml = await this.#text({ method: 'GET', query: { 'list-type': '2', prefix, delimiter: '/', ...next } });
      if (!xml.includes('<ListBucketResult')) throw new Error('the endpoint does not answer as an S3 store does');
      for (const file of elementsIn(xml, 'Contents'))
        files.push({ name: textIn(file, 'Key')?.slice(prefix.length) ?? '', bytes: Number(textIn(file, 'Size')) });
      if (textIn(xml, 'IsTruncated') !== 'true') return files;
      next = { 'continuation-token': textIn(xml, 'NextContinuationToken') };
    }
    throw new Error(`the S3 store has more than ${files.length} files under the prefix`);
  }

  async write(name: string, bytes: Bytes): Promise<number> {
    await using source = new ByteSource(bytes);
    const first = await source.read(partBytes);
    if (first.length < partBytes) await this.#text({ method: 'PUT', name, body: first });
    else await this.#writeParts(name, first, source);
    return source.position;
  }

  async #writeParts(name: string, first: Buffer, source: ByteSource): Promise<void> {
    const uploadId = textIn(await this.#text({ method: 'POST', name, query: { uploads: '' } }), 'UploadId') ?? '';
    try {
      const parts: string[] = [];
      for (let body = first; body.length > 0; body = await source.read(partBytes)) {
        const partNumber = `${parts.length + 1}`;
        const answer = await this.#call({ method: 'PUT', name, query: { partNumber, uploadId }, body });
        await textOf(answer);
        parts.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${answer.headers.etag}</ETag></Part>`);
      }
      const body = `<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`;
      const xml = await this.#text({ method: 'POST', name, query: { uploadId }, body });
      // S3 sends the status 200 before it knows the outcome.
      if (!xml.includes('<CompleteMultipartUploadResult')) throw refusalOf(200, xml);
    } catch (error) {
      // The parts would be paid for, and never be listed.
      await this.#text({ method: 'DELETE', name, query: { uploadId } }).catch(() => undefined);
      throw error;
    }
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    yield* await this.#call({ method: 'GET', name });
  }

  async remove(name: string): Promise<void> {
    await this.#text({ method: 'DELETE', name });
  }

  async #text(call: Call): Promise<string> {
    return textOf(await this.#call(call));
  }

  /** Repeats a request that got no answer or a transient error. Throws unless the answer is a success. */
  async #call(call: Call, attempts = 1): Promise<IncomingMessage> {
    const answer = await this.#send(call).catch((error: Error) => error);
    const status = answer instanceof Error ? 503 : (answer.statusCode ?? 0);
    if (!(answer instanceof Error) && status < 300) return answer;
    const failure = answer instanceof Error ? answer : refusalOf(status, await textOf(answer));
    if ((status < 500 && status !== 429) || attempts === attemptsMax) throw failure;
    await delay(pauseMs * attempts);
    return this.#call(call, attempts + 1);
  }

  async #send({ method, name, query = {}, body }: Call): Promise<IncomingMessage> {
    const { bucketUrl, prefix } = this.#place;
    const path = name === undefined ? '' : (prefix + name).split('/').map(encodeURIComponent).join('/');
    const search = Object.entries(query).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
    const url = bucketUrl + path + (search.length > 0 ? `?${search.join('&')}` : '');
    const own = {
      // With the hash in the signature, the store refuses a part that changed on its way.
      'x-amz-content-sha256': hash('sha256', body ?? ''),
      // A bucket with Object Lock requires a checksum of each upload. This is the one that all S3 services know.
      ...(method === 'PUT' && { 'content-md5': hash('md5', body ?? '', 'base64') }),
    };
    const signed = await new AwsV4Signer({ ...this.#signing, method, url, headers: own }).sign();
    return this.#outgoing
      .send({ url, method, headers: Object.fromEntries(signed.headers), body })
      .catch(({ code }: NodeJS.ErrnoException) => Promise.reject(new Error(`the S3 store does not answer (${code})`)));
  }
}
