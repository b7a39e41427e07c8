import { describe, expect, it } from 'vitest';
import {
  AddressGuard,
  type CallFailed,
  type Endpoint,
} from '../../../../node/features/registrants/host/address-guard.ts';

const names: Record<string, string[]> = {
  'inside.test': ['192.0.2.7'],
  'outside.test': ['198.51.100.7'],
  'both.test': ['198.51.100.7', '::ffff:192.0.2.8'],
  'node.test': ['192.0.2.1'],
};

/** The guard connects to nothing, and its resolver is the table above. */
const guardOf = (networks: string[], nodes: Endpoint[] = []): AddressGuard =>
  new AddressGuard({ networks, nodeEndpoints: () => nodes, resolve: async (name) => names[name] ?? [] });

/** The addresses that may be called, or the kind of the refusal. */
const judge = (guard: AddressGuard, url: string): Promise<string> =>
  guard.check(new URL(url)).then(String, (error: CallFailed) => error.kind);

describe('the guard of addresses', () => {
  it.each([
    ['http://192.0.2.7', '192.0.2.7'],
    ['http://0xc0.0.2.7', '192.0.2.7'],
    ['http://[::ffff:c000:207]', '192.0.2.7'],
    ['https://inside.test', '192.0.2.7'],
    ['http://both.test', '192.0.2.8'],
    ['http://[2001:DB8:0::7]', '2001:db8::7'],
    ['http://192.0.3.7', 'outside'],
    ['http://outside.test', 'outside'],
    ['http://3325256711', 'outside'],
    ['http://0306.063.0144.07', 'outside'],
    ['http://[::ffff:198.51.100.7]', 'outside'],
    ['http://[::192.0.2.7]', 'outside'],
    ['http://[2001:db9::7]', 'outside'],
    ['http://192.0.2.7.test', 'unresolved'],
    ['http://192.0.2.7@outside.test', 'forbidden'],
    ['ftp://192.0.2.7', 'forbidden'],
  ])('%s is judged as %s', async (url, judged) => {
    expect(await judge(guardOf(['192.0.2.0/24', '2001:db8::/32']), url)).toBe(judged);
  });

  it('nothing is allowed by default, until a network is added at run time', async () => {
    const guard = guardOf([]);
    expect(await judge(guard, 'http://192.0.2.7')).toBe('outside');
    guard.allow('192.0.2.0/24');
    expect(await judge(guard, 'http://192.0.2.7')).toBe('192.0.2.7');
    expect(() => guard.allow('192.0.2.0/33')).toThrow('is not a network');
  });

  it.each([
    '127.0.0.9',
    '127.9',
    '[::1]',
    '[::ffff:127.0.0.9]',
    '0',
    '[::]',
    '169.254.7.7',
    '[fe80::7]',
    '224.0.0.7',
    '[64:ff9b::c000:207]',
  ])('the widest networks do not include %s', async (host) => {
    expect(await judge(guardOf(['0.0.0.0/0', '::/0']), `http://${host}`)).toBe('outside');
  });

  it('an IPv6 network includes no IPv4 address', async () => {
    expect(await judge(guardOf(['::/0']), 'http://192.0.2.7')).toBe('outside');
  });

  it('the ports of nodes are refused under each of their addresses, and other ports there are not', async () => {
    const nodes = [
      { host: 'node.test', port: 80 },
      { host: '0.0.0.0', port: 8_000 },
    ];
    const guard = guardOf(['192.0.2.0/24', '127.0.0.0/8'], nodes);
    const urls = ['192.0.2.1', '[::ffff:192.0.2.1]:80', '127.0.0.9:8000', '192.0.2.1:81', '192.0.2.77:8000'];
    const judged = await Promise.all(urls.map((url) => judge(guard, `http://${url}`)));
    expect(judged).toEqual(['forbidden', 'forbidden', 'forbidden', '192.0.2.1', '192.0.2.77']);
  });

  it('a refusal names the address and the allowed networks', async () => {
    await expect(guardOf(['192.0.2.0/24']).check(new URL('http://outside.test'))).rejects.toThrow(
      'outside.test (198.51.100.7) is outside the networks that are allowed for containers (192.0.2.0/24)',
    );
  });
});
