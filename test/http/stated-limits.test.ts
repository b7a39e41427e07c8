import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { text } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { objectIn } from '../../node/features/earlier/http/request.ts';
import { readRequest } from '../../node/features/gateway/host/model-request.ts';
import { createHttpServer } from '../../node/http/http-server.ts';
import { isNestedTooDeeply } from '../../node/lib/json.ts';
import { Served } from './served.ts';

const served = new Served('');
const nested = (levels: number, inner = ''): string => `${'['.repeat(levels)}${inner}${']'.repeat(levels)}`;

it.each([
  ['nothing', ''],
  ['half of its headers', 'POST / HTTP/1.1\r\nhost: x\r\n'],
  ['half of its body', 'POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{'],
])('a client that sends %s is closed when its time is up', { timeout: 20_000 }, async (_, sent) => {
  const server = createHttpServer(undefined, 100);
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  socket.write(sent);
  expect(await text(socket)).toMatch(/^HTTP\/1.1 408/);
});

it.each(['/api/v1/flows/echo/runs', '/api/v1/cluster/agents/deploy', '/mcp', '/a2a'])(
  'a body that is nested 100,000 deep is refused at %s before the cluster is asked',
  async (path) => {
    const answer = await served.send('POST', path, `{"input":${nested(1e5)}}`, { 'content-type': 'application/json' });
    expect(answer.json().error).toMatchObject({ code: 'bodyMalformed', message: expect.stringContaining('200 deep') });
    expect(served.node.asked).toEqual([]);
  },
);

it('the model gateway and the earlier API have the same limit', () => {
  expect(objectIn(`{"a":${nested(199)}}`)).toHaveProperty('a');
  expect(() => objectIn(`{"a":${nested(200)}}`)).toThrow(expect.objectContaining({ status: 422 }));
  expect(() => readRequest('/responses', `{"model":"m","input":${nested(200)}}`)).toThrow('200 deep');
});

it('the limit counts levels, and no brackets in strings', async () => {
  const depthOf = (value: unknown): number =>
    typeof value === 'object' && value !== null ? 1 + Math.max(0, ...Object.values(value).map(depthOf)) : 0;
  const tricky = fc.string({ unit: fc.constantFrom(...'[]{}"\\a') });
  const values = fc.tuple(tricky, fc.jsonValue(), tricky);
  const property = fc.property(values, fc.integer({ min: 195, max: 201 }), (value, levels) => {
    expect(isNestedTooDeeply(nested(levels, JSON.stringify(value)))).toBe(levels + depthOf(value) > 200);
  });
  await fc.assert(property, { seed: 1 });
});
