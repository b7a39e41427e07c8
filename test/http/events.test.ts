import { generateKeyPairSync } from 'node:crypto';
import { connect } from 'node:net';
import { createParser } from 'eventsource-parser';
import type { FastifyInstance } from 'fastify';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { ReportLog } from '../../node/features/observability/host/event-log.ts';
import type { ServerInit } from '../../node/http/server.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import { makeToken } from '../fixtures/tokens.ts';

const path = '/api/v1/cluster/events';
let cluster: MemoryCluster;
/** The test writes the events, since it needs them with exact indexes. */
let reports: ReportLog;
let server: FastifyInstance;
let token: string;
const aborts: AbortController[] = [];

afterEach(() => {
  vi.useRealTimers();
  for (const abort of aborts.splice(0)) abort.abort();
});

async function start(): Promise<void> {
  cluster = await MemoryCluster.start();
  reports = new ReportLog();
  token = cluster.token;
}

const report = (index: number, kind = 'agentPlaced', details = {}): void =>
  reports.append({ index, atMs: 1_700_000_000_000 + index, kind, text: `${kind} at ${index}`, details });

async function listen(eventStream: NonNullable<ServerInit['eventStream']> = {}): Promise<string> {
  server = await cluster.node().serve({ eventStream, reports });
  return server.listen({ host: '127.0.0.1', port: 0 });
}

interface Heard {
  id: string | undefined;
  event: string | undefined;
  data: { index: number };
}

async function follow(url: string, headers: Record<string, string> = {}) {
  const abort = new AbortController();
  aborts.push(abort);
  const response = await fetch(url, {
    headers: url.includes('ticket=') ? headers : { authorization: `Bearer ${token}`, ...headers },
    signal: abort.signal,
  });
  const events: Heard[] = [];
  const comments: string[] = [];
  let ended = false;
  const parser = createParser({
    onEvent: ({ id, event, data }) => void events.push({ id, event, data: JSON.parse(data) as { index: number } }),
    onComment: (text) => void comments.push(text),
  });
  const read = async (): Promise<void> => {
    const decoder = new TextDecoder();
    for await (const bytes of response.body ?? []) parser.feed(decoder.decode(bytes, { stream: true }));
  };
  void read()
    .catch(() => {})
    .then(() => {
      ended = true;
    });
  return { response, events, comments, abort, hasEnded: () => ended };
}

