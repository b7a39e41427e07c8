import { networkInterfaces } from 'node:os';
import { expect, test } from 'vitest';
import { listenForCallBack } from '../../../node/host/join/call-back.ts';

const hasIpv6 = Object.values(networkInterfaces()).some((each) => each?.some(({ address }) => address === '::1'));

test.runIf(hasIpv6)('a newcomer listens at an address with an IPv6 zone', async () => {
  const listener = await listenForCallBack(['/ip6zone/lo/ip6/::1/tcp/0']);
  await listener.close();
  expect(listener.addresses).toEqual([expect.stringMatching(/^\/ip6\/::1\/tcp\/\d+$/)]);
});
