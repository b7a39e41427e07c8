import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { defineSection, type Form, setting, type ValuesOf } from '../../../config/setting.ts';
import { toSiteAddress } from '../../../lib/site-invitation-text.ts';

/** Without a host, the port is on all addresses. */
interface Port {
  host: string | undefined;
  port: number;
}

const announcedMax = 8;

const listenedPort: Form<Port> = {
  type: '`port` or `ip:port`',
  parse(text) {
    const [, inBrackets, plain, digits] = /^(?:(?:\[(.+)\]|([\d.]+)):)?([1-9]\d{0,4})$/.exec(text) ?? [];
    const host = inBrackets ?? plain;
    const isValid = Number(digits) <= 65_535 && (host === undefined || isIP(host) !== 0);
    return isValid ? { host, port: Number(digits) } : undefined;
  },
  problem: 'neither a port nor an IP address with a port',
};

export const siteSettings = defineSection('Remote sites', {
  listen: setting.optional({
    variable: 'CONCLAVE_SITE_LISTEN',
    form: listenedPort,
    example: '0.0.0.0:7100',
    description: 'A port that takes only the links of remote sites.',
  }),
  announce: setting.list({
    variable: 'CONCLAVE_SITE_ANNOUNCE',
    form: {
      type: '`host:port` or `wss://host`',
      parse: toSiteAddress,
      problem: 'neither host:port nor a wss URL without a path',
    },
    example: 'host-1.example:7100',
    otherwise: 'the addresses of that port',
    description: 'Where remote sites reach this node.',
  }),
});

/** The addresses of a listening port: its own, or those of this machine with loopback last. */
function addressesOf({ host, port }: Port): string[] {
  if (host !== undefined && host !== '0.0.0.0' && host !== '::')
    return [isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`];
  const own = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const outer = own.filter(({ family, internal }) => family === 'IPv4' && !internal).map(({ address }) => address);
  return [...outer.slice(0, announcedMax - 1), '127.0.0.1'].map((address) => `${address}:${port}`);
}

/** Returns the port for links, and the WebSocket origins under which sites reach this node. */
export function siteLinksOf({ listen, announce }: ValuesOf<typeof siteSettings>) {
  if (announce.length > 0 || listen === undefined) return { listen, announce: announce.slice(0, announcedMax) };
  return { listen, announce: addressesOf(listen).flatMap((address) => toSiteAddress(address) ?? []) };
}
