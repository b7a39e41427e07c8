import { text as textOf } from 'node:stream/consumers';
import { describe, expect, it, vi } from 'vitest';
import { isNewWork } from '../../../../node/agents/model/task.ts';
import { merged } from '../../../../node/features/flows/service.ts';
import { fieldText } from '../../../../node/http/json/field-text.ts';
import { errors } from '../../../../node/kernel/model/errors.ts';
import { flow } from '../../../../sdk/flow/flow.ts';
import { makeToken } from '../../../fixtures/tokens.ts';
import { Served } from '../../../http/served.ts';
import { hostFlows } from './flow-node.ts';

const served = new Served('/api/v1');
const json = { 'content-type': 'application/json' };

const echo = flow('echo', async (_run, input) => input, { budget: { tokens: 5 } });
const ask = flow('ask', async (run) => {
  await run.stream('draft', async function* () {
    yield 'line\n\nevent: over';
  });
  return run.approval('Publish?', { text: 'draft' });
});

function deploy() {
  const cluster = hostFlows(served.node);
  cluster.deploy('echo', [echo], 3);
  cluster.deploy('ask', [ask]);
  return cluster;
}

const get = async (path: string) => (await served.send('GET', path)).json();

async function asking(): Promise<string> {
  await served.send('POST', '/flows/ask/runs', { id: 'r' });
  return vi.waitFor(async () => (await get('/approvals')).approvals[0].id, { interval: 5, timeout: 60_000 });
}

const notes = () => served.node.asked.flatMap((one) => (one.type === 'noteRun' ? [one.note] : []));

describe('runs', () => {
  it('the list of flows has their settings and agents', async () => {
    deploy();
    expect((await get('/flows')).flows[0]).toMatchObject({
      name: 'echo',
      main: true,
      budget: { tokens: 5, usd: null, on_limit: 'fail' },
      agents: ['echo-1', 'echo-2', 'echo-3'],
    });
  });

  it('a full disk refuses the start of a run, but not its cancellation', async () => {
    deploy();
    await asking();
    const { intercepts } = served.node;
    const { task } = intercepts;
    intercepts.task = (operation, ...more) =>
      isNewWork(operation.task) || task === undefined ? errors.diskFull({ node: 'node-1' }) : task(operation, ...more);
    expect((await served.send('POST', '/flows/echo/runs', {})).statusCode).toBe(507);
    expect((await served.send('POST', '/flows/ask/runs/r/cancel', {})).statusCode).toBe(200);
  });

  it('an input stays as it was written, and a repeated start finds its run', async () => {
    deploy();
    const start = (input: string) => served.send('POST', '/flows/echo/runs', `{"input":${input},"id":"r"}`, json);
    const input = '{"b":1.0,"2":0.12345678901234567890}';
    expect((await start(input)).statusCode).toBe(201);
    expect((await start(input.replace(',', ',\n  '))).statusCode).toBe(200);
    expect((await start('2')).json().error.code).toBe('runExists');
    const { payload } = await served.send('GET', '/flows/echo/runs/r?wait_ms=25000');
    expect(payload).toContain(`"input":${input},"result":{`);
    expect(JSON.parse(payload)).toMatchObject({ status: 'succeeded', started_by: 'operator' });
  });

  it('an input of 16 MiB is taken, and a larger one is refused', async () => {
    deploy();
    const start = (bytes: number) => served.send('POST', '/flows/nothing/runs', { input: 'x'.repeat(bytes - 2) });
    expect((await start(16 << 20)).json().error.code).toBe('flowUnknown');
    expect((await start((16 << 20) + 1)).json().error.code).toBe('bodyTooLarge');
  });

  it('a run continues the trace of its start', async () => {
    const cluster = deploy();
    const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
    await served.send('POST', '/flows/ask/runs', { id: 'r' }, { traceparent });
    expect(await cluster.service.detail({ agent: 'ask-1', run: 'r' })).toMatchObject({ traceparent });
  });

  it('pages list each run of all agents once, from the newest', async () => {
    deploy();
    for (const id of 'abcde') await served.send('POST', '/flows/echo/runs', { id });
    await asking();
    const pages: string[] = [];
    for (let before = ''; before !== '&before=null';) {
      const { runs, next } = await get(`/runs?flow=echo&limit=2${before}`);
      pages.push(runs.map(({ id }: { id: string }) => id).join(''));
      before = `&before=${next}`;
    }
    expect(pages).toEqual(['ed', 'cb', 'a']);
    expect((await get('/runs?status=waiting,failed')).runs).toMatchObject([{ id: 'r' }]);
    expect((await get('/runs?status=done')).error.message).toContain('"status" must be');
  });

  it('a page ends where the list of an agent was cut', () => {
    const cut = Array.from({ length: 1_000 }, (_, at) => at);
    const { items, hasMore } = merged([cut, [5_000]], (a, b) => a - b, 2_000);
    expect([items.at(-1), hasMore]).toEqual([999, true]);
  });

  it('a token for a type reaches no flow, run or approval of another type', async () => {
    deploy();
    const approval = await asking();
    served.token = await makeToken({ audience: 'conclave', claims: { role: 'operate', agent_type: 'echo' } });
    expect((await served.send('POST', '/flows/echo/runs', { id: 'own' })).statusCode).toBe(201);
    expect((await get('/flows')).flows).toMatchObject([{ name: 'echo' }]);
    expect((await get('/runs')).runs).toMatchObject([{ id: 'own' }]);
    expect((await get('/approvals')).approvals).toEqual([]);
    for (const path of ['/flows/ask/runs', '/flows/ask:ask/runs/r/cancel']) {
      expect((await served.send('POST', path)).json().error.code).toBe('flowUnknown');
    }
    const answer = await served.send('POST', `/approvals/${approval}`, { approved: true });
    expect(answer.json().error.code).toBe('approvalUnknown');
  });
});

