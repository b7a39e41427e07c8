import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { refusal, type Sent, scripted } from './scripted.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

/** Moves the clock until the call has ended. */
async function outcomeOf<T>(call: Promise<T>): Promise<T> {
  let isOver = false;
  const end = (): void => void (isOver = true);
  for (call.then(end, end); !isOver;) await vi.advanceTimersByTimeAsync(100);
  return call;
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

const run = (more = {}) => Response.json({ id: 'r', flow: 'f', type: 't', status: 'running', error: null, ...more });
const lost = new Error('lost');
const piece = (id: number, text: string) =>
  `id: ${id}\nevent: piece\ndata: ${JSON.stringify({ type: 'piece', stream: 's', name: 'n', text })}\n\n`;
const over = 'event: over\ndata: {}\n\n';

describe('calls', () => {
  it('a start goes to the nodes in turn under one id, and the next call stays at the node that answered', async () => {
    const { client, sent } = scripted([
      lost,
      'silence',
      refusal(503, 'nodeEnding'),
      refusal(504, 'outcomeUnknown'),
      run(),
      run(),
    ]);
    await outcomeOf((await outcomeOf(client.start('f', 1))).cancel());
    expect(sent.map(({ node }) => node).join('')).toMatch(/^abca([bc])\1$/);
    expect(new Set(sent.slice(0, 5).map(({ body }) => JSON.stringify(body))).size).toBe(1);
    expect(sent[0]?.body).toEqual({ id: expect.stringMatching(/^[\w-]{13}-8c1a-b/), input: 1 });
  });

  it('no node is asked before the Retry-After of a full queue', async () => {
    const { client, sent } = scripted([refusal(429, 'backlogFull', { 'retry-after': '7' }), run()]);
    const started = client.start('f');
    await vi.advanceTimersByTimeAsync(6_900);
    expect(sent).toHaveLength(1);
    expect((await outcomeOf(started)).id).toBe('r');
  });

  it('a refusal is final, and giving up names the id to repeat', async () => {
    const refused = scripted([refusal(409, 'runExists')]);
    await expect(refused.client.start('f')).rejects.toMatchObject({ code: 'runExists', status: 409 });
    const gone = scripted(() => lost).client.start('f', 1, { id: 'q-1' });
    await expect(outcomeOf(gone)).rejects.toMatchObject({ code: 'unreachable', details: { id: 'q-1' } });
  });

  it.each([
    ['a lost answer', () => lost, 503, true],
    ['a 504', () => refusal(504, 'outcomeUnknown'), 401, true],
    ['a refused connection', () => Object.assign(new Error('refused'), { code: 'ECONNREFUSED' }), 503, undefined],
  ])('a refusal after %s has the id, and says whether something may have changed', async (_, first, status, may) => {
    const error = { code: 'refused', message: 'No. Nothing was changed.' };
    const answer = ({ node }: Sent) => (node === 'a' ? first() : Response.json({ error }, { status }));
    const { client } = scripted(answer, { timeoutMs: 500 });
    await expect(outcomeOf(client.start('f', 1, { id: 'q-1' }))).rejects.toMatchObject({
      code: 'refused',
      status,
      message: may ? expect.stringMatching(/^No\. An earlier try may have taken effect.*"q-1"\.$/) : error.message,
      details: { id: 'q-1', ...(may && { may_have_happened: true }) },
    });
  });

  it('a function gives a token for each attempt, and one more after a 401', async () => {
    let count = 0;
    const { client, sent } = scripted(() => refusal(401, 'tokenInvalid'), { token: async () => `t${++count}` });
    await expect(outcomeOf(client.flows())).rejects.toMatchObject({ code: 'tokenInvalid' });
    expect(sent.map(({ headers }) => headers['authorization'])).toEqual(['Bearer t1', 'Bearer t2']);
  });

  it('a task is repeated with the time that is left', async () => {
    const { client, sent } = scripted(['silence', Response.json({ result: 3 })]);
    expect(await outcomeOf(client.task('counter', { add: 1 }, { id: 'k', ttlMs: 20_000 }))).toBe(3);
    expect(sent.map(({ headers, body }) => [headers['idempotency-key'], body])).toEqual([
      ['k', { payload: { add: 1 }, ttl_ms: 20_000 }],
      ['k', { payload: { add: 1 }, ttl_ms: expect.closeTo(5_000, -2) }],
    ]);
  });

  it('a task that runs out of time names only the nodes that it asked', async () => {
    const task = scripted(() => 'silence').client.task('counter', 1, { ttlMs: 5_000 });
    await expect(outcomeOf(task)).rejects.toThrow('No node answers at http://a (');
  });

  it('the tasks of one key stay at a node that stalls for a few seconds', async () => {
    const { client, sent } = scripted(() => 'silence');
    for (const options of [{}, { key: 'k' }, { key: 'k' }, { key: 'k' }]) {
      void client.task('counter', 1, options);
      await vi.advanceTimersByTimeAsync(2_000);
    }
    expect(sent.map(({ node }) => node).join('')).toBe('aaaa');
  });

  it('a result that comes late is fetched once, and a signal ends the wait', async () => {
    const { client, sent } = scripted([
      run(),
      run({ status: 'succeeded' }),
      run({ status: 'succeeded', result: 5 }),
      'silence',
    ]);
    expect(await client.run('f', 'r').result()).toBe(5);
    expect(sent.map(({ request }) => request.split('values=')[1])).toEqual(['true', 'false', 'true']);
    const abort = new AbortController();
    setTimeout(() => abort.abort(new Error('enough')), 500);
    await expect(outcomeOf(client.run('f', 'r').result({ signal: abort.signal }))).rejects.toThrow('enough');
  });
});

describe('events', () => {
  it('a stream that breaks, falls silent, skips or expires is resumed at the next node', async () => {
    const expired = `event: error\ndata: {"status":401,"error":{"code":"tokenInvalid","message":""}}\n\n`;
    const { client, sent } = scripted([
      run({ position: 0 }),
      piece(1, 'ä') + piece(2, 'cut').slice(0, -1),
      { stalls: piece(2, '😀') },
      piece(2, 'again') + piece(4, 'early'),
      piece(3, 'c') + expired,
      piece(4, 'd').replaceAll('\n', '\r\n') + over,
    ]);
    expect(await outcomeOf(all(client.run('f', 'r').text()))).toEqual(['ä', '😀', 'c', 'd']);
    expect(sent.slice(1).map(({ node, request }) => node + request.split('after=')[1])).toEqual([
      'a0',
      'b1',
      'c2',
      'a2',
      'b3',
    ]);
  });

  it('a reader leaves a node that is full, and writes stay there', async () => {
    const full = () => refusal(429, 'backlogFull', { 'retry-after': '1' });
    const { client, sent } = scripted([full(), over, full(), run()]);
    await outcomeOf(all(client.run('f', 'r').events()));
    await outcomeOf(client.start('f'));
    expect(sent.map(({ node }) => node).join('')).toBe('abaa');
  });

  it('a forgotten run ends the stream with its error', async () => {
    const { client } = scripted([`event: error\ndata: {"status":404,"error":{"code":"runUnknown","message":""}}\n\n`]);
    await expect(all(client.run('f', 'r').events())).rejects.toMatchObject({ code: 'runUnknown' });
  });

  it('streams that never get beyond their greeting are given up', async () => {
    const { client } = scripted(() => ': conclave\n\n', { timeoutMs: 3_000 });
    await expect(outcomeOf(all(client.run('f', 'r').events()))).rejects.toMatchObject({ code: 'unreachable' });
  });
});
