import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { MessageHold } from '../../../../node/agents/hosting/message-hold.ts';
import { type PinnedRows, Replica } from '../../../../node/agents/replication/replica.ts';
import { backupLimits } from '../../../../node/features/backup/limits.ts';
import { kv } from '../../../../node/features/kv/module.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import { loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import { applyBatch } from '../../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../../node/lib/rows/overlay.ts';
import { rangeOfPiece } from '../../../../node/lib/rows/piece.ts';
import { allKeys, RowsDamaged } from '../../../../node/lib/rows/rows.ts';
import { fromBytes, joined } from '../../../../node/lib/text.ts';
import { modules } from '../../../../node/modules.ts';
import { reserveBytes } from '../../../../sim/engine/disk.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import type { Taken, TakenBackup } from '../../../../sim/workloads/backup/restorer.ts';
import { ownStateOf, type SavedAgent } from '../../../../sim/workloads/backup/saved-agent.ts';
import { mailboxIn } from '../../../agents/tasks/mailbox-in.ts';
import { Relays } from './relays.ts';

function backupOf(taken: Taken): TakenBackup {
  if (!taken.ok) throw new Error(taken.error);
  return taken.backup;
}

function viewOf({ cluster }: Relays, agent: string): AgentView {
  const outcome = cluster.ask(cluster.leader, { type: 'agent', agent, consistency: 'leader' });
  if (!outcome.ok) throw new Error(outcome.error.message);
  return outcome.result as AgentView;
}

function result<T extends Operation['type']>({ cluster }: Relays, operation: Operation & { type: T }): Results[T] {
  const outcome = cluster.ask(cluster.leader, operation) as Outcome<T>;
  if (!outcome.ok) throw new Error(outcome.error.message);
  return outcome.result;
}

const textOf = ({ checkpoints }: TakenBackup, agent: string): string =>
  fromBytes(ownStateOf(checkpoints.get(agent) as SavedAgent));