describe('the audit of runs', () => {
  it('an answer is acknowledged only with its note, which a repeated request sends under the same key', async () => {
    deploy();
    const approval = await asking();
    const answer = () => served.send('POST', `/approvals/${approval}`, { approved: true });
    served.node.intercepts.noteRun = () => errors.outcomeUnknown({ what: 'command' });
    expect((await answer()).json().error.code).toBe('auditMissing');
    delete served.node.intercepts.noteRun;
    expect((await answer()).statusCode).toBe(200);
    expect(notes()[0]).toMatchObject({ event: 'approvalGiven', details: { by: 'operator', run: 'r', approval } });
    expect(notes()[1]).toEqual(notes()[0]);
    expect((await served.cluster.call('GET', '/audit')).entries).toMatchObject([
      { kind: 'approvalGiven', requester: { name: 'operator' } },
    ]);
    expect((await get('/flows/ask/runs/r?wait_ms=25000')).result).toEqual({ approved: true, by: 'operator' });
  });

  it('only the same request repeats an answer, and an equal one of another person still writes the missing note', async () => {
    deploy();
    const approval = await asking();
    const answer = async (key: string, comment = 'fine') => {
      const sent = await served.send(
        'POST',
        `/approvals/${approval}`,
        { approved: true, comment },
        { 'idempotency-key': key },
      );
      return sent.json().error?.code ?? 'ok';
    };
    served.node.intercepts.noteRun = () => errors.outcomeUnknown({ what: 'command' });
    expect(await answer('ada')).toBe('auditMissing');
    delete served.node.intercepts.noteRun;
    expect(await answer('bob')).toBe('approvalAnswered');
    expect(notes()).toHaveLength(2);
    expect([await answer('ada', 'other'), await answer('ada')]).toEqual(['approvalAnswered', 'ok']);
    const { steps } = await get('/flows/ask/runs/r');
    expect(steps.at(-1).answer).toEqual({ approved: true, by: 'operator', comment: 'fine' });
  });

  it('each round of cancellation and retry has keys of its own, and a stale retry changes nothing', async () => {
    const cluster = deploy();
    await asking();
    const post = async (what: string, body = {}) =>
      (await served.send('POST', `/flows/ask/runs/r/${what}`, body)).json();
    const { ended_at } = await post('cancel');
    await post('cancel');
    expect((await post('retry', { ended_at })).ended_at).toBeNull();
    await vi.waitFor(async () => expect((await get('/flows/ask/runs/r')).status).toBe('waiting'), { timeout: 60_000 });
    // The second end has another time on the cluster's clock.
    await cluster.pause(1);
    await post('cancel');
    expect((await post('retry', { ended_at })).status).toBe('cancelled');
    const distinct = new Map(notes().map(({ event, key }) => [event + key, event]));
    expect([...distinct.values()]).toEqual(['runCancelled', 'runRetried', 'runCancelled']);
  });
});

