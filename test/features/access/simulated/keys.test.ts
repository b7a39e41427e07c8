import { describe, expect, test } from 'vitest';
import { type KeysView, orderedKeysMax } from '../../../../node/features/access/keys.ts';
import { networkKeysMax } from '../../../../node/kernel/model/keys.ts';
import { signingKey } from '../../../../sim/world/keys.ts';
import { Cluster } from '../../../sim/cluster.ts';

function begin(seed: string, nodes = 3) {
  const cluster = new Cluster(seed, { nodes }, { agents: 1 }).begin();
  const { world } = cluster;
  const view = (): KeysView =>
    (cluster.ask(cluster.leader, { type: 'keys', consistency: 'leader' }) as { result: KeysView }).result;
  const generations = (node: string): number[] => world.keys.onDisk(node).network.map(({ generation }) => generation);
  const until = (what: string, condition: () => boolean): number => world.runUntil(condition, 30_000, what);
  const rotate = (): void => {
    const next = (generations(cluster.leader).at(-1) ?? 0) + 1;
    expect(cluster.ask(cluster.leader, { type: 'rotateKey', kind: 'network' }).ok).toBe(true);
    until('the leader has the new key', () => generations(cluster.leader).includes(next));
    world.runFor(500);
  };
  const follower = world.nodes.findLast((node) => node !== cluster.leader) ?? '';
  const isAlive = (node: string): boolean => cluster.simulation.ledger.members.get(node)?.membership === 'alive';
  return { cluster, world, view, generations, until, rotate, follower, isAlive };
}