describe('a backup of a running cluster', () => {
  test('is a consistent cut while agents exchange messages and move, and nodes are killed', () => {
    const relays = new Relays('backup-faults', { network: { latencyMsMin: 1, latencyMsMax: 25 } });
    const { cluster, random, agents } = relays;
    const { world } = cluster;
    let underWay = 0;
    for (let round = 0; round < 6; round++) {
      const [entry = '', other = ''] = random.shuffle(world.nodes);
      const agent = random.pick(agents);
      const isKill = round % 3 === 2;
      if (round % 3 === 1) world.request(entry, { type: 'migrate', agent, target: other });
      relays.sendSome(8);
      world.runFor(random.between(20, 150));
      const kill = () => world.crash(other, round % 2 === 0 ? 'noticed' : 'silent');
      let taken = relays.take(entry, { meanwhile: () => void (isKill && world.timeline.after(round * 30, kill)) });
      // Only a node that dies with checkpoints that are still to be read makes a backup fail.
      if (isKill && !taken.ok) taken = relays.take(entry);
      const { checkpoints } = backupOf(taken);
      for (const one of agents) underWay += mailboxIn((checkpoints.get(one) as SavedAgent).rows).letters.length;
      if (!isKill) continue;
      world.runUntil(() => !world.running.includes(other), 1_000);
      world.restart(other);
      awaitSettled(world, [...cluster.agents, ...agents], 30_000);
    }
    expect(underWay).toBeGreaterThan(10);
  });

  /** The entry node reaches the host of `late` in 200 ms, so that host holds at 200 ms and captures at 600; the other at 400. */
  function withSkew(late: string, sendMs: number) {
    const exact = { latencyMsMin: 2, latencyMsMax: 2, tailChance: 0 };
    const relays = new Relays('backup-skew', { network: exact, disk: { stallChance: 0 } });
    const { cluster } = relays;
    const { network, timeline, nodes } = cluster.world;
    const [from = '', to = ''] = ['a', 'b'].map((agent) => cluster.hostOf(agent));
    const entry = nodes.find((node) => node !== from && node !== to) ?? '';
    expect(from).not.toBe(to);
    network.slow(entry, cluster.hostOf(late), 100);
    timeline.after(sendMs, () => {
      if (late === 'a') network.slow(from, to, 170);
      relays.send({ route: ['a', 'b'] }, from);
      timeline.after(90, () => network.slow(from, to, 1));
    });
    return { relays, entry };
  }

  const skews = [
    ['a message leaves after the capture of its sender, before that of its receiver', 'b', 450, 'which a has not sent'],
    ['a message is answered after the capture of its receiver, before that of its sender', 'a', 100, 'which b lacks'],
  ] as const;

  test.each(skews)('is found to be no consistent cut without the hold when %s', (_, late, sendMs, violation) => {
    const pass = vi.spyOn(MessageHold.prototype, 'pass').mockImplementation((run) => run());
    onTestFinished(() => pass.mockRestore());
    const { relays, entry } = withSkew(late, sendMs);
    expect(() => relays.take(entry)).toThrow(violation);
  });

  test.each(skews)('is a consistent cut when %s', (_, late, sendMs) => {
    const { relays, entry } = withSkew(late, sendMs);
    const backup = backupOf(relays.take(entry));
    expect(textOf(backup, 'a').includes('"route":["a","b"]')).toBe(late === 'a');
    expect(relays.acknowledged.at(-1)?.route).toEqual(['a', 'b']);
  });

  test('has the replicated state and a large state in pieces', () => {
    const relays = new Relays('backup-large', { nodes: 3 });
    const { cluster } = relays;
    for (const letter of 'xyz') relays.sendAndWait({ route: ['a'], padding: letter.repeat(200_000) });
    cluster.ask(cluster.leader, { type: 'kvPut', key: 'k', value: Uint8Array.of(7) });
    const backup = backupOf(relays.take(cluster.world.nodes.find((node) => node !== cluster.hostOf('a')) ?? ''));
    expect(textOf(backup, 'a')).toContain('z'.repeat(200_000));
    const state = new ClusterState(modules);
    loadState(state, joined(backup.cut.state));
    expect(state).toMatchObject({ index: backup.cut.index });
    expect(state.of(kv).byKey.get('k')?.value).toEqual(Uint8Array.of(7));
    expect([...state.agents.keys()]).toEqual([...backup.checkpoints.keys()]);
  });

  test('has the rows of its cut although the agent goes on, and leaves no snapshot open', () => {
    const relays = new Relays('backup-pinned', { nodes: 3, settings: { copyPieceBytes: 20_000, foldBytes: 1 } });
    const { cluster } = relays;
    relays.sendAndWait({ route: ['a'], padding: 'x'.repeat(100_000) });
    const pins = vi.spyOn(Replica.prototype, 'pin');
    onTestFinished(() => pins.mockRestore());
    const { backup, agents } = result(relays, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    const releases = pins.mock.results.map(({ value }) => vi.spyOn(value as PinnedRows, 'release'));
    relays.sendAndWait({ route: ['a'], padding: 'y'.repeat(600_000) });
    cluster.world.runFor(1_000);
    const rows = new Overlay();
    const node = agents.find(({ name }) => name === 'a')?.node ?? '';
    let pieces = 0;
    for (let from = allKeys.from; from !== allKeys.to; pieces++) {
      const piece = result(relays, { type: 'backupPiece', node, backup, agent: 'a', from });
      applyBatch(piece, rows);
      from = rangeOfPiece(piece).to;
    }
    expect(pieces).toBeGreaterThan(2);
    expect(fromBytes(ownStateOf({ rows }))).toMatch(/^[^y]*x{100000}[^y]*$/);
    result(relays, { type: 'backupEnd', backup });
    cluster.world.runFor(500);
    expect(releases.map(({ mock }) => mock.calls.length)).toEqual(agents.map(() => 1));
  });

  /** Begins a backup. `isPinned` asks for a piece. */
  function begun(seed: string, prepare = (_relays: Relays): void => {}) {
    const relays = new Relays(seed, { nodes: 3 });
    const { world, leader } = relays.cluster;
    prepare(relays);
    const { backup, agents } = result(relays, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    const node = agents.find(({ name }) => name === 'a')?.node ?? '';
    const isPinned = () => relays.cluster.ask(leader, { type: 'backupPiece', node, backup, agent: 'a', from: '' }).ok;
    return { relays, world, isPinned };
  }

  test('keeps its pins while it is read, and loses them when its reader stalls', () => {
    const { idleMsMax } = backupLimits;
    onTestFinished(() => void Object.assign(backupLimits, { idleMsMax }));
    Object.assign(backupLimits, { idleMsMax: 5_000 });
    const { world, isPinned } = begun('backup-stalled');
    const pinnedAfter = (share: number): boolean => {
      world.runFor(share * backupLimits.idleMsMax);
      return isPinned();
    };
    expect([0.6, 0.6, 1.1].map(pinnedAfter)).toEqual([true, true, false]);
  });

  test('loses its pins when a disk fills up, but can be taken from a full one', () => {
    const fill = ({ cluster: { world } }: Relays): void => {
      for (const node of world.nodes) world.host(node).disk.fill(reserveBytes / 2);
      world.runFor(5_000);
    };
    const [before, after] = [begun('backup-fills'), begun('backup-full', fill)];
    for (const { relays } of [before, after]) fill(relays);
    expect([before.isPinned(), after.isPinned()]).toEqual([false, true]);
  });

  test('fails with the reason when pinned rows are damaged, and the next one is whole', () => {
    const relays = new Relays('backup-damaged', { nodes: 3, settings: { foldBytes: 1 } });
    const { cluster } = relays;
    cluster.world.runFor(1_000);
    const { backup, agents } = result(relays, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    const node = agents.find(({ name }) => name === 'a')?.node ?? '';
    const scan = vi.spyOn(Overlay.prototype, 'scan').mockImplementationOnce(() => {
      throw new RowsDamaged('a page does not match its checksum');
    });
    onTestFinished(() => scan.mockRestore());
    expect(cluster.ask(node, { type: 'backupPiece', node, backup, agent: 'a', from: '' })).toMatchObject({
      error: { code: 'backupFailed', message: expect.stringContaining('is damaged, and is being repaired') },
    });
    result(relays, { type: 'backupEnd', backup });
    expect(backupOf(relays.take(node)).cut.missing).toEqual([]);
  });

  test('waits for a step that no majority has yet', () => {
    const relays = new Relays('backup-unacknowledged');
    const { cluster } = relays;
    const { world } = cluster;
    const host = cluster.hostOf('a');
    const others = viewOf(relays, 'a').holders.filter((node) => node !== host);
    for (const node of others) world.host(node).disk.slowness = 400;
    const hop = relays.send({ route: ['a'] });
    world.runFor(50);
    let wasAcknowledged: boolean | undefined;
    world.watch({
      answered(_node, _request, { type }) {
        if (type === 'backupBegin') wasAcknowledged = relays.acknowledged.includes(hop);
      },
    });
    expect(relays.acknowledged).not.toContain(hop);
    expect(textOf(backupOf(relays.take(host)), 'a')).toContain(hop.id);
    expect(wasAcknowledged).toBe(true);
  });

  // The second case was found by seed 37410338.
  test.each([
    ['the profile wan and a round trip of 400 ms', { timeoutProfile: 'wan' }, 100],
    ['a short timeout of operations', { operationTimeoutMs: 2_000 }, 1],
  ] as const)('gets the answer of a host whose agent has an unconfirmed step, with %s', (_, settings, slowness) => {
    const network = { latencyMsMin: 2, latencyMsMax: 2, tailChance: 0 };
    const relays = new Relays('backup-unconfirmed', { settings, network });
    const { cluster } = relays;
    const { world } = cluster;
    const host = cluster.leader;
    if (cluster.hostOf('a') !== host) cluster.ask(host, { type: 'migrate', agent: 'a', target: host });
    world.runFor(2_000);
    const { holders } = viewOf(relays, 'a');
    const entry = world.nodes.find((node) => !holders.includes(node)) ?? '';
    world.network.slow(entry, host, slowness);
    for (const node of holders) if (node !== host) world.network.slow(host, node, 5_000);
    relays.send({ route: ['a'] }, host);
    expect(backupOf(relays.take(entry, { partial: true })).cut.backup, 'the first attempt').toMatch(/-1$/);
  });

  test('reads an agent that waits for a node from its replicas, and names one whose replicas are gone', () => {
    const relays = new Relays('backup-waiting', { agentsMax: 2, nodes: 5 });
    const { cluster } = relays;
    const { world } = cluster;
    for (const name of ['f', 'g', 'h', 'i']) relays.add(name);
    const host = cluster.hostOf('a');
    const [second = ''] = viewOf(relays, 'a').holders.filter((node) => node !== host);
    const entry = world.nodes.find((node) => node !== host && node !== second) ?? '';
    relays.sendAndWait({ route: ['a'], padding: 'the last step' });
    world.crash(host);
    expect(textOf(backupOf(relays.take(entry)), 'a')).toContain('the last step');
    expect(world.instances().filter(({ agent }) => agent === 'a')).toEqual([]);

    world.crash(second);
    expect(relays.take(entry)).toMatchObject({
      error: expect.stringMatching(/^agentsUnreadable: .*"a" \(its holders /),
    });
    const { cut, checkpoints } = backupOf(relays.take(entry, { partial: true }));
    expect(cut.missing.map(({ name }) => name)).toContain('a');
    expect(checkpoints.size + cut.missing.length).toBe(cut.contents.agents);
  });

  test('does not hold messages back for good when its entry node is cut off from a host', () => {
    const relays = new Relays('backup-entry-dies');
    const { cluster } = relays;
    const { world } = cluster;
    const entry = world.nodes.find((node) => ['a', 'b'].every((agent) => cluster.hostOf(agent) !== node)) ?? '';
    world.request(entry, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    world.runFor(0);
    world.pause(entry);
    let hasArrived = false;
    world.watch({ began: (_node, agent) => void (hasArrived ||= agent === 'b') });
    world.runFor(100);
    world.cut(entry, cluster.hostOf('a'));
    world.resume(entry);
    relays.send({ route: ['a', 'b'] }, cluster.hostOf('a'));
    world.runFor(5_000);
    expect(hasArrived).toBe(false);
    world.runUntil(() => hasArrived, 15_000, 'the message');
  });

  test.each(['entry node', 'other node'])('lets messages pass once the %s dies during the cut', (victim) => {
    const relays = new Relays('backup-death', { disk: { stallChance: 0 }, network: { tailChance: 0 } });
    const { cluster } = relays;
    const { world } = cluster;
    const hosts = ['a', 'b'].map((agent) => cluster.hostOf(agent));
    const [entry = '', other = ''] = world.nodes.filter((node) => !hosts.includes(node));
    let hasArrived = false;
    world.watch({ began: (_node, agent) => void (hasArrived ||= agent === 'b') });
    world.pause(other);
    const asked = world.request(entry, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    world.runFor(20);
    relays.send({ route: ['a', 'b'] }, hosts[0]);
    world.runFor(50);
    expect(hasArrived).toBe(false);
    world.crash(victim === 'entry node' ? entry : other);
    world.resume(other);
    world.runUntil(() => hasArrived, 500, 'the message');
    world.runUntil(() => asked.state !== 'waiting', 1_500, 'the end of the request');
    expect(asked.outcome?.ok).toBe(victim === 'entry node' ? undefined : true);
  });

  /** `host` runs `sender`, and gets no entries while it lags. `spare` neither leads nor runs `sender` or b. */
  function withRestart(plan: Partial<Plan> = {}) {
    const scene = { isLagging: false, reported: [] as string[] };
    // Without rumors, a restarted node is back before it is declared dead.
    const relays = new Relays('backup-restart', plan, (event, node) => {
      const type = 'message' in event ? event.message.type : undefined;
      return type === 'rumor' || (type === 'appendRequest' && scene.isLagging && node === host);
    });
    const { cluster } = relays;
    const { world, leader } = cluster;
    const sender = ['a', 'c', 'd'].find((agent) => cluster.hostOf(agent) !== leader) ?? '';
    const host: string = cluster.hostOf(sender);
    const [spare = ''] = world.nodes.filter((node) => ![host, cluster.hostOf('b'), leader].includes(node));
    let hasRejoined = false;
    world.watch({
      reported(node, { kind, isHistory }) {
        hasRejoined ||= node === leader && kind === 'memberJoined';
        if (node === host && !isHistory) scene.reported.push(kind);
      },
    });
    const restartSpare = (): void => {
      world.crash(spare, 'silent');
      world.restart(spare);
      world.runUntil(() => hasRejoined, 3_000, 'the new start');
    };
    const catchUp = (kind: string): void => {
      scene.isLagging = false;
      world.runUntil(() => scene.reported.includes(kind), 3_000, kind);
      expect(scene.reported).not.toContain('memberDead');
    };
    return { relays, cluster, world, scene, sender, host, spare, restartSpare, catchUp };
  }

  test.each([
    ['the log', 'memberJoined'],
    ['a snapshot', 'logPassedOver'],
  ])('lets messages pass once a host learns from %s that the entry node has restarted', (_source, kind) => {
    const plan = kind === 'logPassedOver' ? { settings: { compactEntries: 5, keptEntries: 0 } } : {};
    const { relays, cluster, world, scene, sender, host, spare, restartSpare, catchUp } = withRestart(plan);
    let hasArrived = false;
    world.watch({ began: (_node, agent) => void (hasArrived ||= agent === 'b') });
    world.request(spare, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    world.runFor(0);
    world.pause(spare);
    world.runFor(20);
    relays.send({ route: [sender, 'b'] }, host);
    scene.isLagging = true;
    restartSpare();
    for (let key = 0; key < 10; key++)
      cluster.ask(cluster.leader, { type: 'kvPut', key: `k${key}`, value: new Uint8Array(1) });
    expect(hasArrived).toBe(false);
    catchUp(kind);
    world.runUntil(() => hasArrived, 500, 'the message');
  });

  test('begins no hold whose request arrives after a restart that the host knows', () => {
    const { cluster, host, restartSpare, catchUp } = withRestart();
    const { ledger } = cluster.simulation;
    const hold = (index: number) =>
      cluster.ask(host, {
        type: 'backupStep',
        node: host,
        backup: `b${index}`,
        step: 'hold',
        agents: [],
        index,
        ttlMs: 1_000,
      });
    const before = ledger.index;
    restartSpare();
    catchUp('memberJoined');
    expect(hold(before)).toMatchObject({ ok: false, error: { code: 'backupFailed' } });
    expect(hold(ledger.index)).toMatchObject({ ok: true });
  });

  test('needs no second attempt if a host learns during the cut of a restart that came before', () => {
    const { cluster, world, scene, spare, restartSpare, catchUp } = withRestart();
    scene.isLagging = true;
    restartSpare();
    world.runFor(100);
    world.pause(spare);
    const asked = world.request(cluster.leader, { type: 'backupBegin', partial: false, ttlMs: 20_000 });
    world.runFor(20);
    catchUp('memberJoined');
    world.resume(spare);
    world.runUntil(() => asked.state !== 'waiting', 5_000, 'the cut');
    expect(asked.outcome).toMatchObject({ ok: true, result: { backup: expect.stringMatching(/-1$/) } });
  });

  test('is refused by a node without a majority', () => {
    const { cluster } = new Relays('backup-minority', { nodes: 3 });
    const [alone = '', ...others] = cluster.world.nodes;
    cluster.world.partition([[alone], others]);
    expect(cluster.ask(alone, { type: 'backupBegin', partial: true, ttlMs: 6_000 })).toMatchObject({
      error: { code: 'backupFailed' },
    });
  });
});

describe('the schedule of backups', () => {
  test('gives each time one outcome, also across leaders', () => {
    const { cluster } = new Relays('backup-schedule', { nodes: 3 });
    const { world, leader } = cluster;
    const kinds: string[] = [];
    const other = world.nodes.find((node) => node !== leader) ?? '';
    world.watch({
      reported: (node, { kind }) => void (node === other && /^(backup|logV)/.test(kind) && kinds.push(kind)),
    });
    expect(cluster.ask(other, { type: 'setBackupSchedule' }).ok).toBe(true);
    expect(kinds).toEqual([]);
    const schedule = { when: { everyMs: 60_000 }, to: '/backups', keep: 2, encrypt: false, partial: false };
    const set = cluster.ask(other, { type: 'setBackupSchedule', schedule });
    const { setMs = 0 } = (set.ok && (set.result as Results['backupSchedule']).backups) || {};
    const outcome = { name: 'first', bytes: 1, takenMs: setMs, missing: 0 };
    const record = { type: 'recordBackup', setMs, dueMs: setMs + 60_000, outcome } as const;
    expect(cluster.ask(leader, record).ok).toBe(true);
    world.crash(leader);
    expect(cluster.ask(other, record)).toMatchObject({ error: { code: 'commandInvalid' } });
    expect(cluster.ask(other, { ...record, dueMs: setMs + 120_000, outcome: { reason: 'full' } })).toMatchObject({
      result: { backups: { last: outcome, failure: { reason: 'full' } } },
    });
    world.runFor(500);
    expect(kinds).toEqual(['backupScheduleChanged', 'backupDone', 'backupFailed']);
  });
});