describe('the stream of a run', () => {
  const path = '/flows/ask/runs/r/events';
  const lines = (text: string, field: string) => text.match(new RegExp(`(?<=^${field}: ).*`, 'gm'));
  const polls = () => served.node.asked.filter((one) => one.type === 'query' && one.question.includes('"events"'));
  /** Its answer comes when the stream has begun. */
  const streamRequest = (after = 0) => ({
    url: `/api/v1${path}?after=${after}`,
    headers: { authorization: `Bearer ${served.token}` },
    payloadAsStream: true,
  });

  async function follow(init: Parameters<Served['node']['serve']>[0] = {}) {
    served.server = await served.node.serve(init);
    deploy();
    const approval = await asking();
    const text = served.send('GET', path).then(({ payload }) => payload);
    await vi.waitFor(() => expect(polls().length).toBeGreaterThan(1), { interval: 5, timeout: 60_000 });
    return { approval, text };
  }

  it('the stream waits out an agent that is not ready, and resumes after a position', async () => {
    const { approval, text } = await follow({ runStreams: { retryMs: 1 } });
    const { query } = served.node.intercepts;
    let refusals = 3;
    served.node.intercepts.query = (one, ...more) =>
      (refusals-- > 0 ? errors.agentNotReady(one) : query?.(one, ...more)) as never;
    await served.send('POST', `/approvals/${approval}`, { approved: true });
    const all = await text;
    expect(refusals).toBeLessThan(0);
    expect(lines(all, 'event')?.join()).toBe('started,opened,piece,closed,opened,closed,ended,over');
    expect(lines(all, 'id')?.join('')).toBe('1234567');
    const resumed = await served.send('GET', `${path}?after=1`, undefined, { 'last-event-id': '5' });
    expect(lines(resumed.payload, 'id')).toEqual(['6', '7']);
  });

  it('followers at the same position share a query, and each gets all events', async () => {
    deploy();
    const approval = await asking();
    const streams = await Promise.all(Array.from({ length: 50 }, () => served.server.inject(streamRequest(5))));
    expect(polls().length).toBeLessThan(streams.length / 2);
    await served.send('POST', `/approvals/${approval}`, { approved: true });
    for (const one of streams) expect(lines(await textOf(one.stream()), 'event')?.join()).toBe('closed,ended,over');
  });

  it('a follower that connects after a retry is not ended by a query from before it', async () => {
    deploy();
    await asking();
    await served.send('POST', '/flows/ask/runs/r/cancel');
    const { query } = served.node.intercepts;
    const [read, held] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    served.node.intercepts.query = async (one, ...more) => {
      const answer = (await query?.(one, ...more)) as Uint8Array;
      if (!one.question.includes('"events"')) return answer;
      read.resolve();
      return held.promise.then(() => answer);
    };
    const early = served.send('GET', path);
    await read.promise;
    await served.send('POST', '/flows/ask/runs/r/retry', {});
    const late = await served.server.inject(streamRequest());
    held.resolve();
    expect(lines((await early).payload, 'event')).not.toContain('retried');
    await served.send('POST', '/flows/ask/runs/r/cancel');
    expect(lines(await textOf(late.stream()), 'event')).toContain('retried');
  });

  it('the stream ends when its token is revoked', async () => {
    await served.cluster.listToken('one');
    served.token = await makeToken({ claims: { jti: 'one' } });
    const { text } = await follow({ runStreams: { heartbeatMs: 5 } });
    await served.cluster.call('DELETE', '/tokens/one');
    expect(await text).toMatch(/event: error\ndata: .*it was revoked.*\n\n$/);
  });

  it('a node refuses streams beyond its limit, and ends the open ones when it stops', async () => {
    const { text } = await follow({ runStreams: { streamsMax: 1 } });
    expect((await get(path)).error.code).toBe('backlogFull');
    await served.server.close();
    expect(lines(await text, 'event')?.at(-1)).toBe('opened');
  });
});

it.each([
  ['{"input": [1.0, "a b"] }', '[1.0,"a b"]'],
  ['{"id":"\\"input\\":1,", "a":{"input":2}, "input":"}\\\\"}', '"}\\\\"'],
  ['{"input":1,"inp\\u0075t":2}', '2'],
  ['{"a":["input"]}', undefined],
  ['{ }', undefined],
])('the field "input" of %s has the text %s', (body, text) => {
  expect(fieldText(body, 'input')).toBe(text);
});
