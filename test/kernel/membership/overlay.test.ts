import { describe, expect, test } from 'vitest';
import { Overlay, ringDistance } from '../../../node/kernel/membership/overlay.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { textHash } from '../../../node/lib/text.ts';

const idsOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `m${String(at).padStart(4, '0')}`);

function overlayOf(self: string, members: readonly string[], voters = members.slice(0, 5)): Overlay {
  const overlay = new Overlay(self, defaultSettings);
  overlay.members = members;
  overlay.voters = voters;
  return overlay;
}

/** The connections that each member keeps. */
function keptIn(members: readonly string[]): Map<string, Set<string>> {
  const keptBy = (self: string): Set<string> => {
    const overlay = overlayOf(self, members);
    return new Set(members.filter((node) => overlay.keeps(node) && node !== self));
  };
  return new Map(members.map((self) => [self, keptBy(self)]));
}

test('a small cluster is a full mesh', () => {
  const members = idsOf(defaultSettings.fullMeshMax);
  for (const kept of keptIn(members).values()) expect(kept.size).toBe(members.length - 1);
});

describe.each([9, 40, 300])('in a cluster of %i', (count) => {
  const members = idsOf(count);
  const kept = keptIn(members);

  test('both ends agree on each connection', () => {
    for (const [node, others] of kept) for (const other of others) expect(kept.get(other)).toContain(node);
  });

  test('a node keeps 4 to 6 connections, and a voter also those to the other voters', () => {
    const voters = members.slice(0, 5);
    for (const [node, others] of kept) {
      const votingWith = voters.includes(node) ? voters : [];
      expect(others.size).toBeGreaterThanOrEqual(4);
      expect([...others].filter((other) => !votingWith.includes(other)).length).toBeLessThanOrEqual(6);
    }
  });

  test('gossip reaches every member in a few hops', () => {
    let [hops, reached] = [0, new Set([members[0] as string])];
    for (; reached.size < count && hops < count; hops++)
      reached = new Set([...reached, ...[...reached].flatMap((node) => [...(kept.get(node) ?? [])])]);
    expect(hops).toBeLessThanOrEqual(6);
  });
});

test('two members whose ids have the same hash agree on their connections with all others', () => {
  const twins = ['costarring', 'liquid'];
  expect(new Set(twins.map(textHash)).size).toBe(1);
  const kept = keptIn([...idsOf(40), ...twins].sort());
  for (const [node, others] of kept) for (const other of others) expect(kept.get(other)).toContain(node);
});

test('a new member changes few connections of the others', () => {
  const members = idsOf(100);
  const [before, after] = [keptIn(members), keptIn([...members, 'm0050x'].sort())];
  const changed = members.flatMap((node) =>
    members.filter((other) => before.get(node)?.has(other) !== after.get(node)?.has(other)),
  );
  expect(changed.length / 2).toBeLessThanOrEqual(3);
});

test('the neighbours of a dead member try to connect to it, and others do not', () => {
  const members = idsOf(100).filter((node) => node !== 'm0050');
  const trying = members.filter((self) => overlayOf(self, members).keeps('m0050'));
  expect(trying).toEqual(expect.arrayContaining(['m0048', 'm0049', 'm0051', 'm0052']));
  expect(trying.length).toBeLessThan(12);
});

test('the distance on the ring is the shorter way', () => {
  const ring = idsOf(10);
  expect(ringDistance(ring, 'm0001', 'm0009')).toBe(2);
  expect(ringDistance(ring, 'm0009', 'm0001')).toBe(2);
});
