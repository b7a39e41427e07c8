import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { NodeView } from '../../../../node/kernel/interface/views.ts';
import { encodeOperation } from '../../../../node/kernel/rpc/codec.ts';
import { apply } from '../../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import type { Draft, Joiner } from '../../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import { modules } from '../../../../node/modules.ts';
import { profileOf } from '../../../../sim/engine/reach.ts';
import { type Holdings, joinKeys } from '../../../../sim/world/credentials.ts';
import { World } from '../../../../sim/world/world.ts';
import { Cluster } from '../../cluster.ts';

const secretHash = 'a'.repeat(64);
const invitation = { id: 'i', secretHash, uses: 1, site: 'eu', mayVote: false, invitedBy: 'ada' };

function begin(seed: string) {
  const cluster = new Cluster(seed, { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world, simulation } = cluster;
  const isAlive = (node: string): boolean => simulation.ledger.members.get(node)?.membership === 'alive';
  const admitted = (node: string): number => world.runUntil(() => isAlive(node), 20_000, `the admission of ${node}`);
  const ask = (operation: Operation) => cluster.ask(cluster.leader, operation);
  /** Adds a machine at a new address, which has the network key and these holdings. */
  const add = (holdings: Partial<Holdings>, delayMs = 0): string => {
    const node = world.addNode(delayMs, undefined, 0);
    Object.assign(world.credentials.of(node), { joinKeys: [] }, holdings);
    return node;
  };
  const denialOf = (node: string): string | undefined => {
    const find = () => world.reports.get(node)?.findLast(({ kind }) => kind === 'joinDenied')?.text;
    world.runUntil(() => find() !== undefined, 10_000, `the denial of ${node}`);
    return find();
  };
  const invited = (): string => {
    ask({ type: 'invite', invitation, validMs: 600_000 });
    const guest = add({}, 1_000);
    ask({ type: 'redeemInvitation', id: 'i', secretHash, node: guest, name: guest });
    admitted(guest);
    return guest;
  };
  return { cluster, world, isAlive, admitted, ask, add, denialOf, invited };
}

describe('admission in a cluster', () => {
  test("the network key admits no node, nor does a wrong join key or another node's signature", () => {
    const { world, add, denialOf, isAlive, cluster } = begin('denied');
    const nodes = [
      add({ intruder: {} }),
      add({ joinKeys: [joinKeys.wrong], intruder: {} }),
      add({ intruder: { replays: cluster.leader } }),
    ];
    expect(nodes.map(denialOf)).toEqual([
      expect.stringMatching(/only the network key.*CONCLAVE_JOIN_KEY_FILE.*conclave invite/),
      expect.stringContaining("not the cluster's present one"),
      expect.stringContaining("not the cluster's present one"),
    ]);
    world.runFor(3_000);
    expect(nodes.filter(isAlive)).toEqual([]);
    expect(world.reports.get(cluster.leader)?.map(({ kind }) => kind)).toContain('joinRefused');
  });

  test('a stranger cannot send requests, speak for a member, depose the leader or end a node', () => {
    const { world, cluster, ask } = begin('stranger');
    const { leader, term } = cluster;
    const follower = world.nodes.find((node) => node !== leader) ?? '';
    const stranger = world.addNode();
    world.callOff(stranger);
    let id = '';
    const answered: string[] = [];
    world.watch({
      sent(_node, own, { type }, to) {
        id = own;
        if (to === stranger) answered.push(type);
      },
    });
    world.runFor(1_000);
    const operation = encodeOperation({ type: 'invite', invitation, validMs: 60_000 });
    const append = { term: term + 5, prevIndex: 0, prevTerm: 0, entries: [], commit: 0 };
    const messages = [
      { type: 'forward', body: { request: 'r', operation, session: '', serial: 0, lowest: 0 } },
      { type: 'seal', body: { agent: cluster.agents[0], epoch: 1_000 } },
      { type: 'join', body: { node: follower, boot: 9, start: 'x', profile: profileOf(follower, 9), foundBatch: 1e6 } },
      { type: 'appendRequest', body: append },
      { type: 'removed', body: { node: leader, name: leader, removedBy: 'x', removedMs: 0 } },
    ] as Message[];
    for (const message of messages) world.host(leader).feed({ type: 'message', from: stranger, cluster: id, message });
    world.runFor(2_000);
    expect([answered, world.exits, cluster.term]).toEqual([[], [], term]);
    expect(ask({ type: 'invitations', consistency: 'leader' })).toMatchObject({ result: [] });
  });

  test('an invited host returns under a new id only with its limits, and never has two members', () => {
    const { world, add, admitted, ask, invited, isAlive, denialOf } = begin('successor');
    const guest = invited();
    const heir = add({ host: guest });
    world.runFor(3_000);
    expect([isAlive(guest), isAlive(heir)]).toEqual([true, false]);
    world.crash(guest);
    admitted(heir);
    world.runFor(5_000);
    const { result } = ask({ type: 'nodes', consistency: 'leader' }) as { result: NodeView[] };
    expect(result.find(({ id }) => id === heir)).toMatchObject({ site: 'eu', voterReason: 'it may not vote' });
    world.restart(guest);
    expect(denialOf(guest)).toContain('has joined under a later id');
    const again = ask({ type: 'redeemInvitation', id: 'i', secretHash, node: guest, name: guest });
    expect(again).toMatchObject({ error: { code: 'nodeRemoved' } });
  });

  test('a removal ends the former ids of a host at other addresses, and its host key', () => {
    const { world, add, admitted, ask, invited, denialOf, cluster } = begin('removed');
    const guest = invited();
    world.crash(guest);
    const heir = add({ host: guest });
    admitted(heir);
    expect(ask({ type: 'removeNode', node: heir, removedBy: 'ada' }).ok).toBe(true);
    const removed = world.reports.get(cluster.leader)?.filter(({ kind }) => kind === 'memberRemoved');
    expect(removed?.map(({ details }) => details.node)).toEqual([heir, guest]);
    world.runFor(2_000);
    expect(denialOf(add({ host: guest, joinKeys: [joinKeys.first] }))).toContain('its host was removed');
  });

  test('a new join key ends the old one, which members and their successors do not need', () => {
    const { world, add, admitted, ask, denialOf, cluster } = begin('rotated');
    const rotated = ask({ type: 'rotateKey', kind: 'join', publicKey: joinKeys.second });
    expect(rotated).toMatchObject({ result: { join: { generation: 2 } } });
    expect(denialOf(add({ joinKeys: [joinKeys.first], intruder: {} }))).toContain("not the cluster's present one");
    admitted(add({ joinKeys: [joinKeys.second] }));
    const follower = ['n1', 'n2'].find((node) => node !== cluster.leader) ?? '';
    world.crash(follower);
    admitted(add({ host: follower, joinKeys: [joinKeys.first] }));
  });

  test('a cluster without a join key keeps its members, and takes the key from the first that brings one', () => {
    const world = new World({ seed: 'upgraded', nodes: 3 });
    for (const node of world.nodes) world.credentials.of(node).joinKeys = [];
    const reports = (node: string, kind: string) => world.reports.get(node)?.filter((one) => one.kind === kind) ?? [];
    world.runUntil(() => reports('n1', 'memberJoined').length === 3, 20_000, 'three members');
    const newcomer = world.addNode(0, undefined, 0);
    world.runUntil(() => reports(newcomer, 'joinDenied').length > 0, 10_000, 'the denial');
    expect(reports(newcomer, 'joinDenied')[0]?.text).toContain('"conclave keys rotate join"');
    world.crash('n2');
    world.credentials.of('n2').joinKeys = [joinKeys.first];
    world.restart('n2');
    const isAdmitted = () => reports('n1', 'memberJoined').some(({ details }) => details.node === newcomer);
    world.runUntil(isAdmitted, 20_000, 'the admission');
  });

  test('a node without the join key does not count as a founder', () => {
    const world = new World({ seed: 'founders', nodes: 3 });
    const isFounded = () => [...world.reports.values()].flat().some(({ kind }) => kind === 'clusterFounded');
    world.credentials.of('n1').joinKeys = [];
    world.runFor(5_000);
    expect(isFounded()).toBe(false);
    world.crash('n1');
    world.credentials.of('n1').joinKeys = [joinKeys.first];
    world.restart('n1');
    world.runUntil(isFounded, 20_000, 'the founding');
  });
});

describe('admission in the state', () => {
  const join = (node: string, proven: Partial<Joiner> = {}): Draft => ({
    kind: 'memberJoin',
    node,
    boot: 1,
    start: node,
    profile: profileOf(node, 0),
    ...proven,
  });
  const dead = (node: string): Draft => ({ kind: 'memberDead', node, boot: 1, accusers: [] });
  const remove = (node: string, formers: string[]): Draft => ({ kind: 'memberRemove', node, removedBy: '', formers });
  const withHeir = [join('a'), dead('a'), join('b', { host: 'a' })];

  test.each<[string, Draft[], Draft]>([
    ['the join key was replaced', [{ kind: 'joinKeySet', key: 'new' }], join('a', { joinKey: 'old' })],
    ['its host has a living member', withHeir, join('c', { host: 'a' })],
    ['its host has a later id', [...withHeir, dead('b')], join('a', { boot: 2 })],
    ['its host was removed', [...withHeir, remove('b', [])], join('c', { host: 'a' })],
    ['node a was removed', [join('a'), dead('a'), join('b'), remove('b', ['a'])], join('a', { boot: 2 })],
  ])('an admission that was on its way is refused, also after a snapshot: %s', (reason, before, late) => {
    const [state, copy] = [new ClusterState(modules), new ClusterState(modules)];
    for (const draft of before) expect(apply(state, { ...draft, atMs: 0 }, ++state.index).ok).toBe(true);
    loadState(copy, encodeState(state));
    const refused = apply(copy, { ...late, atMs: 0 }, ++copy.index);
    expect(refused).toMatchObject({ error: { message: expect.stringContaining(reason) } });
  });
});