describe('the event stream', () => {
  beforeEach(start);

  it('the stream sends stored events and then new ones, with the log index as id', async () => {
    report(5);
    const { response, events } = await follow((await listen()) + path);
    expect(response.status).toBe(200);
    expect(response.headers.get('content-type')).toContain('text/event-stream');
    expect(response.headers.get('x-conclave-leader')).toBe(cluster.node().id);
    expect(response.headers.get('x-conclave-node')).toBe(cluster.node().id);
    report(6, 'agentActive', { holdersWanted: 3, userData: { someKey: 1 } });
    await expect.poll(() => events).toHaveLength(2);
    expect(events[0]).toMatchObject({ id: '5', event: 'agentPlaced', data: { index: 5, at_ms: 1_700_000_000_005 } });
    expect(events[1]).toMatchObject({
      id: '6',
      event: 'agentActive',
      data: { text: 'agentActive at 6', details: { holders_wanted: 3, user_data: { someKey: 1 } } },
    });
  });

  it('the stream resumes after Last-Event-ID, which overrides ?since=', async () => {
    for (const index of [1, 2, 3, 4]) report(index);
    const url = await listen();
    const byQuery = await follow(`${url}${path}?since=2`);
    const byHeader = await follow(`${url}${path}?since=1`, { 'last-event-id': '3' });
    await expect.poll(() => byQuery.events.map(({ id }) => id)).toEqual(['3', '4']);
    await expect.poll(() => byHeader.events.map(({ id }) => id)).toEqual(['4']);
  });

  it('the stream does not repeat events that the client got from a node that was ahead', async () => {
    report(7);
    const { events } = await follow((await listen()) + path, { 'last-event-id': '9' });
    for (const index of [8, 9, 10]) report(index);
    await expect.poll(() => events.map(({ id }) => id)).toEqual(['10']);
  });

  it('events that only this node saw have no id', async () => {
    report(3);
    const { events } = await follow((await listen()) + path);
    report(0, 'nodeSuspected');
    await expect.poll(() => events).toHaveLength(2);
    expect(events[1]).toMatchObject({ event: 'nodeSuspected', id: undefined });
  });

  it("the log's copy of a node's own event goes to the followers that did not get that event", async () => {
    const own = { index: 0, atMs: 1, kind: 'taskSetAside', text: '', details: {} };
    reports.append({ ...own, number: 1 });
    report(5);
    const url = (await listen()) + path;
    const [stayed, resumed] = [await follow(url), await follow(url, { 'last-event-id': '5' })];
    reports.append({ ...own, number: 2 });
    reports.append({ ...own, index: 6, replaces: [1] });
    reports.append({ ...own, index: 7, replaces: [2] });
    report(8);
    await expect.poll(() => stayed.events.map(({ data }) => data.index)).toEqual([0, 5, 0, 8]);
    await expect.poll(() => resumed.events.map(({ data }) => data.index)).toEqual([0, 6, 8]);
  });

  it('stored events are returned as a list without "follow"', async () => {
    for (const index of [1, 2, 3]) report(index);
    await listen();
    const headers = { authorization: `Bearer ${token}` };
    const all = await server.inject({ url: `${path}?follow=false`, headers });
    expect(all.json().map(({ index }: Heard['data']) => index)).toEqual([1, 2, 3]);
    const since = await server.inject({ url: `${path}?follow=false&since=2`, headers });
    expect(since.json()).toEqual([
      {
        index: 3,
        at_ms: 1_700_000_000_003,
        level: 'info',
        kind: 'agentPlaced',
        text: 'agentPlaced at 3',
        details: {},
      },
    ]);
    for (const query of ['since=x', 'since=-1', 'follow=maybe', 'level=loud']) {
      const bad = await server.inject({ url: `${path}?${query}`, headers });
      expect([bad.statusCode, bad.json().error.code]).toEqual([400, 'bodyMalformed']);
    }
  });

  it('the stream omits events below the requested level', async () => {
    for (const [place, kind] of ['agentPlaced', 'memberDead', 'agentStuck'].entries()) report(place + 1, kind);
    const url = await listen();
    const { events } = await follow(`${url}${path}?level=warn`);
    report(4, 'agentPlaced');
    report(5, 'agentStuck');
    await expect.poll(() => events.map(({ event }) => event)).toEqual(['memberDead', 'agentStuck', 'agentStuck']);
    const headers = { authorization: `Bearer ${token}` };
    const listed = await server.inject({ url: `${path}?follow=false&level=error`, headers });
    expect(listed.json().map(({ index }: Heard['data']) => index)).toEqual([3, 5]);
  });

  it('the stream sends a comment when there are no events', async () => {
    const { comments } = await follow((await listen({ heartbeatMs: 10 })) + path);
    await expect.poll(() => comments).toContain('still here');
  });

  it('the stream refuses clients beyond its limit, and accepts a new one when one has left', async () => {
    const url = await listen({ subscribersMax: 2 });
    const first = await follow(url + path);
    await follow(url + path);
    const third = await follow(url + path);
    expect(third.response.status).toBe(429);
    expect(third.response.headers.get('retry-after')).toBe('1');
    first.abort.abort();
    await expect.poll(async () => (await follow(url + path)).response.status).toBe(200);
  });

  it('the stream drops a client that does not read', async () => {
    const url = await listen({ queueMax: 10 });
    const socket = connect(Number(new URL(url).port), '127.0.0.1');
    socket.write(`GET ${path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${token}\r\n\r\n`);
    await new Promise((resolve) => socket.once('data', resolve));
    socket.pause();
    let closed = false;
    socket.on('close', () => {
      closed = true;
    });
    socket.on('error', () => {});
    const details = { filler: 'x'.repeat(200_000) };
    let index = 0;
    const openConnections = () =>
      new Promise<number>((resolve) => server.server.getConnections((_error, count) => resolve(count)));
    await expect
      .poll(
        async () => {
          report(++index, 'big', details);
          return openConnections();
        },
        { interval: 5, timeout: 60_000 },
      )
      .toBe(0);
    socket.resume();
    await expect.poll(() => closed).toBe(true);
  });

  it('the stream ends for all clients at once when the server closes', async () => {
    const { hasEnded, comments } = await follow((await listen()) + path);
    await expect.poll(() => comments.length).toBeGreaterThan(0);
    const begun = performance.now();
    await server.close();
    expect(performance.now() - begun).toBeLessThan(2_000);
    await expect.poll(hasEnded).toBe(true);
  });
});

