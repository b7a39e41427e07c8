import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Webhook } from 'standardwebhooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { newSecret, WebhookReceiver } from '../features/webhook/receiver.ts';
import { startForwardProxy } from '../forward-proxy.ts';
import { leaderOf, Testbed } from './harness/testbed.ts';

interface EventJson {
  index: number;
  kind: string;
  at_ms: number | null;
}

const source = 'export default { init: () => ({}), handle: (state) => ({ state, result: 1 }) };';

/** Gives the nodes that `up` creates a webhook, which only a proxy reaches. */
async function openReceiver(secret: string): Promise<WebhookReceiver> {
  const receiver = new WebhookReceiver();
  const directory = await mkdtemp(join(tmpdir(), 'conclave-webhook-'));
  await writeFile(join(directory, 'secret'), `${secret}\n`);
  vi.stubEnv('CONCLAVE_WEBHOOK_URL', (await receiver.listen()).replace('127.0.0.1', 'hooks.test'));
  vi.stubEnv('HTTP_PROXY', (await startForwardProxy()).url);
  vi.stubEnv('CONCLAVE_WEBHOOK_SECRET_FILE', join(directory, 'secret'));
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    receiver.close();
    await rm(directory, { recursive: true });
  });
  return receiver;
}

test('the receiver gets every event, signed and in order, though the leader is killed while it is down', async () => {
  const secret = newSecret();
  const receiver = await openReceiver(secret);
  const accepted = (): EventJson[] => {
    const events = receiver.requests
      .filter(({ status }) => status === 204)
      .map(({ body, headers }) => (new Webhook(secret).verify(body, headers) as { data: EventJson }).data);
    return [...new Map(events.map((event) => [event.index, event])).values()];
  };
  await Testbed.with('processes', async (testbed) => {
    const untilAccepted = (kind: string) =>
      testbed.until(`the receiver has ${kind}`, async () => accepted().some((event) => event.kind === kind));
    await testbed.up(3);
    await testbed.tolerateStalls();
    await untilAccepted('webhookChanged');

    receiver.answerWith(503);
    await testbed.ask('POST', '/agents/deploy', { agent_type: 'idle', name: 'idle', source });
    await testbed.until('the receiver has refused', async () => receiver.requests.at(-1)?.status === 503);
    const refused = receiver.requests.at(-1)?.headers['webhook-id'];
    await testbed.fleet.kill(await leaderOf(testbed));
    const { leader } = await testbed.status();
    receiver.answerWith(204);
    for (const kind of ['agentsCreated', 'leaderElected', 'memberDead']) await untilAccepted(kind);

    const got = accepted();
    const listed = (await testbed.call(leader?.admin ?? '', '/events?follow=false')).body as EventJson[];
    const [from = 0, through = 0] = [got[0]?.index, got.at(-1)?.index];
    expect(got).toEqual(listed.filter(({ index }) => index >= from && index <= through));
    expect(receiver.requests.findLast(({ headers }) => headers['webhook-id'] === refused)?.status).toBe(204);
    await testbed.until('the backlog is empty', async () => {
      const headers = { authorization: `Bearer ${testbed.token}` };
      return (await (await fetch(`${leader?.admin}/metrics`, { headers })).text()).includes('_webhook_backlog 0\n');
    });
  });
});