describe('changes of keys', () => {
  test('rotations stop at a limit while a member is away; it returns also after further removals, and the old keys retire then', () => {
    const { cluster, world, view, generations, until, rotate, follower } = begin('away', 8);
    rotate();
    // The member ends with a key on its disk that it has not confirmed.
    world.drop([[follower, cluster.leader]], 'its confirmation is lost');
    world.request(cluster.leader, { type: 'rotateKey', kind: 'network' });
    until('the member has the key', () => generations(follower).includes(3));
    world.crash(follower);
    world.heal();
    while (view().network.length < orderedKeysMax) rotate();
    expect(cluster.ask(cluster.leader, { type: 'rotateKey', kind: 'network' })).toMatchObject({
      error: { message: expect.stringContaining('12 network keys are in use') },
    });
    const staying = [follower, cluster.leader];
    const removed = world.nodes.filter((node) => !staying.includes(node)).slice(1);
    for (const node of removed) {
      world.runFor(3_000);
      expect(cluster.ask(cluster.leader, { type: 'removeNode', node, removedBy: 'ada', force: true })).toMatchObject({
        ok: true,
      });
    }
    world.runFor(5_000);
    expect(generations(cluster.leader).slice(0, 2)).toEqual([2, 3]);
    expect(view().network).toHaveLength(networkKeysMax);
    expect(view().behind).toMatchObject([{ node: follower, isAlive: false, lacks: ['network'] }]);
    world.restart(follower);
    until('only the newest key is left', () => staying.every((node) => generations(node).length === 1));
    expect(generations(follower)).toEqual([1 + orderedKeysMax + removed.length]);
    cluster.progress(5, 30_000);
  });

  test('a member that is away when the older keys are retired by an operator needs a new key file', () => {
    const { cluster, world, until, rotate, follower, isAlive } = begin('retired');
    world.crash(follower);
    rotate();
    expect(cluster.ask(cluster.leader, { type: 'retireKeys', kind: 'network' }).ok).toBe(true);
    world.runFor(1_000);
    world.restart(follower);
    world.runFor(10_000);
    expect(isAlive(follower)).toBe(false);
    world.keys.restartMember = (node) => {
      world.crash(node);
      world.restart(node);
    };
    until('the member is back', () => isAlive(follower));
  });

  test('the keys of a removed node admit no new identity, not even through a member that was away', () => {
    const { cluster, world, view, generations, until, follower, isAlive } = begin('stolen', 5);
    const away = world.nodes.find((node) => node !== cluster.leader && node !== follower) ?? '';
    world.crash(away);
    const removal = { type: 'removeNode', node: follower, removedBy: 'ada', force: true } as const;
    expect(cluster.ask(cluster.leader, removal).ok).toBe(true);
    const thief = world.addNode(0, undefined, 0);
    world.keys.inherit(thief, follower, true);
    world.host(thief).join.push(...world.host(away).profile.addresses);
    until('the key is replaced', () => generations(cluster.leader).includes(2));
    expect(view().network).toHaveLength(2);
    const cut = world.partition([[away, thief]]);
    world.restart(away);
    until('the member that was away accepts the old key', () => world.network.isConnected(away, thief));
    world.mend(cut);
    const newcomer = world.addNode(0, undefined, 0);
    until('the others are members', () => isAlive(away) && isAlive(newcomer));
    world.runFor(5_000);
    expect([isAlive(thief), world.network.connectionsOf(thief), generations(follower)]).toEqual([false, 0, [1]]);
  });

  test('an invited node joins with the key that it was given before a rotation', () => {
    const { cluster, world, until, rotate, isAlive } = begin('invited');
    const secretHash = 'a'.repeat(64);
    const id = '0123456789abcdef';
    const invitation = { id, secretHash, uses: 1, mayVote: true, invitedBy: 'ada' };
    expect(cluster.ask(cluster.leader, { type: 'invite', invitation, validMs: 60_000 })).toMatchObject({ ok: true });
    const guest = world.addNode(5_000, undefined, 0);
    world.keys.inherit(guest, cluster.leader, true);
    expect(cluster.ask(cluster.leader, { type: 'redeemInvitation', id, secretHash, node: guest, name: guest }).ok).toBe(
      true,
    );
    rotate();
    until('the guest is a member', () => isAlive(guest));
  });

  test('a signing key is added once, a retired one never returns, and their number is limited', () => {
    const { cluster, view } = begin('signing');
    const add = (n: number) =>
      cluster.ask(cluster.leader, { type: 'rotateKey', kind: 'signing', publicKey: signingKey(n) });
    const retire = () => cluster.ask(cluster.leader, { type: 'retireKeys', kind: 'signing' });
    const refusal = (text: string) => ({ error: { message: expect.stringContaining(text) } });
    expect(retire()).toMatchObject(refusal('never rotated'));
    for (const n of [1, 1, 2, 3]) expect(add(n).ok).toBe(true);
    expect(view().signing.map(({ generation }) => generation)).toEqual([1, 2, 3, 4]);
    expect(add(4)).toMatchObject(refusal('keys retire signing'));
    expect(retire()).toMatchObject({ result: { signing: [{ generation: 4, publicKey: signingKey(3) }] } });
    expect(add(0)).toMatchObject(refusal('has had this signing key before'));
  });

  test('a key from a file that replaces a lost one outlasts a retirement, which frees a slot for a rotation', () => {
    const { cluster, view } = begin('lost');
    const { world } = cluster;
    const add = (n: number) =>
      cluster.ask(cluster.leader, { type: 'rotateKey', kind: 'signing', publicKey: signingKey(n) });
    const retire = (n: number) =>
      cluster.ask(cluster.leader, { type: 'retireKeys', kind: 'signing', spares: signingKey(n) });
    const inUse = () => view().signing.map(({ publicKey }) => publicKey);
    for (const n of [1, 2, 3]) add(n);
    const start = world.keys.start.bind(world.keys);
    world.keys.start = (node) => ({ ...start(node), fileKeys: [signingKey(9)] });
    for (const node of world.nodes) world.crash(node);
    for (const node of world.nodes) world.restart(node);
    world.runFor(5_000);
    expect([add(4).ok, retire(9).ok]).toEqual([false, true]);
    expect(inUse()).toEqual([9, 3].map(signingKey));
    const refusal = { error: { message: expect.stringContaining('a token of the newest') } };
    // The first retirement follows a rotation that is only proposed.
    const rotation = world.request(cluster.leader, { type: 'rotateKey', kind: 'signing', publicKey: signingKey(4) });
    expect([retire(9), rotation.outcome, retire(9)]).toMatchObject([refusal, { ok: true }, refusal]);
    expect(retire(4).ok).toBe(true);
    expect(inUse()).toEqual([signingKey(4)]);
  });
});
