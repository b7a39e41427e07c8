import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { byteStreamOf, secure } from '../../../../node/features/sites/host/channel.ts';
import { readCredentials } from '../../../../node/features/sites/host/dial.ts';
import { strangersMax } from '../../../../node/features/sites/host/links.ts';
import { limits, linkPath } from '../../../../node/features/sites/host/protocol.ts';
import { startRelay } from '../../../../node/features/sites/host/relay.ts';
import { closedAddress, End, HomeLog, newSeed, pollOptions, startSilence, startSite } from './stage.ts';
import { startProxy } from './tunnel-proxy.ts';

/** Many WebSocket messages. */
const largeBytes = 64 * limits.chunkBytes + 1;
async function startHome(log = new HomeLog()) {
  const home = new End(log.ask);
  return { log, home, address: await home.listen() };
}

/** Opens a link, and has a frame of the largest size cross it in each direction, between small ones. */
async function expectLink(home: End, site: End, dial: Parameters<End['links']['run']>[0]): Promise<string> {
  site.links.run(dial);
  await site.next('linkOpened');
  const { link, siteId } = await home.next('linkAccepted');
  expect(siteId).toBe('i1');
  const frames = [Buffer.from('plain words'), randomBytes(largeBytes), Buffer.from('last')];
  for (const bytes of frames) {
    site.links.run({ type: 'sendFrame', link: 'l1', bytes });
    home.links.run({ type: 'sendFrame', link, bytes });
  }
  for (const end of [home, site]) {
    await expect.poll(() => end.frames().length, pollOptions).toBe(3);
    expect(end.frames().map((frame, at) => frames[at]?.equals(frame))).toEqual([true, true, true]);
  }
  return link;
}

async function openSocket(address: string): Promise<WebSocket> {
  const socket = new WebSocket(address + linkPath({ cluster: 'home', id: 'i1' }));
  onTestFinished(() => socket.terminate());
  await once(socket, 'open');
  return socket;
}

describe('a link', () => {
  test('carries frames in order, shows life during a large one, and delivers the last before it closes', async () => {
    const { log, home, address } = await startHome();
    const { site, join } = startSite();
    const link = await expectLink(home, site, await join(log.invitation(address)));
    expect(site.events.some((event) => event.type === 'linkFrame' && event.bytes.length === 0)).toBe(true);
    home.links.run({ type: 'sendFrame', link, bytes: Buffer.from('removed') });
    home.links.run({ type: 'closeLink', link });
    site.links.run({ type: 'sendFrame', link: 'l1', bytes: Buffer.from('too late') });
    await site.next('linkClosed');
    expect(site.frames().at(-1)?.toString()).toBe('removed');
    expect(home.frames()).toHaveLength(3);
  });

  test('is found behind addresses that refuse or stay silent, and the site keeps the one that works first', async () => {
    const { log, address } = await startHome();
    const others = [await closedAddress(), await startSilence()];
    expect((await startSite().join(log.invitation(...others, address))).addresses).toEqual([address, ...others]);
  });

  test('tells the site of new nodes of home, one of which takes over when the first has died', async () => {
    const first = await startHome();
    const second = await startHome(first.log);
    const { site, join, kept } = startSite();
    const dial = await join(first.log.invitation(first.address));
    site.links.run(dial);
    await first.home.next('linkAccepted');
    first.home.addresses = [first.address, second.address, 'file:///etc/passwd'];
    first.home.links.follow([]);
    await expect.poll(() => kept, pollOptions).toEqual([{ siteId: 'i1', addresses: [first.address, second.address] }]);
    await first.home.links.stop();
    await site.next('linkClosed');
    site.links.run({ ...dial, link: 'l2', addresses: kept[0]?.addresses ?? [] });
    await second.home.next('linkAccepted');
  });

  test('goes to another node when the first reaches no leader', async () => {
    const { log, home, address } = await startHome();
    const cutOff = await startHome(Object.assign(new HomeLog(), { hasLeader: false }));
    const { site, join } = startSite();
    site.links.run({ ...(await join(log.invitation(address))), addresses: [cutOff.address, address] });
    await home.next('linkAccepted');
    expect(cutOff.home.events).toEqual([]);
  });

  test("is refused for a key other than the site's", async () => {
    const { log, home, address } = await startHome();
    const { site, join } = startSite();
    const dial = await join(log.invitation(address));
    site.links.run({
      ...dial,
      credentials: JSON.stringify({ ...readCredentials(dial.credentials), siteKey: newSeed() }),
    });
    expect((await site.next('linkClosed')).reason).toBe('home refuses the link (keyUnknown)');
    expect(home.events).toEqual([]);
  });

  test('is closed when the other side does not read, so that the sender holds a bounded number of bytes', async () => {
    const { log, home, address } = await startHome();
    const { siteKey } = readCredentials((await startSite().join(log.invitation(address))).credentials);
    const channel = await secure(byteStreamOf(await openSocket(address)), 'site', siteKey);
    channel.sendControl({ type: 'link' });
    const { link } = await home.next('linkAccepted');
    const bytes = Buffer.alloc(limits.frameBytes);
    for (let sent = 0; sent <= 2 * limits.unsentBytes; sent += bytes.length)
      home.links.run({ type: 'sendFrame', link, bytes });
    expect((await home.next('linkClosed')).reason).toBe('the other side does not read what is sent');
  });
});

