import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sitesErrors } from '../../../../node/features/sites/codes.ts';
import { publicKeyOf } from '../../../../node/features/sites/host/channel.ts';
import type { JoinFailure } from '../../../../node/features/sites/model.ts';
import { formatSiteInvitation, parseSiteInvitation } from '../../../../node/lib/site-invitation-text.ts';
import { HomeLog } from '../../../features/sites/host/stage.ts';
import { fakeTransport, homeView } from '../../../http/sites/site-answers.ts';
import { atNode } from '../../run.ts';

const here = atNode();
const asked = (type: string) => here.node.asked.filter((operation) => operation.type === type);
const invitation = new HomeLog().invitation('ws://127.0.0.1:1');
const text = formatSiteInvitation(invitation);

function spyOn<M extends 'redeem' | 'tryRelay'>(method: M) {
  const spy = vi.spyOn(fakeTransport, method as 'redeem');
  onTestFinished(() => spy.mockRestore());
  return spy;
}

function haveNoHome(): void {
  here.node.answers.home = () => {
    throw sitesErrors.homeUnknown({});
  };
}

describe('site invite', () => {
  it('prints one line, whose secret the log gets only as a hash, and says how other hosts can join', async () => {
    const { out, err } = await here.conclave('site', 'invite', 'eu-1', '--expires', '15m');
    expect(out).toMatch(/^npx conclave site join conclave-site-[\w-]+\n$/);
    const { id, secret, homeKey } = parseSiteInvitation(out);
    const [logged] = asked('siteInvite') as { invitation: { homeKey: string } }[];
    const secretHash = createHash('sha256').update(secret).digest('hex');
    expect(logged).toMatchObject({ validMs: 900_000, invitation: { id, site: 'eu-1', secretHash } });
    expect(publicKeyOf(logged?.invitation.homeKey ?? '')).toBe(homeKey);
    expect(err).toContain('--site-address 7100');
  });

  it("gives the site a relay's address without its secret, and makes no invitation if the relay fails", async () => {
    const options = ['--address', 'https://sites.test', '--relay', 'a-secret-of-the-relay@meet.test:7100'];
    const { out } = await here.conclave('site', 'invite', 'eu-1', ...options);
    expect(parseSiteInvitation(out).addresses).toEqual(['wss://sites.test', 'ws://meet.test:7100']);
    spyOn('tryRelay').mockResolvedValue('connection refused' as never);
    expect((await here.conclave('site', 'invite', 'us-1', ...options)).err).toMatch(/^relayUnreachable: /);
    expect((await here.conclave('site', 'invite', 'us-1', '--relay', 'meet.test:7100')).err).toMatch(
      /^bodyMalformed: /,
    );
    expect(asked('siteInvite')).toHaveLength(1);
  });
});

describe('site join', () => {
  it('stores what the transport returns with the allowance, and uses the same key when it is repeated', async () => {
    haveNoHome();
    const redeem = spyOn('redeem');
    expect((await here.conclave('site', 'join', text, '--code', 'yes')).out).toContain('Home may');
    const home = { cluster: 'home', site: 'eu-1', siteId: 'i1', credentials: 'keys' };
    expect(asked('homeJoin')).toMatchObject([{ home, allow: { code: true } }]);
    here.node.answers.home = () => homeView({ siteId: 'i1' });
    expect((await here.conclave('site', 'join', text)).code).toBe(0);
    expect(redeem.mock.calls[1]).toEqual(redeem.mock.calls[0]);
  });

  it('does not spend the invitation when it is mistyped, its own, a second home, or has options for a new cluster', async () => {
    const redeem = spyOn('redeem');
    const { cluster } = parseSiteInvitation((await here.conclave('site', 'invite', 'eu-1')).out);
    const cases: [string[], number, RegExp][] = [
      [[`${text}0`], 2, /^The invitation is mistyped or incomplete/],
      [['--file', join(here.directory, 'none')], 2, /^The invitation cannot be read/],
      [[formatSiteInvitation({ ...invitation, cluster })], 1, /^homeIsSelf: /],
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
    haveNoHome();
    spyOn('redeem').mockResolvedValue(failure);
    expect(await here.conclave('site', 'join', text)).toMatchObject({ code: 1, err: expect.stringMatching(message) });
    expect(asked('homeJoin')).toEqual([]);
  });
});
