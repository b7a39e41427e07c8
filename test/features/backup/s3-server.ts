import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { bufferOf } from './sample.ts';

export const credentials = { AWS_ACCESS_KEY_ID: 'AKIDEXAMPLE', AWS_SECRET_ACCESS_KEY: 'a/secret+key' };

const sha256 = (data: Uint8Array | string): string => createHash('sha256').update(data).digest('hex');
const escaped = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`);

/** Signature Version 4 as AWS describes it, independent of the library that the product uses. */
function isSigned({ method, headers }: IncomingMessage, url: URL, body: Buffer): boolean {
  const [, id, scope = '', names = '', signature] =
    /^AWS4-HMAC-SHA256 Credential=(\w+)\/(\S+), SignedHeaders=(\S+), Signature=(\w+)$/.exec(
      headers.authorization ?? '',
    ) ?? [];
  const query = [...url.searchParams].map(([key, value]) => `${escaped(key)}=${escaped(value)}`).sort();
  const lines = names.split(';').map((name) => `${name}:${headers[name]}\n`);
  const request = [method, url.pathname, query.join('&'), lines.join(''), names, sha256(body)].join('\n');
  const text = ['AWS4-HMAC-SHA256', headers['x-amz-date'], scope, sha256(request)].join('\n');
  let key = Buffer.from(`AWS4${credentials.AWS_SECRET_ACCESS_KEY}`);
  for (const part of [...scope.split('/'), text]) key = createHmac('sha256', key).update(part).digest();
  return (
    id === credentials.AWS_ACCESS_KEY_ID && scope.endsWith('/s3/aws4_request') && key.toString('hex') === signature
  );
}

/** A bucket with Object Lock refuses an upload without a checksum; `x-amz-content-sha256` does not count as one. */
const lacksChecksum = ({ method, headers }: IncomingMessage, body: Buffer): boolean =>
  method === 'PUT' && headers['content-md5'] !== createHash('md5').update(body).digest('base64');

/** The part of S3 that backups use, with the bucket `bucket`, which has Object Lock. A list has one file on each page. */
export class S3Server {
  readonly objects = new Map<string, Buffer>();
  /** The regions for which requests were signed. */
  readonly regions = new Set<string | undefined>();
  /** The parts of the one upload that is under way. */
  parts: Buffer[] | undefined;
  /** Answers in place of the next ones, by a text in the method and URL of the request. */
  readonly troubles: [request: string, status: number, body: string][] = [];
  readonly #server = createServer(async (request, response) => {
    const url = new URL(request.url ?? '', 'http://s3');
    const body = await bufferOf(request);
    this.regions.add(request.headers.authorization?.split('/')[2]);
    if (lacksChecksum(request, body)) return void response.writeHead(400).end('<Code>InvalidRequest</Code>');
    const at = this.troubles.findIndex(([text]) => `${request.method} ${request.url}`.includes(text));
    const [, status, answer] = !isSigned(request, url, body)
      ? ['', 403, `<Error><Code>SignatureDoesNotMatch</Code><Key>${request.headers.authorization}</Key></Error>`]
      : at === -1
        ? ['', ...this.#answer(request.method ?? '', url, body)]
        : (this.troubles.splice(at, 1)[0] ?? []);
    response.writeHead(Number(status), { etag: `"${body.length}"` }).end(answer);
  });

  /** Resolves with the query of a location. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `?endpoint=http://127.0.0.1:${(this.#server.address() as AddressInfo).port}&region=test-1`;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  #answer(method: string, { pathname, searchParams: query }: URL, body: Buffer): [number, Buffer | string] {
    const key = decodeURIComponent(pathname.slice('/bucket/'.length));
    if (query.has('list-type')) {
      const keys = [...this.objects.keys()].filter((one) => one.startsWith(query.get('prefix') ?? ''));
      const at = Number(query.get('continuation-token') ?? 0);
      const file = keys
        .slice(at, at + 1)
        .map((one) => `<Contents><Key>${one}</Key><Size>${this.objects.get(one)?.length}</Size></Contents>`);
      const next = `<IsTruncated>${at + 1 < keys.length}</IsTruncated><NextContinuationToken>${at + 1}</NextContinuationToken>`;
      return [200, `<ListBucketResult>${file}${next}</ListBucketResult>`];
    }
    if (query.has('uploads')) {
      this.parts = [];
      return [200, '<UploadId>an/id+1</UploadId>'];
    }
    if (query.get('uploadId') === 'an/id+1')
      return this.#answerUpload(method, key, Number(query.get('partNumber')), body);
    if (method === 'PUT') this.objects.set(key, body);
    if (method === 'DELETE') this.objects.delete(key);
    const object = method === 'GET' ? this.objects.get(key) : '';
    return object === undefined ? [404, '<Code>NoSuchKey</Code>'] : [200, object];
  }

  #answerUpload(method: string, key: string, number: number, body: Buffer): [number, string] {
    const { parts = [] } = this;
    if (method === 'PUT') {
      parts[number - 1] = body;
      return [200, ''];
    }
    this.parts = undefined;
    if (method === 'DELETE') return [204, ''];
    const listed = parts.map(
      ({ length }, at) => `<Part><PartNumber>${at + 1}</PartNumber><ETag>"${length}"</ETag></Part>`,
    );
    if (!body.includes(listed.join(''))) return [400, '<Code>InvalidPart</Code>'];
    this.objects.set(key, Buffer.concat(parts));
    return [200, '<CompleteMultipartUploadResult/>'];
  }
}