describe('the port for sites', () => {
  test('serves no API', async () => {
    const { address } = await startHome();
    expect((await fetch(`${address.replace('ws', 'http')}/api/v1/cluster/status`)).status).toBe(426);
  });

  test('takes no frame and no large greeting from a caller that is not accepted', async () => {
    const { home, address } = await startHome();
    const open = async () => secure(byteStreamOf(await openSocket(address)), 'site', newSeed());
    const [early, wordy] = [await open(), await open()];
    early.sendFrame(Buffer.from('intent'));
    wordy.sendControl({ type: 'join', secret: 'x'.repeat(limits.controlBytes) });
    for (const channel of [early, wordy])
      await expect(channel.receive()).rejects.toThrow('the other side closed the connection');
    expect(home.events).toEqual([]);
  });

  test('drops the oldest silent caller when there are too many, and still takes a site', async () => {
    const { log, address } = await startHome();
    const silent: WebSocket[] = [];
    for (let count = 0; count < strangersMax; count++) silent.push(await openSocket(address));
    await startSite().join(log.invitation(address));
    await expect.poll(() => silent[0]?.readyState, pollOptions).toBe(WebSocket.CLOSED);
  });
});

describe('an invitation', () => {
  test('may be redeemed again with the same key, and not with another', async () => {
    const { log, address } = await startHome();
    const [{ site }, seed] = [startSite(), newSeed()];
    const redeem = (key: string) => site.links.redeem(log.invitation(address), key);
    expect(await redeem(seed)).toEqual(await redeem(seed));
    expect(await redeem(newSeed())).toEqual({ kind: 'refused', reason: 'invitationUsedUp' });
  });

  test.each([
    ['another cluster', { cluster: 'other' }, { kind: 'foreign', reason: expect.stringContaining('another cluster') }],
    ["a cluster without home's key", {}, { kind: 'foreign', reason: expect.stringContaining("not have home's key") }],
    ['a home that has forgotten it', { homeKey: undefined }, { kind: 'refused', reason: 'invitationUnknown' }],
  ])('is not shown to %s', async (_name, difference, failure) => {
    const { log, address } = await startHome(Object.assign(new HomeLog(), difference));
    expect(await startSite().site.links.redeem(new HomeLog().invitation(address), newSeed())).toEqual(failure);
    expect(log.offered).toEqual([]);
  });

  test('names each address at which nothing answers', async () => {
    const address = await closedAddress();
    const failure = await startSite().site.links.redeem(new HomeLog().invitation(address), newSeed());
    expect(failure).toEqual({ kind: 'unreachable', reason: `${address.slice(5)}: connection refused` });
  });
});

