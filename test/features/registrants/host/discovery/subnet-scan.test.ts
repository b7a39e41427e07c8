import { describe, expect, test } from 'vitest';
import type { Candidate } from '../../../../../node/features/registrants/host/discovery/candidate.ts';
import { hostsOf, scanSubnets } from '../../../../../node/features/registrants/host/discovery/discovery.ts';

const subnet = (network: string, prefixLength: number) => ({ network, prefixLength, port: 8001 });

/** Scans without a network, and with a clock that only pauses move. */
async function scan(prefixLength: number, stopsAfter = Number.POSITIVE_INFINITY) {
  const stop = new AbortController();
  const tries: { url: string; atMs: number }[] = [];
  const found: Candidate[] = [];
  let atMs = 0;
  await scanSubnets({
    subnets: [subnet('192.0.2.0', prefixLength)],
    answers: async (url) => {
      if (tries.push({ url, atMs }) >= stopsAfter) stop.abort();
      return url === 'http://192.0.2.7:8001';
    },
    onCandidate: (candidate) => found.push(candidate),
    pause: async (ms) => {
      atMs += ms;
    },
    signal: stop.signal,
  });
  return { tries, found };
}

describe('the scan of a subnet', () => {
  test('the hosts are all addresses but the first and the last, unless there are at most two', () => {
    expect(hostsOf(subnet('192.0.2.4', 30))).toEqual(['192.0.2.5', '192.0.2.6']);
    expect(hostsOf(subnet('192.0.2.4', 31))).toEqual(['192.0.2.4', '192.0.2.5']);
    expect(hostsOf(subnet('192.0.2.4', 32))).toEqual(['192.0.2.4']);
    expect(hostsOf(subnet('198.18.4.0', 22)).at(-1)).toBe('198.18.7.254');
  });

  test('each address is tried once, 50 a second, and those that answer become candidates', async () => {
    const { tries, found } = await scan(24);
    expect([tries.length, new Set(tries.map(({ url }) => url)).size]).toEqual([254, 254]);
    expect(tries.filter(({ atMs }) => atMs < 1_000)).toHaveLength(50);
    expect(found).toMatchObject([{ name: '192.0.2.7-8001', url: 'http://192.0.2.7:8001' }]);
  });

  test('a stopped scan tries no further address', async () => {
    expect((await scan(24, 3)).tries).toHaveLength(3);
  });
});
