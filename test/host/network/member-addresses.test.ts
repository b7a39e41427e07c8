import { expect, test } from 'vitest';
import { MemberAddresses } from '../../../node/host/network/member-addresses.ts';

const announced = ['a', 'b', 'c', 'd'];

/** The address that each of several dials begins with, while all addresses are silent. */
function silentDials(addresses: MemberAddresses, count: number): string {
  return Array.from({ length: count }, () => {
    const [first, next = ''] = addresses.inOrder('member', announced);
    addresses.onTimeUp('member', announced, next);
    return first;
  }).join('');
}

test('dials of a member that has never answered take its addresses in turn', () => {
  expect(silentDials(new MemberAddresses(), 6)).toBe('abcdab');
});

test('every second dial begins with the address that answered last, and the others take turns between', () => {
  const addresses = new MemberAddresses();
  addresses.onAnswered('member', announced, 'b');
  expect(silentDials(addresses, 7)).toBe('bcbdbab');
});

test('a member that announces other addresses is dialled from its first one', () => {
  const addresses = new MemberAddresses();
  addresses.onAnswered('member', announced, 'b');
  expect(addresses.inOrder('member', ['a', 'b'])).toEqual(['a', 'b']);
});
