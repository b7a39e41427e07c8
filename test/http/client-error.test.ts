import { once } from 'node:events';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { describe, expect, it } from 'vitest';
import { Served } from './served.ts';

const served = new Served('');

/** A connection to the server, and the server's end of it. */
async function open(): Promise<{ outside: Socket; inside: Socket }> {
  const accepted = once(served.server.server, 'connection');
  const outside = connect((served.server.server.address() as AddressInfo).port, '127.0.0.1');
  const [inside] = (await accepted) as [Socket];
  return { outside, inside };
}

/** Everything that the server sends until it closes the connection. */
async function answerOn(outside: Socket): Promise<{ status: number; head: string; body: unknown }> {
  const parts: Buffer[] = [];
  outside.on('data', (part: Buffer) => parts.push(part));
  await once(outside, 'close');
  const [head = '', body = ''] = Buffer.concat(parts).toString('utf8').split('\r\n\r\n');
  expect(head).toMatch(new RegExp(`\r\ncontent-length: ${Buffer.byteLength(body)}(\r\n|$)`));
  return { status: Number(head.split(' ')[1]), head, body: JSON.parse(body) };
}

describe('an invalid HTTP request', () => {
  it('a request that is not HTTP gets an error in the usual form', async () => {
    const { outside } = await open();
    outside.write('hello?\r\n\r\n');
    const { status, head, body } = await answerOn(outside);
    expect([status, body]).toMatchObject([
      400,
      { error: { code: 'bodyMalformed', message: expect.stringMatching(/no HTTP request/) } },
    ]);
    expect(head).toMatch(/\r\nx-conclave-node: /);
  });

  it('a request with oversized headers gets an error that says so', async () => {
    const { outside } = await open();
    outside.on('error', () => {});
    outside.write(`GET /health/live HTTP/1.1\r\nhost: x\r\ncookie: ${'c'.repeat(20_000)}\r\n\r\n`);
    const { status, body } = await answerOn(outside);
    expect([status, body]).toMatchObject([413, { error: { code: 'bodyTooLarge', details: { bytes_max: 16_384 } } }]);
  });

  it.each([
    ['/nothing', 404, 'routeUnknown'],
    ['/api/v1/cluster/agents/deploy', 401, 'tokenMissing'],
  ])('a request without access is answered before its body has arrived: %s', async (path, code, name) => {
    const { outside } = await open();
    const answer = answerOn(outside);
    outside.write(
      `POST ${path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{`,
    );
    const { status, head, body } = await answer;
    expect([status, body]).toMatchObject([code, { error: { code: name } }]);
    expect(head).toMatch(/\r\nx-conclave-node: /);
  });

  it('a request on a connection that was just closed may be sent again', async () => {
    const { outside, inside } = await open();
    const answer = answerOn(outside);
    const late = Object.assign(new Error('Request timeout'), { code: 'ERR_HTTP_REQUEST_TIMEOUT' });
    served.server.server.emit('clientError', late, inside);
    const { status, head, body } = await answer;
    expect([status, body]).toMatchObject([
      408,
      { error: { code: 'requestIncomplete', details: { within_ms: 30_000 } } },
    ]);
    expect(head).toMatch(/\r\nconnection: close/);
    expect(served.node.asked).toEqual([]);
  });

  it('a request whose client is gone gets no answer', async () => {
    const { outside, inside } = await open();
    const gone = Object.assign(new Error('gone'), { code: 'ECONNRESET' });
    let said = 0;
    outside.on('data', () => {
      said += 1;
    });
    outside.on('error', () => {});
    served.server.server.emit('clientError', gone, inside);
    await once(outside, 'close');
    expect([said, inside.destroyed]).toEqual([0, true]);
    served.server.server.emit('clientError', gone, inside);
  });
});
