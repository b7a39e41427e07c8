import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { makeSelfSigned } from '../../node/http/self-signed.ts';
import { OutgoingHttp } from '../../node/outgoing/outgoing-http.ts';
import { startProxy } from '../features/sites/host/tunnel-proxy.ts';
import { startForwardProxy } from '../forward-proxy.ts';
import { freePorts } from '../ports.ts';

const certificate = await makeSelfSigned(['models.test']);
const server = createServer(certificate, async (request, response) => response.end(`got ${await text(request)}`));
const authorities = getCACertificates();
let port: number;

beforeAll(async () => {
  setDefaultCACertificates([certificate.cert]);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  ({ port } = server.address() as AddressInfo);
});
afterAll(() => {
  setDefaultCACertificates(authorities);
  server.close().closeAllConnections();
});

async function post(host: string, variables: Record<string, string>, onSent = () => {}): Promise<string> {
  const outgoing = new OutgoingHttp(variables, 60_000);
  onTestFinished(() => outgoing.close());
  return text(await outgoing.send({ url: `https://${host}:${port}/`, headers: {}, body: 'this', onSent }));
}

test('HTTPS goes through a tunnel of the proxy, with the login of its URL', async () => {
  const proxy = await startForwardProxy();
  expect(await post('models.test', { https_proxy: proxy.url.replace('//', '//ada:50%off@') })).toBe('got this');
  expect([proxy.asked, proxy.logins]).toEqual([['CONNECT models.test'], [`Basic ${btoa('ada:50%off')}`]]);
});

test('a container of "up" finds its proxy in a file, where the proxy for links does not count', async () => {
  const proxy = await startForwardProxy();
  const directory = await mkdtemp(join(tmpdir(), 'conclave-outgoing-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const file = join(directory, 'proxy.env');
  await writeFile(file, `CONCLAVE_SITE_PROXY=off\nHTTPS_PROXY=${proxy.url}\n`);
  expect(await post('models.test', { CONCLAVE_SITE_PROXY_FILE: file })).toBe('got this');
  expect(proxy.asked).toEqual(['CONNECT models.test']);
});

test('loopback is reached directly', async () => {
  const proxy = await startForwardProxy();
  expect(await post('127.0.0.1', { HTTPS_PROXY: proxy.url })).toBe('got this');
  expect(proxy.asked).toEqual([]);
});

test('a failure of the proxy names the proxy without its password, and the request does not count as sent', async () => {
  const [closed, { host }] = [await freePorts(), await startProxy('ada:right')];
  const failures = {
    [`127.0.0.1:${closed}`]: `ECONNREFUSED at the proxy 127.0.0.1:${closed}`,
    [`ada:wrong@${host}`]: `the proxy ${host} opens no tunnel: 407`,
    'socks5://ada:wrong@127.0.0.1': 'HTTPS_PROXY is no http or https URL',
  };
  let sent = 0;
  for (const [HTTPS_PROXY, code] of Object.entries(failures))
    await expect(post('models.test', { HTTPS_PROXY }, () => void sent++)).rejects.toMatchObject({
      code,
      message: code,
    });
  expect(sent).toBe(0);
});

test.for([
  ['refuses the tunnel', 'HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n', 60_000, 'opens no tunnel: 403'],
  ['is silent inside the tunnel', 'HTTP/1.1 200 OK\r\n\r\n', 100, 'opens no tunnel: ERR_PROXY_TUNNEL'],
  ['is silent until the request is aborted', '', 60_000, 'ABORT_ERR'],
] as const)('a request ends, and leaves no connection, if its proxy %s', async ([, reply, silentMsMax, message]) => {
  const abort = new AbortController();
  const proxy = createTcpServer().listen(0, '127.0.0.1');
  await once(proxy, 'listening');
  const outgoing = new OutgoingHttp({ HTTPS_PROXY: `127.0.0.1:${(proxy.address() as AddressInfo).port}` }, silentMsMax);
  onTestFinished(() => void proxy.close());
  const sent = outgoing
    .send({ url: 'https://models.test/', headers: {}, signal: abort.signal })
    .catch((error) => error);
  const [socket] = (await once(proxy, 'connection')) as [Socket];
  const closed = once(socket, 'close');
  await once(socket, 'data');
  if (reply === '') abort.abort();
  else socket.write(reply);
  expect((await sent).message).toContain(message);
  await closed;
});