describe('a proxy', () => {
  test('carries a link with a password, and sees ciphertext only', async () => {
    const { log, home, address } = await startHome();
    const proxy = await startProxy('ada:p@ss');
    const { site, join } = startSite({ CONCLAVE_SITE_PROXY: `http://ada:p%40ss@${proxy.host}` });
    await expectLink(home, site, await join(log.invitation(address)));
    expect(proxy.targets).toEqual([address.slice(5), address.slice(5)]);
    const seen = Buffer.concat(proxy.seen);
    expect(seen.length).toBeGreaterThan(largeBytes);
    expect(seen.includes('plain words')).toBe(false);
  });

  test.each([
    ['ada:wrong@', '127.0.0.1:1', 'the proxy does not accept the password (HTTP 407)'],
    ['', '127.0.0.1:1', 'the proxy wants a password (HTTP 407)'],
    ['ada:right@', 'home.invalid:7100', 'the proxy refuses (HTTP 403)'],
  ])('that refuses the login "%s" for %s is named, without the password', async (login, target, why) => {
    const proxy = await startProxy('ada:right');
    const { site } = startSite({ CONCLAVE_SITE_PROXY: `http://${login}${proxy.host}` });
    const failure = await site.links.redeem(new HomeLog().invitation(`ws://${target}`), newSeed());
    expect(failure).toEqual({ kind: 'proxy', reason: `${target} through the proxy ${proxy.host}: ${why}` });
  });
});

describe('a relay', () => {
  const secret = 'a-secret-of-the-relay';
  async function open(port = 0) {
    const relay = await startRelay({ host: '127.0.0.1', port, secret, log: () => {}, limits: { callerWaitMs: 20 } });
    onTestFinished(() => relay.close());
    return { ...relay, host: `127.0.0.1:${relay.port}` };
  }

  test('joins a site to a home that has no open port, also after its restart', async () => {
    const [log, relay] = [new HomeLog(), await open()];
    const home = new End(log.ask);
    home.links.follow([{ relay: `${secret}@${relay.host}`, cluster: 'home' }]);
    const { site, join } = startSite();
    const dial = await join(log.invitation(`ws://${relay.host}`));
    await relay.close();
    await expect.poll(() => home.lines.at(-1), pollOptions).toContain('sites cannot call this node at the relay');
    await open(relay.port);
    await expect.poll(() => home.lines.at(-1), pollOptions).toContain('answers again');
    const link = await expectLink(home, site, dial);
    home.links.run({ type: 'closeLink', link });
    await site.next('linkClosed');
    expect(home.lines.join()).not.toContain(secret);
  });

  test("passes on home's refusal", async () => {
    const [log, relay] = [Object.assign(new HomeLog(), { homeKey: undefined }), await open()];
    new End(log.ask).links.follow([{ relay: `${secret}@${relay.host}`, cluster: 'home' }]);
    const failure = await startSite().site.links.redeem(new HomeLog().invitation(`ws://${relay.host}`), newSeed());
    expect(failure).toEqual({ kind: 'refused', reason: 'invitationUnknown' });
  });

  test('serves only homes that know its secret, and tells a site that none waits', async () => {
    const { host } = await open();
    const { links } = new End(() => {});
    expect(await links.tryRelay(`${secret}@${host}`, 'other')).toBeUndefined();
    expect(await links.tryRelay(`another-secret-of-it@${host}`, 'home')).toBe(
      `${host}: the relay does not accept the secret`,
    );
    const { site } = startSite();
    const credentials = JSON.stringify({ version: 1, cluster: 'home', homeKey: '', siteKey: newSeed(), invited: [] });
    site.links.run({
      type: 'dialHome',
      link: 'l1',
      siteId: 'i1',
      credentials,
      addresses: [`ws://${host}`],
    });
    expect((await site.next('linkClosed')).reason).toBe(`${host}: no node of home waits at this relay`);
  });
});
