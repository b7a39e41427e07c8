import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { publicKeyOf } from '../../../../node/features/sites/host/channel.ts';
import type { JoinFailure } from '../../../../node/features/sites/model.ts';
import { formatSiteInvitation, parseSiteInvitation } from '../../../../node/lib/site-invitation-text.ts';
import { atNode, run } from '../../../cli/run.ts';
import { MemoryCluster } from '../../../fixtures/memory-cluster.ts';
import { freePorts } from '../../../ports.ts';

const here = atNode();
const transport = () => here.node.services.siteTransport;
const homeOf = async () => (await here.node.send('GET', '/api/v1/cluster/home')).json();

/** Starts another cluster, and returns its invitation for the site `eu-1`. */
async function invited(): Promise<string> {
  const home = await MemoryCluster.start();
  return formatSiteInvitation(parseSiteInvitation((await run([home.node().url], 'site', 'invite', 'eu-1')).out));
}

describe('site invite', () => {
  it('prints one line, whose secret the log gets only as a hash, and says how other hosts can join', async () => {
    const { out, err } = await here.conclave('site', 'invite', 'eu-1', '--expires', '15m');
    expect(out).toMatch(/^npx conclave site join conclave-site-[\w-]+\n$/);
    const { id, secret, homeKey } = parseSiteInvitation(out);
    const [logged] = here.node.askedFor('siteInvite');
    const secretHash = createHash('sha256').update(secret).digest('hex');
    expect(logged).toMatchObject({ validMs: 900_000, invitation: { id, site: 'eu-1', secretHash } });
    expect(publicKeyOf(logged?.invitation.homeKey ?? '')).toBe(homeKey);
    expect(err).toContain('--site-address 7100');
  });

  it("gives the site a relay's address without its secret, and makes no invitation if the relay fails", async () => {
    // Nothing listens there.
    const relay = `127.0.0.1:${await freePorts()}`;
    const options = ['--address', 'https://sites.test', '--relay', `a-secret-of-the-relay@${relay}`];
    vi.spyOn(transport(), 'tryRelay').mockResolvedValueOnce(undefined);
    const { out } = await here.conclave('site', 'invite', 'eu-1', ...options);
    expect(parseSiteInvitation(out).addresses).toEqual(['wss://sites.test', `ws://${relay}`]);
    expect((await here.conclave('site', 'invite', 'us-1', ...options)).err).toMatch(/^relayUnreachable: /);
    expect((await here.conclave('site', 'invite', 'us-1', '--relay', relay)).err).toMatch(/^bodyMalformed: /);
    expect((await here.cluster.call('GET', '/sites')).sites).toMatchObject([{ site: 'eu-1' }]);
  });
});

describe('site join', () => {
  it('stores what the transport returns with the allowance, and uses the same key when it is repeated', async () => {
    const text = await invited();
    const redeem = vi.spyOn(transport(), 'redeem');
    expect((await here.conclave('site', 'join', text, '--code', 'yes')).out).toContain('Home may');
    expect(await homeOf()).toMatchObject({ site: 'eu-1', allow: { code: true } });
    expect((await here.conclave('site', 'join', text)).code).toBe(0);
    expect(redeem.mock.calls[1]).toEqual(redeem.mock.calls[0]);
  });

  it('does not spend the invitation when it is mistyped, its own, a second home, or has options for a new cluster', async () => {
    const own = formatSiteInvitation(parseSiteInvitation((await here.conclave('site', 'invite', 'eu-1')).out));
    await here.conclave('site', 'join', await invited());
    const text = await invited();
    const redeem = vi.spyOn(transport(), 'redeem');
    const cases: [string[], number, RegExp][] = [
      [[`${text}0`], 2, /^The invitation is mistyped or incomplete/],
      [['--file', join(here.directory, 'none')], 2, /^The invitation cannot be read/],
      [[own], 1, /^homeIsSelf: /],
      [[text], 1, /^homeExists: /],
      [[text, '--nodes', '1'], 2, /"--nodes" is for a new one/],
    ];
    for (const [words, code, message] of cases)
      expect(await here.conclave('site', 'join', ...words)).toMatchObject({
        code,
        err: expect.stringMatching(message),
      });
    expect(redeem).not.toHaveBeenCalled();
  });

  it.each<[JoinFailure, RegExp]>([
    [{ kind: 'refused', reason: 'invitationExpired' }, /^homeRefuses: .*it has expired/],
    [{ kind: 'refused', reason: 'invitationUsedUp' }, /^homeRefuses: .*another cluster has used it/],
    [{ kind: 'refused', reason: 'constructor' }, /^homeUnreachable: .*cannot decide now/],
    [{ kind: 'foreign', reason: 'there' }, /^homeForeign: .*The secret was not sent/],
    [{ kind: 'proxy', reason: 'there' }, /^tunnelRefused: /],
    [{ kind: 'unreachable', reason: 'there' }, /^homeUnreachable: .*\(there\)/],
  ])('changes nothing after %o', async (failure, message) => {
    const text = await invited();
    vi.spyOn(transport(), 'redeem').mockResolvedValue(failure);
    expect(await here.conclave('site', 'join', text)).toMatchObject({ code: 1, err: expect.stringMatching(message) });
    expect((await homeOf()).error.code).toBe('homeUnknown');
  });
});
