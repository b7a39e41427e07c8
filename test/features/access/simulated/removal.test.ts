import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { encodeOperation } from '../../../../node/kernel/rpc/codec.ts';
import { Cluster, deployment } from '../../../sim/cluster.ts';

const remove = (node: string, force = false): Operation => ({ type: 'removeNode', node, removedBy: 'alice', force });
const idle = { agents: 1, clients: 0 };
/** Makes every node ignore the notice of its removal; the operator of the swarm does nothing, as no faults last. */
const stolen = { admissions: { everyMsMax: 1, newcomersMax: 0, removalsMax: 0, areStolen: true } };

describe('the removal of a node', () => {
  test('the leader removes itself under load, answers, and ends with the reason; no task is lost', () => {
    const cluster = new Cluster('leader', { nodes: 4 }, { agents: 4, clients: 2 }).begin();
    const { world, leader, simulation } = cluster;
    cluster.progress(10, 10_000);
    expect(cluster.ask(leader, remove(leader))).toMatchObject({ result: { node: leader, removedBy: 'alice' } });
    world.runUntil(() => world.exits.length > 0, 1_000);
    expect(world.exits).toMatchObject([{ node: leader, code: 67, reason: expect.stringContaining('"alice" removed') }]);
    expect(cluster.ask(cluster.leader, remove(leader)).ok).toBe(true);
    world.gone.add(leader);
    const isReplaced = () =>
      [...simulation.ledger.agents.values()].every(({ active }) => !active?.holders.includes(leader));
    world.runUntil(isReplaced, 10_000, 'that all replicas are replaced');
    cluster.finish();
  });

  test('a removal that would lose the majority or the only copy of a state is refused, the latter unless forced', () => {
    const cluster = new Cluster('refused', { nodes: 3 }, idle).begin();
    const { world, leader, simulation } = cluster;
    const [second = '', third = ''] = world.nodes.filter((node) => node !== leader);
    cluster.ask(leader, deployment('solo', { holders: 1 }));
    cluster.ask(leader, { type: 'migrate', agent: 'solo', target: second });
    world.runFor(2_000);
    world.crash(second);
    world.runFor(1_000);
    expect(cluster.ask(leader, remove(third, true))).toMatchObject({
      error: { code: 'removalLosesMajority', details: { silent: [second] } },
    });
    expect(cluster.ask(leader, remove(second))).toMatchObject({
      error: { code: 'removalLosesState', details: { agents: ['solo'] } },
    });
    expect(simulation.ledger.voters).toHaveLength(3);
    for (const node of [second, third]) expect(cluster.ask(leader, remove(node, true)).ok).toBe(true);
    expect(cluster.ask(leader, remove(leader, true))).toMatchObject({
      error: { message: expect.stringContaining('is the only voter') },
    });
  });

  test('a removal is refused if an agent would be left with a replica that has long not answered the leader', () => {
    const cluster = new Cluster('silent holder', { nodes: 6 }, idle).begin();
    const { world, leader, agents } = cluster;
    const [agent = ''] = agents;
    cluster.ask(leader, { type: 'migrate', agent, target: leader });
    world.runFor(3_000);
    const holders = cluster.simulation.ledger.agents.get(agent)?.active?.holders ?? [];
    const [silent = '', node = ''] = holders.filter((holder) => holder !== leader);
    world.cut(silent, leader);
    world.cut(leader, silent);
    world.runFor(8_000);
    expect(cluster.ask(leader, remove(node))).toMatchObject({ error: { code: 'removalLosesState' } });
  });

  test.each([
    ['refuses', 'hung', { error: { code: 'removalLosesState' } }],
    ['makes', undefined, { ok: true }],
  ] as const)('a new leader %s a removal that depends on a replica whose disk trouble is %s', (_, trouble, outcome) => {
    const cluster = new Cluster('silent holder', { nodes: 6 }, idle).begin();
    const { world, leader, agents } = cluster;
    const { ledger } = cluster.simulation;
    const [agent = ''] = agents;
    cluster.ask(leader, { type: 'migrate', agent, target: leader });
    world.runFor(3_000);
    const holders = ledger.agents.get(agent)?.active?.holders ?? [];
    const [other = '', node = ''] = holders.filter((holder) => holder !== leader);
    world.setDiskTrouble(other, trouble);
    cluster.ask(leader, { type: 'kvPut', key: 'k', value: new Uint8Array() });
    world.runFor(8_000);
    const next = ledger.voters.find((voter) => !holders.includes(voter)) ?? '';
    cluster.ask(leader, { type: 'lead', node: next });
    world.runUntil(() => cluster.leader === next, 2_000, 'the next leader');
    const { voters } = ledger;
    expect(cluster.ask(next, remove(node))).toMatchObject(outcome);
    if (trouble !== undefined) expect(ledger.voters).toEqual(voters);
  });

  test('a refused removal does not depose a new leader when the silent replica answers afterwards', () => {
    const cluster = new Cluster('silent holder', { nodes: 6 }, idle).begin();
    const { world, leader, agents } = cluster;
    const { ledger } = cluster.simulation;
    const [agent = ''] = agents;
    const next = ledger.voters.find((voter) => voter !== leader) ?? '';
    cluster.ask(leader, { type: 'migrate', agent, target: next });
    world.runFor(3_000);
    const holders = ledger.agents.get(agent)?.active?.holders ?? [];
    const silent = holders.find((holder) => holder !== leader && holder !== next) ?? '';
    world.setDiskTrouble(silent, 'hung');
    cluster.ask(leader, { type: 'kvPut', key: 'k', value: new Uint8Array() });
    world.runFor(8_000);
    cluster.ask(leader, { type: 'lead', node: next });
    world.runUntil(() => cluster.leader === next, 2_000, 'the next leader');
    const { term } = cluster;
    // This node repeats the request while the leader waits for the holder.
    const entryNode = world.nodes.find((node) => !holders.includes(node)) ?? '';
    expect(cluster.ask(entryNode, remove(next))).toMatchObject({ error: { code: 'removalLosesState' } });
    world.setDiskTrouble(silent, undefined);
    world.runFor(2_000);
    expect(cluster.term).toBe(term);
  });

  test('a repetition of a refused removal does not depose the leader', () => {
    const cluster = new Cluster('late refusal', { nodes: 6 }, idle).begin();
    const { world, leader, agents, term } = cluster;
    const [agent = ''] = agents;
    cluster.ask(leader, { type: 'migrate', agent, target: leader });
    world.runFor(3_000);
    const holders = cluster.simulation.ledger.agents.get(agent)?.active?.holders ?? [];
    const silent = holders.find((holder) => holder !== leader) ?? '';
    world.setDiskTrouble(silent, 'hung');
    cluster.ask(leader, { type: 'kvPut', key: 'k', value: new Uint8Array() });
    world.runFor(8_000);
    // The refusal does not arrive before the entry node repeats the request, and the holder answers meanwhile.
    const entryNode = world.nodes.find((node) => !holders.includes(node)) ?? '';
    const cut = world.cut(leader, entryNode);
    const asked = world.request(entryNode, remove(leader));
    world.runFor(200);
    world.setDiskTrouble(silent, undefined);
    world.runFor(1_300);
    world.mend(cut);
    world.runFor(3_000);
    expect(asked.outcome).toMatchObject({ error: { code: 'removalLosesState' } });
    expect(cluster.term).toBe(term);
  });

  test('a new leader refuses a removal that would leave it with a founder that never joined', () => {
    const cluster = new Cluster('absent founder', { nodes: 3 }, idle);
    const { world, simulation } = cluster;
    let founder: string | undefined;
    world.watch({ sent: (node, _cluster, { type }) => void (type === 'voteRequest' && (founder ??= node)) });
    world.runUntil(() => founder !== undefined, 20_000, 'the first election');
    const [second = '', absent = ''] = world.nodes.filter((node) => node !== founder);
    world.crash(absent);
    world.runUntil(() => simulation.ledger.members.size === 2, 20_000, 'that two founders are members');
    expect(cluster.ask(cluster.leader, remove(second))).toMatchObject({ error: { code: 'removalLosesMajority' } });
    expect(cluster.ask(second, { type: 'kvPut', key: 'k', value: new Uint8Array() }).ok).toBe(true);
  });

  test('in an overlay all members shut a stolen node out within a second, and again when they start from snapshots', () => {
    const settings = { compactEntries: 5, keptEntries: 0 };
    const cluster = new Cluster('overlay', { nodes: 14, settings, ...stolen }, idle).begin();
    const { world, leader } = cluster;
    const [thief = '', absent = ''] = world.nodes.filter((node) => node !== leader);
    const shutOutBy = new Set<string>();
    world.watch({ did: (node, { type }) => void (type === 'shutOut' && shutOutBy.add(node)) });
    world.crash(absent);
    expect(cluster.ask(leader, remove(thief, true)).ok).toBe(true);
    const others = world.nodes.filter((node) => node !== thief);
    const isCutOff = () => others.every((node) => !world.network.isConnected(node, thief));
    world.runUntil(() => shutOutBy.size === others.length - 1 && isCutOff(), 1_000, 'that all have shut it out');
    for (let n = 0; n < 10; n++) cluster.ask(leader, { type: 'kvPut', key: 'k', value: new Uint8Array() });
    world.runFor(1_500);

    // No leader can tell them again.
    for (const node of others) world.crash(node);
    shutOutBy.clear();
    world.restart(leader);
    world.runUntil(() => shutOutBy.has(leader), 100, 'that a node knows the removal from its disk');
    for (const node of others) if (node !== leader) world.restart(node);
    world.runUntil(() => shutOutBy.has(absent), 20_000, 'that the absent node learns of the removal');
    expect(world.reports.get(absent)?.map(({ kind }) => kind)).toContain('logPassedOver');
    expect(world.host(thief).state).toBe('running');
  });

  test('a request of a removed node has no effect when a member that missed the removal passes it on', () => {
    const cluster = new Cluster('routed', { nodes: 5, ...stolen }, idle).begin();
    const { world, leader } = cluster;
    const [removed = '', behind = '', other = ''] = world.nodes.filter((node) => node !== leader);
    const call = { method: 'GET', url: '/', headers: {}, body: new Uint8Array(), address: '' } as const;
    const operation = encodeOperation({ type: 'nodeCall', node: leader, call, ttlMs: 1_000 });
    const served: string[] = [];
    let clusterId = '';
    world.watch({
      sent: (_node, id) => void (clusterId = id),
      did: (_node, effect) => void (effect.type === 'serveCall' && served.push(effect.request)),
    });
    world.runFor(3_000);
    world.drop([[leader, behind]], 'a member misses the removal');
    expect(cluster.ask(leader, remove(removed, true)).ok).toBe(true);
    const body = { target: leader, forward: { request: 'r', operation, session: '', serial: 0, lowest: 0 } };
    for (const from of [removed, other])
      world.host(behind).feed({ type: 'message', from, cluster: clusterId, message: { type: 'routed', body } });
    world.runUntil(() => served.includes(`${other}/r`), 1_000, "the member's request");
    expect(served).toEqual([`${other}/r`]);
  });

  test('a node that has lost its store ignores the removed nodes in its key ring', () => {
    const cluster = new Cluster('ring', { nodes: 4 }, idle).begin();
    const { world, leader } = cluster;
    const [thief = '', member = ''] = world.nodes.filter((node) => node !== leader);
    expect(cluster.ask(leader, remove(thief, true)).ok).toBe(true);
    world.runUntil(() => world.keys.onDisk(member).removed.includes(thief), 1_000, 'that the ring is on the disk');
    for (const node of world.running) world.crash(node);
    const heir = world.addNode(100, undefined, 0);
    world.keys.inherit(heir, member);
    world.runFor(1_000);
    const greeted = new Set<string | undefined>();
    world.watch({ sent: (_node, _cluster, _message, to) => void greeted.add(to) });
    for (const node of [thief, leader]) world.host(heir).feed({ type: 'connected', node });
    world.runFor(100);
    expect([greeted.has(thief), greeted.has(leader)]).toEqual([false, true]);
  });

  test('a node that ends sends no last message to a removed node whose connection is still open', () => {
    const cluster = new Cluster('last message', { nodes: 4 }, idle).begin();
    const { world, leader } = cluster;
    const [removed = '', ...members] = world.nodes.filter((node) => node !== leader);
    const told: unknown[] = [];
    let isShutOut = false;
    world.watch({
      did: (node, { type }) => void (isShutOut ||= node === leader && type === 'shutOut'),
      sent: (node, _cluster, { type }, to) => void (node === leader && type === 'ended' && told.push(to)),
    });
    // A paused node does not close its connections when it gets the notice.
    world.pause(removed);
    world.request(leader, remove(removed, true));
    world.runUntil(() => isShutOut, 5_000, 'that the leader has applied the removal');
    world.setDiskTrouble(leader, 'full');
    world.request(leader, { type: 'kvPut', key: 'k', value: new Uint8Array() });
    world.runUntil(() => told.length > 0, 5_000, 'the last messages');
    expect(told.sort()).toEqual(members);
  });

  /** Returns a cluster in which a machine has had three identities, of which the last one is alive. */
  function withFormerIdentities() {
    const cluster = new Cluster('former', { nodes: 4, hasNames: true }, idle).begin();
    const { world, simulation } = cluster;
    const { ledger } = simulation;
    const ids = [world.nodes.find((node) => node !== cluster.leader) ?? ''];
    for (const old of [0, 1]) {
      const former = ids[old] ?? '';
      const heir = world.replace(former);
      const isReplaced = () => ledger.members.get(former)?.membership === 'dead' && ledger.voters.includes(heir);
      world.runUntil(isReplaced, 60_000, 'the vote of the new id');
      ids.push(heir);
    }
    const removed = () =>
      (world.reports.get(cluster.leader) ?? []).flatMap(({ kind, details }) =>
        kind === 'memberRemoved' ? [details.node] : [],
      );
    return { cluster, ids, removed };
  }

  test('the former identities of a host are removed with it, so the old network key is retired', () => {
    const { cluster, ids, removed } = withFormerIdentities();
    expect(cluster.simulation.ledger.voters).toContain(ids[1]);
    expect(cluster.ask(cluster.leader, remove(ids[2] ?? '')).ok).toBe(true);
    expect(removed().sort()).toEqual(ids.toSorted());
    cluster.world.runFor(2_000);
    expect(cluster.ask(cluster.leader, { type: 'keys', consistency: 'leader' })).toMatchObject({
      result: { network: { length: 1 }, behind: [] },
    });
  });

  test('the next leader removes the former identities if the first one fails after the removal of the node', () => {
    const { cluster, ids, removed } = withFormerIdentities();
    const { world, leader } = cluster;
    const [first = '', , present = ''] = ids;
    world.runUntil(() => !cluster.simulation.ledger.voters.includes(first), 60_000, 'five voters');
    const entryNode = world.running.find((node) => node !== leader && node !== present) ?? '';
    const asked = world.request(entryNode, remove(present));
    world.runUntil(() => removed().length > 0, 5_000, 'the removal');
    expect(removed()).toEqual([present]);
    world.crash(leader);
    world.restart(leader);
    world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer');
    expect([asked.outcome?.ok, new Set(removed())]).toEqual([true, new Set(ids)]);
  });

  test('the removal of a former identity spares the present one, also while that is dead', () => {
    const { cluster, ids, removed } = withFormerIdentities();
    const [first = '', second = '', present = ''] = ids;
    const { ledger } = cluster.simulation;
    cluster.world.runUntil(() => !ledger.voters.includes(first), 60_000, 'that a majority can do without it');
    cluster.world.crash(present);
    const isDead = () => ledger.members.get(present)?.membership === 'dead';
    cluster.world.runUntil(isDead, 60_000, 'the death');
    expect(cluster.ask(cluster.leader, remove(second)).ok).toBe(true);
    expect(removed()).toEqual([second, first]);
  });

  test('the removal is refused while an agent needs a former identity, which goes with the node by force', () => {
    const cluster = new Cluster('needed', { nodes: 4, hasNames: true }, idle).begin();
    const { world, leader, simulation } = cluster;
    const former = world.nodes.find((node) => node !== leader) ?? '';
    cluster.ask(leader, deployment('solo', { holders: 1 }));
    cluster.ask(leader, { type: 'migrate', agent: 'solo', target: former });
    world.runFor(2_000);
    const heir = world.replace(former);
    world.runUntil(() => simulation.ledger.members.has(heir), 20_000, 'the new id');
    world.runFor(3_000);
    expect(cluster.ask(leader, remove(heir))).toMatchObject({ error: { code: 'removalLosesState' } });
    expect(cluster.ask(leader, remove(heir, true)).ok).toBe(true);
    expect(world.reports.get(leader)?.filter(({ kind }) => kind === 'memberRemoved')).toHaveLength(2);
  });

  test('the removal of a member withdraws all open invitations, since it has their keys', () => {
    const cluster = new Cluster('posing', { nodes: 4 }, idle).begin();
    const { leader, world } = cluster;
    const invitation = { id: 'i', secretHash: 'a'.repeat(64), uses: 1, mayVote: true, invitedBy: 'alice' };
    cluster.ask(leader, { type: 'invite', invitation, validMs: 60_000 });
    cluster.ask(leader, remove(world.nodes.find((node) => node !== leader) ?? ''));
    const listed = cluster.ask(leader, { type: 'invitations', consistency: 'leader' });
    expect(listed).toMatchObject({ result: [{ status: 'withdrawn' }] });
  });

  test('the removal of a host that never joined withdraws only the invitation that it used', () => {
    const cluster = new Cluster('secret', { nodes: 3 }, idle).begin();
    const { leader } = cluster;
    const secretHash = 'a'.repeat(64);
    const redeem = (id: string, node: string) =>
      cluster.ask(leader, { type: 'redeemInvitation', id, secretHash, node, name: node });
    for (const id of ['known', 'other']) {
      const invitation = { id, secretHash, uses: 2, mayVote: true, invitedBy: 'alice' };
      cluster.ask(leader, { type: 'invite', invitation, validMs: 60_000 });
    }
    expect([redeem('known', 'guest').ok, cluster.ask(leader, remove('guest')).ok]).toEqual([true, true]);
    expect(redeem('known', 'disguised')).toMatchObject({ error: { code: 'invitationWithdrawn' } });
    expect(redeem('other', 'honest').ok).toBe(true);
  });
});
