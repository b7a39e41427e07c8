import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { publicKeyOf } from '../../../../node/features/sites/host/channel.ts';
import { Links } from '../../../../node/features/sites/host/links.ts';
import type { Ask, LinkNode } from '../../../../node/features/sites/host/protocol.ts';
import type { SiteInvitation } from '../../../../node/lib/site-invitation-text.ts';

export const pollOptions = { timeout: 60_000, interval: 5 };
export const newSeed = (): string => randomBytes(32).toString('base64url');

type LinkEvent = Parameters<LinkNode['dispatch']>[0];

/** The transport of one node, in front of a core that only notes what it is told. */
export class End {
  readonly links: Links;
  readonly events: LinkEvent[] = [];
  readonly lines: string[] = [];
  addresses: string[] = [];

  constructor(ask: (operation: never) => unknown, proxyVariables: LinkNode['proxyVariables'] = {}) {
    this.links = new Links({
      ask: (async (operation: never) => ask(operation)) as Ask,
      dispatch: (event) => this.events.push(event),
      addresses: () => this.addresses,
      proxyVariables,
      isInContainer: false,
      lookup: undefined,
      log: (_level, text) => this.lines.push(text),
    });
    onTestFinished(() => this.links.stop());
  }

  async listen(): Promise<string> {
    return `ws://127.0.0.1:${await this.links.listen({ host: '127.0.0.1', port: 0 })}`;
  }

  /** Waits for the first event of a type, and takes it. */
  async next<T extends LinkEvent['type']>(type: T): Promise<Extract<LinkEvent, { type: T }>> {
    const find = (): number => this.events.findIndex((event) => event.type === type);
    await vi.waitUntil(() => find() !== -1, pollOptions);
    return this.events.splice(find(), 1)[0] as Extract<LinkEvent, { type: T }>;
  }

  /** The frames that have arrived, without the signs of life. */
  frames(): Buffer[] {
    return this.events.flatMap((one) =>
      one.type === 'linkFrame' && one.bytes.length > 0 ? [Buffer.from(one.bytes)] : [],
    );
  }
}

/** The log of a home with one invitation. */
export class HomeLog {
  cluster = 'home';
  homeKey: string | undefined = newSeed();
  publicKey: string | undefined;
  hasLeader = true;
  readonly secret = randomBytes(16).toString('base64url');
  /** The hashes of all secrets that have reached home. */
  readonly offered: string[] = [];

  readonly ask = (operation: { type: string; secretHash: string; publicKey: string }) => {
    const refusal = (code: string) => ({ ok: false, error: { code } });
    if (!this.hasLeader) return refusal('leaderUnknown');
    const { cluster, homeKey, publicKey } = this;
    if (operation.type === 'siteKey') return { ok: true, result: { cluster, homeKey, publicKey } };
    this.offered.push(operation.secretHash);
    if (operation.secretHash !== createHash('sha256').update(this.secret).digest('hex'))
      return refusal('invitationUnknown');
    this.publicKey ??= operation.publicKey;
    return this.publicKey === operation.publicKey ? { ok: true } : refusal('invitationUsedUp');
  };

  invitation(...addresses: string[]): SiteInvitation {
    return {
      cluster: 'home',
      id: 'i1',
      site: 'eu-1',
      homeKey: publicKeyOf(this.homeKey ?? ''),
      secret: this.secret,
      addresses,
    };
  }
}

/** A site's node. `kept`: the lists of addresses that it has written into its log. */
export function startSite(proxyVariables: LinkNode['proxyVariables'] = {}) {
  const kept: { siteId: string; addresses: string[] }[] = [];
  const site = new End(
    ({ siteId, addresses }: (typeof kept)[number]) => kept.push({ siteId, addresses }),
    proxyVariables,
  );
  const join = async (invitation: SiteInvitation) => {
    const redeemed = await site.links.redeem(invitation, newSeed());
    if ('kind' in redeemed) throw new Error(redeemed.reason);
    return { type: 'dialHome', link: 'l1', siteId: invitation.id, ...redeemed } as const;
  };
  return { site, kept, join };
}

/** A server on loopback that accepts connections and never answers. */
export async function startSilence(): Promise<string> {
  const server = createServer().on('upgrade', (_request, socket) => {
    socket.on('error', () => {});
    onEnd.push(() => socket.destroy());
  });
  const onEnd: (() => unknown)[] = [() => server.close()];
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void onEnd.map((end) => end()));
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** The address of a port on loopback that was open a moment ago. */
export async function closedAddress(): Promise<string> {
  const gone = new End(() => {});
  const address = await gone.listen();
  await gone.links.stop();
  return address;
}
