import { describe, expect, test } from 'vitest';
import { registrantView } from '../registrants/registrant-view.ts';
import { Served } from '../served.ts';

const served = new Served('/api/v1/cluster');
const to = '"to":{"container":"worker"}';

async function refusalOf(method: 'POST' | 'PUT', path: string, body: string): Promise<string> {
  const { error } = (await served.send(method, path, body, { 'content-type': 'application/json' })).json();
  expect(served.node.asked.filter(({ type }) => type === 'task')).toEqual([]);
  return error.message;
}

describe('a request that the hub refuses before anything is stored', () => {
  test('a wrong message is refused with the field that is wrong', async () => {
    const wrong = [
      [`{${to},"payload":1,"encrypted":true}`, 'the unknown field "encrypted"'],
      [`{${to},"jwe":"a secret"}`, '"jwe" is not a JWE'],
      [`{${to}}`, 'give either "payload"'],
      [`{${to},"payload":1,"id":"order-1"}`, '"id" must be the present time'],
      [`{${to},"payload":1,"priority":9}`, 'one of low, normal, high, critical'],
      [`{${to},"payload":[1e999]}`, '"payload"[0] is Infinity'],
      [`{${to},"payload":${'['.repeat(199)}${']'.repeat(199)}}`, 'nested too deeply'],
      [`{${to},"payload":"${'a'.repeat(70_000)}"}`, 'larger than 65536 bytes'],
      ['{"to":{"container":"a","topic":"b"},"payload":1}', '"to" must'],
      ['{"to":{"agent":"conclave.inbox:worker-7"},"payload":1}', 'There is no agent'],
    ] as const;
    for (const [body, reason] of wrong) expect(await refusalOf('POST', '/hub/messages', body)).toContain(reason);
  });

  test('a broadcast to more containers than a message can have reaches none', async () => {
    served.node.answers.registrants = () => Array.from({ length: 257 }, (_, at) => registrantView({ id: `c-${at}` }));
    expect(await refusalOf('POST', '/hub/messages', '{"to":{"broadcast":true},"payload":1}')).toContain(
      '257 receivers',
    );
  });

  test('a public key with which no secret can be agreed is refused', async () => {
    const key = JSON.stringify({ kty: 'OKP', crv: 'X25519', x: 'A'.repeat(43) });
    expect(await refusalOf('PUT', '/hub/inboxes/worker/key', key)).toContain('not a public key');
  });
});
