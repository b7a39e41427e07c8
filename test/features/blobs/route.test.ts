import { describe, expect, it } from 'vitest';
import { Served } from '../../http/served.ts';

const served = new Served('/api/v1/blobs');
const mib = 1024 * 1024;

describe('the upload of a blob', () => {
  it('stores a body above the limit of other requests as it comes, whatever its type', async () => {
    const body = Buffer.alloc(2 * mib, '{');
    const answer = await served.send('POST', '', body, { 'content-type': 'application/json' });
    expect(answer.statusCode).toBe(201);
    expect(body.equals(await served.node.services.blobs.get(answer.json().blob))).toBe(true);
  });

  it('names its own limit when the body is too large', async () => {
    const answer = await served.send('POST', '', Buffer.alloc(16 * mib + 1));
    expect([answer.statusCode, answer.json().error.details.bytes_max]).toEqual([413, 16 * mib]);
  });
});