describe('the report log', () => {
  const entry = (index: number) => ({ index, atMs: 0, kind: 'k', text: `${index}`, details: {} });

  it('the log keeps the latest reports in order, and forgets the oldest', () => {
    const log = new ReportLog(3);
    for (const index of [1, 2, 3, 4, 5]) log.append(entry(index));
    expect(log.since(0).map(({ index }) => index)).toEqual([3, 4, 5]);
    expect(log.since(4).map(({ index }) => index)).toEqual([5]);
    expect(log.since(9)).toEqual([]);
    expect(log.since(1)).toHaveLength(3);
  });

  it('events that only this node saw keep their place after the report before them', () => {
    const log = new ReportLog();
    for (const index of [1, 0, 2, 0, 3]) log.append(entry(index));
    expect(log.since(1).map(({ index }) => index)).toEqual([0, 2, 0, 3]);
    expect(log.since(2).map(({ index }) => index)).toEqual([0, 3]);
  });

  it('changes of keys are kept apart, so that they displace nothing else', () => {
    const log = new ReportLog(3, 2);
    log.append(entry(1));
    for (const index of [2, 3, 4]) log.append({ ...entry(index), kind: 'kvChanged' });
    log.append(entry(5));
    for (const index of [6, 7]) log.append({ ...entry(index), kind: 'kvChanged' });
    expect(log.since(0).map(({ index }) => index)).toEqual([1, 5, 6, 7]);
    expect(log.since(5).map(({ index }) => index)).toEqual([6, 7]);
  });

  it('subscribers get reports until they leave', () => {
    const log = new ReportLog();
    const heard: number[] = [];
    const leave = log.subscribe(({ index }) => void heard.push(index));
    log.append(entry(1));
    leave();
    log.append(entry(2));
    expect(heard).toEqual([1]);
  });
});

describe('the token of an open stream', () => {
  beforeEach(async () => {
    await start();
    await cluster.listToken('one');
    token = await makeToken({ claims: { jti: 'one' } });
  });

  async function withTicket(url: string): Promise<string> {
    const headers = { authorization: `Bearer ${token}` };
    const { ticket } = (await server.inject({ method: 'POST', url: `${path}/ticket`, headers })).json();
    return `${url}&ticket=${ticket}`;
  }

  it.each(['token', 'ticket'])('a revocation ends the stream of a %s, and no other', async (kind) => {
    const plain = `${await listen()}${path}?level=warn`;
    const url = kind === 'ticket' ? await withTicket(plain) : plain;
    const stream = await follow(url);
    const other = await follow(plain, { authorization: `Bearer ${await makeToken({ claims: { jti: 'two' } })}` });
    await cluster.call('DELETE', '/tokens/one');
    report(1, 'tokenRevoked');
    await expect.poll(stream.hasEnded).toBe(true);
    report(2, 'memberDead');
    await expect.poll(() => other.events).toHaveLength(1);
    expect(stream.events).toEqual([]);
    expect((await follow(url)).response.status).toBe(401);
  });

  it.each(['token', 'ticket'])('the retirement of its key ends the stream of a %s, and no other', async (kind) => {
    token = await makeToken();
    const plain = `${await listen()}${path}?level=warn`;
    const url = kind === 'ticket' ? await withTicket(plain) : plain;
    const stream = await follow(url);
    const { publicKey, privateKey: key } = generateKeyPairSync('ed25519');
    const spki = publicKey.export({ type: 'spki', format: 'der' }).toString('base64');
    await cluster.call('POST', '/keys/rotate', { kind: 'signing', public_key: spki });
    cluster.token = await makeToken({ key });
    await cluster.pass(1_000);
    const other = await follow(plain, { authorization: `Bearer ${cluster.token}` });
    report(1, 'memberDead');
    await expect.poll(() => stream.events).toHaveLength(1);
    await cluster.call('POST', '/keys/retire', { kind: 'signing' });
    report(2, 'memberDead');
    await expect.poll(stream.hasEnded).toBe(true);
    await expect.poll(() => other.events).toHaveLength(2);
    expect(stream.events).toHaveLength(1);
    expect((await follow(url)).response.status).toBe(401);
  });

  it('a revocation that came with a snapshot, and so without an event, ends the stream', async () => {
    const stream = await follow((await listen({ heartbeatMs: 10 })) + path);
    await cluster.call('DELETE', '/tokens/one');
    await expect.poll(stream.hasEnded).toBe(true);
  });

  it.each(['token', 'ticket'])('the expiry of its token ends the stream of a %s, and no other', async (kind) => {
    const plain = `${await listen()}${path}?level=warn`;
    const stream = await follow(kind === 'ticket' ? await withTicket(plain) : plain);
    const other = await follow(plain, { authorization: `Bearer ${await makeToken({ expires: '3h' })}` });
    // The ticket has expired, and its token has not.
    vi.setSystemTime(Date.now() + 600_000);
    report(1, 'memberDead');
    await expect.poll(() => stream.events).toHaveLength(1);
    vi.setSystemTime(Date.now() + 3_600_000);
    report(2, 'memberDead');
    await expect.poll(() => other.events).toHaveLength(2);
    expect(stream.events).toHaveLength(1);
    await expect.poll(stream.hasEnded).toBe(true);
  });

  it('a ticket does not outlive its token', async () => {
    token = await makeToken({ expires: '30s' });
    const url = await withTicket(`${await listen()}${path}?follow=false`);
    vi.setSystemTime(Date.now() + 40_000);
    expect((await fetch(url)).status).toBe(401);
  });
});
