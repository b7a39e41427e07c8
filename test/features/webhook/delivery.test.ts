import { Webhook } from 'standardwebhooks';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { cloudEventOf, deliver } from '../../../node/features/webhook/host/sender.ts';
import { OutgoingHttp } from '../../../node/outgoing/outgoing-http.ts';
import { startForwardProxy } from '../../forward-proxy.ts';
import { newSecret, type Received, WebhookReceiver } from './receiver.ts';

const secrets = [newSecret(), newSecret()];
const keys = secrets.map((secret) => Buffer.from(secret.slice('whsec_'.length), 'base64'));
const report = { index: 17, atMs: 1_000, kind: 'agentFailed', text: 'größe failed', details: { agent: 'desk' } };
const event = cloudEventOf('0a.n1', report, { text: report.text });
const direct = new OutgoingHttp({}, 60_000);

let receiver: WebhookReceiver;
let url: string;
beforeEach(async () => {
  receiver = new WebhookReceiver();
  url = await receiver.listen();
});
afterEach(() => receiver.close());

test('a request is a CloudEvent that the library of Standard Webhooks verifies with either secret', async () => {
  expect(await deliver(direct, { url, keys }, event)).toBeUndefined();
  const { body, headers } = receiver.requests[0] as Received;
  expect(headers).toMatchObject({
    'content-type': 'application/cloudevents+json; charset=utf-8',
    'webhook-id': 'conclave_0a_n1_17',
  });
  for (const secret of secrets) {
    expect(new Webhook(secret).verify(body, headers)).toEqual({
      specversion: '1.0',
      id: '17',
      source: '/conclave/0a.n1',
      type: 'conclave.agentFailed',
      time: '1970-01-01T00:00:01.000Z',
      subject: 'desk',
      level: 'warn',
      datacontenttype: 'application/json',
      data: { text: 'größe failed' },
    });
  }
  expect(() => new Webhook(newSecret()).verify(body, headers)).toThrow(/No matching signature/);
});

test('a redirect is a failure, and is not followed', async () => {
  receiver.answerWith(307, { location: '/elsewhere' });
  expect(await deliver(direct, { url, keys }, event)).toMatch(/status 307, and redirects are not followed/);
  expect(receiver.requests.map(({ path }) => path)).toEqual(['/hook']);
});

test('a receiver that never answers is a failure', async () => {
  receiver.answer = () => {};
  expect(await deliver(direct, { url, keys }, event, 20)).toBe('the receiver did not answer within 20 ms');
});

test('an answer whose body never ends counts by its status', async () => {
  receiver.answer = (response) => void response.writeHead(200).write('more follows');
  expect(await deliver(direct, { url, keys }, event)).toBeUndefined();
});

test('the reason of a failed connection does not repeat the URL', async () => {
  receiver.answer = (response) => void response.destroy();
  expect(await deliver(direct, { url, keys }, event)).toMatch(/^the receiver cannot be reached \([A-Z_]+\)$/);
});

test('an event goes through the proxy', async () => {
  const proxy = await startForwardProxy();
  const proxied = new OutgoingHttp({ HTTP_PROXY: proxy.url }, 60_000);
  expect(await deliver(proxied, { url: url.replace('127.0.0.1', 'hooks.test'), keys }, event)).toBeUndefined();
  expect([proxy.asked, receiver.requests.length]).toEqual([['POST hooks.test'], 1]);
});
