import { describe, expect, test } from 'vitest';
import { type InvitationDraft, invitationLimits } from '../../../../node/features/access/invitations.ts';
import { access } from '../../../../node/features/access/module.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { NodeView } from '../../../../node/kernel/interface/views.ts';
import { ringOfFile } from '../../../../node/kernel/model/keys.ts';
import { apply } from '../../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../../node/modules.ts';
import { Node } from '../../../../node/node.ts';
import { profileOf } from '../../../../sim/engine/reach.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import type { NodeFactory } from '../../../../sim/world/host.ts';
import { World } from '../../../../sim/world/world.ts';
import { Cluster } from '../../../sim/cluster.ts';

const dayMs = 86_400_000;
const secretHash = 'a'.repeat(64);
const draft = (id: string, more: Partial<InvitationDraft> = {}): InvitationDraft => ({
  id,
  secretHash,
  uses: 1,
  mayVote: true,
  invitedBy: 'alice',
  ...more,
});
const redeem = (id: string, node: string) => ({ type: 'redeemInvitation', id, secretHash, node, name: node }) as const;
const idle = { agents: 1, clients: 0 };

describe('invitations in a cluster', () => {
  test('a newcomer keeps the rights of its invitation across restarts and snapshots', () => {
    const cluster = new Cluster('rights', { nodes: 3, settings: { compactEntries: 5, keptEntries: 0 } }, idle).begin();
    const { world } = cluster;
    const invitation = draft('i', { site: 'eu', labels: ['guest=yes'], mayVote: false });
    cluster.ask('n1', { type: 'invite', invitation, validMs: 60_000 });
    expect(cluster.ask('n2', redeem('i', 'n4'))).toMatchObject({ result: { invitedBy: 'alice', mayVote: false } });
    world.addNode(0, undefined, 0);
    world.runFor(4_000);
    for (const node of world.nodes) world.crash(node);
    for (const node of world.nodes) world.restart(node);
    cluster.settle();
    world.runFor(4_000);
    const { result } = cluster.ask('n4', { type: 'nodes', consistency: 'leader' }) as { result: NodeView[] };
    expect(result.find(({ id }) => id === 'n4')).toMatchObject({
      status: 'active',
      site: 'eu',
      labels: { guest: 'yes' },
      voter: false,
      voterReason: 'it may not vote',
    });
    expect(cluster.ask('n1', { type: 'lead', node: 'n4' })).toMatchObject({ error: { code: 'cannotLead' } });
    expect(world.reports.get('n4')?.map(({ text }) => text)).toContain(
      'alice invited n4 (invitation i): site eu, labels guest=yes, no vote',
    );
  });

  test('a refusal names its cause and writes nothing, whatever the clock of the entry node says', () => {
    const cluster = new Cluster('refusals', { nodes: 3 }, idle).begin();
    const { world, simulation, leader } = cluster;
    const entryNode = world.nodes.find((node) => node !== leader) ?? '';
    world.host(entryNode).clock.step(dayMs);
    const codeOf = (operation: Operation): string => {
      const outcome = cluster.ask(entryNode, operation);
      return outcome.ok ? 'ok' : outcome.error.code;
    };
    for (const [id, validMs] of Object.entries({ once: 60_000, brief: 500, taken: 60_000, open: 60_000 }))
      codeOf({ type: 'invite', invitation: draft(id), validMs });
    expect([
      codeOf(redeem('once', 'a')),
      codeOf({ type: 'withdrawInvitation', id: 'taken', withdrawnBy: 'bob' }),
    ]).toEqual(['ok', 'ok']);
    world.runFor(3_000);
    const { index } = simulation.ledger;
    const attempts = [
      redeem('once', 'a'),
      redeem('once', 'b'),
      redeem('brief', 'c'),
      redeem('taken', 'd'),
      { ...redeem('once', 'e'), secretHash: 'b'.repeat(64) },
      { ...redeem('open', 'f'), name: leader },
    ];
    expect(attempts.map(codeOf)).toEqual([
      'ok',
      'invitationUsedUp',
      'invitationExpired',
      'invitationWithdrawn',
      'invitationUnknown',
      'nodeNameTaken',
    ]);
    const listed = cluster.ask(entryNode, { type: 'invitations', consistency: 'leader' });
    const statuses = ['usedUp', 'expired', 'withdrawn', 'open'].map((status) => ({ status }));
    expect(listed).toMatchObject({ result: statuses, asOf: { index } });
    expect(JSON.stringify([listed, world.reports.get(leader)])).not.toContain(secretHash);
  });

  test('a cluster without a network key makes no invitation, since no host could use it', () => {
    const createNode: NodeFactory = (init) =>
      new Node({ ...init, keys: { ring: ringOfFile(), fileKeys: [], newKey: () => '' } });
    const world = new World({ seed: 'open', nodes: 1, createNode });
    awaitSettled(world, [], 30_000);
    const asked = world.request('n1', { type: 'invite', invitation: draft('i'), validMs: 60_000 });
    world.runUntil(() => asked.outcome !== undefined, 5_000, 'an answer');
    expect(asked.outcome).toMatchObject({ error: { message: expect.stringContaining('without a network key') } });
  });
});

describe('invitations in the state', () => {
  const isAccepted = (state: ClusterState, command: Draft, atMs = 0): boolean =>
    apply(state, { ...command, atMs }, ++state.index).ok;
  const create = (id: string, more = {}): Draft => ({
    kind: 'invitationCreate',
    invitation: draft(id, more),
    validMs: 10,
  });

  test('open invitations are limited, and ended ones are evicted or go after a week', () => {
    const state = new ClusterState(modules);
    const { listedMax, keptMs } = invitationLimits;
    for (let n = 0; n < listedMax; n++) isAccepted(state, create(`i${n}`));
    expect(isAccepted(state, create('more'), 9)).toBe(false);
    expect([isAccepted(state, create('more'), 10), state.of(access).size]).toEqual([true, listedMax]);
    isAccepted(state, create('last'), keptMs + 11);
    expect([...state.of(access).keys()]).toEqual(['more', 'last']);
  });

  test('the rights outlive the member, and pass to the id under which it returns after damage', () => {
    const [state, copy] = [new ClusterState(modules), new ClusterState(modules)];
    const join = (node: string, name: string, address: number): Draft => ({
      kind: 'memberJoin',
      node,
      boot: 1,
      start: node,
      profile: profileOf(name, address),
    });
    const commands: Draft[] = [
      create('i', { uses: 2, site: 'eu', mayVote: false }),
      { kind: 'invitationRedeem', id: 'i', secretHash, node: 'first', name: 'host' },
      join('first', 'host', 1),
      join('heir', 'host', 1),
      join('namesake', 'host', 2),
      { kind: 'memberDead', node: 'first', boot: 1, accusers: [] },
      { kind: 'membersForget', members: [{ node: 'first', since: 6 }] },
    ];
    for (const command of commands) expect(isAccepted(state, command)).toBe(true);
    loadState(copy, encodeState(state));
    isAccepted(copy, join('first', 'other', 3));
    const rights = copy.alive().map(({ node, profile }) => `${node} ${profile.site} ${copy.admissions.mayVote(node)}`);
    expect(rights).toEqual(['heir eu false', 'namesake site-1 true', 'first eu false']);
    // The heir has the data directory, and perhaps the invitation beside it.
    isAccepted(copy, { kind: 'memberRemove', node: 'heir', removedBy: 'bob' });
    expect(copy.of(access).get('i')).toMatchObject({ withdrawnMs: 0 });
  });
});
