import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Raft } from '../../../../consensus/raft.ts';
import type { Declaration } from '../../../../node/features/backup/restore/restore-plan.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import type { ErrorBody } from '../../../../node/kernel/model/errors.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { pieceAt, piecesOf, rangeOfPiece } from '../../../../node/lib/rows/piece.ts';
import { allKeys, noRows, type Rows } from '../../../../node/lib/rows/rows.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Restorer } from '../../../../sim/workloads/backup/restorer.ts';
import { ownStateOf, rowsWith } from '../../../../sim/workloads/backup/saved-agent.ts';
import { counter } from '../../../../sim/world/counter.ts';
import { agentOn } from '../../../../sim/world/oracle/stored-agent.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agent = 'guest';
const step = { epoch: 7_000, sequence: 500 };
const above = 5_000_000_000;
const counts = Object.fromEntries(Array.from({ length: 500 }, (_, serial) => [serial, 1]));
const remembered = { task: 'old', sequence: 500, ok: true, value: toBytes('{"total":500}'), valueDropped: false };

const checkpointOf = (version = 1, bytesMin = 0): Rows => {
  const text = JSON.stringify({ counts, total: 500 }).padEnd(bytesMin);
  return rowsWith(toBytes(text), { version, results: [remembered] });
};

const declaration = (changes: Partial<Declaration> = {}, name = agent): Declaration => ({
  type: 'restoreAgents',
  id: 'first',
  above,
  code: { type: 'counter', version: 1, source: '' },
  agents: [{ name, strategy: 'least_loaded', capabilities: [], holders: 3, step, formerly: [12] }],
  ...changes,
});

class Scene {
  readonly cluster: Cluster;
  #tasks = 1_000;

  constructor(seed: string, plan: Partial<Plan> = {}) {
    this.cluster = new Cluster(seed, { nodes: 3, ...plan }, { agents: 1, clients: 0 }, { other: counter }).begin();
  }

  ask<T extends Operation['type']>(operation: Operation & { type: T }): Outcome<T> {
    return this.cluster.ask(this.cluster.world.running[0] ?? '', operation) as Outcome<T>;
  }

  result<T extends Operation['type']>(operation: Operation & { type: T }): Results[T] {
    const outcome = this.ask<T>(operation);
    if (!outcome.ok) throw new Error(outcome.error.message);
    return outcome.result;
  }

  /** `meanwhile` is called until it returns true. */
  restore(declared = declaration(), checkpoint = checkpointOf(), meanwhile = () => true): ErrorBody | undefined {
    const { world } = this.cluster;
    const ends: (ErrorBody | undefined)[] = [];
    new Restorer(world, world.random.fork('restorer')).running(
      declared,
      () => checkpoint,
      (error) => ends.push(error),
    );
    world.runUntil(meanwhile, 60_000, 'the fault');
    world.runUntil(() => ends.length > 0, 60_000, 'the end of the restore');
    return ends[0];
  }

  total(task = `task-${++this.#tasks}`, name = agent): number {
    const payload = toBytes(JSON.stringify({ serial: this.#tasks }));
    const { value } = this.result({ type: 'task', agent: name, task, payload, ttlMs: 25_000 });
    return JSON.parse(fromBytes(value)).total;
  }

  view(name = agent): AgentView {
    return this.result({ type: 'agent', agent: name, consistency: 'linearizable' });
  }

  created(name = agent): number | undefined {
    return this.result({ type: 'restoreStatus', name, consistency: 'linearizable' }).agent?.created;
  }
}

describe('an agent whose rows come in many pieces', () => {
  const settings = { stateChunkBytes: 4_000, copyPieceBytes: 16_000 };
  const rows = checkpointOf(1, 200_000);
  const pieces = piecesOf(rows, 30_000).toArray();
  const endOf = (at: number): string => rangeOfPiece(pieces[at] as Uint8Array).to;
  const send = (scene: Scene, piece: Uint8Array = new Uint8Array()) =>
    scene.result({ type: 'restoreState', agent, id: 'first', piece });
  const withHolders = (holders: number, capabilities: string[] = []) =>
    declaration({ agents: declaration().agents.map((one) => ({ ...one, holders, capabilities })) });

  test('goes on at the key that the leader names, whichever piece is sent', () => {
    const scene = new Scene('pieces-resumed', { settings });
    scene.result(declaration());
    expect([0, 1, 0, 3].map((at) => send(scene, pieces[at]).next)).toEqual([0, 1, 1, 1].map(endOf));
    scene.cluster.world.runFor(45_000);
    expect(send(scene).next).toBe(endOf(1));
    expect(scene.restore(declaration(), rows)).toBeUndefined();
    expect([scene.total('old'), scene.total()]).toEqual([500, 501]);
  });

  test('begins again under a new leader', () => {
    const scene = new Scene('pieces-leader', { settings });
    const { world, leader } = scene.cluster;
    scene.result(declaration());
    for (const piece of pieces.slice(0, 3)) send(scene, piece);
    world.crash(leader);
    world.runFor(3_000);
    expect(send(scene, pieces[3]).next).toBe(allKeys.from);
    world.restart(leader);
    expect(scene.restore(declaration(), rows)).toBeUndefined();
    expect(scene.total()).toBe(501);
    scene.result({ type: 'delete', agent });
    scene.cluster.settle();
  });

  test('goes on where it was when the leader leads again', () => {
    const scene = new Scene('pieces-leads-again', { settings });
    const { world, leader } = scene.cluster;
    scene.result(declaration());
    for (const piece of pieces.slice(0, 3)) send(scene, piece);
    for (const node of [world.nodes.find((one) => one !== leader) ?? '', leader]) {
      scene.result({ type: 'lead', node });
      world.runFor(2_000);
      expect(scene.cluster.leader).toBe(node);
    }
    expect(send(scene).next).toBe(endOf(2));
    expect(scene.restore(declaration(), rows)).toBeUndefined();
    expect(scene.total()).toBe(501);
  });

  const manyRows = checkpointOf(1, 800_000);

  /** Sends all pieces to the leader, whose followers then take seconds to copy them. */
  function sendBeforeSlowCopies(scene: Scene, slowness: [number, number]): string[] {
    const { world, leader } = scene.cluster;
    const followers = world.nodes.filter((node) => node !== leader);
    scene.result(declaration());
    for (const [at, node] of followers.entries()) world.network.slow(leader, node, slowness[at] as number);
    for (const piece of piecesOf(manyRows, 400_000))
      scene.cluster.ask(leader, { type: 'restoreState', agent, id: 'first', piece });
    return followers;
  }

  const network = { latencyMsMin: 1, latencyMsMax: 1 };

  test('is not sent again to a new leader that is copying it from the last one', () => {
    const scene = new Scene('pieces-pulled', { settings, network });
    const [node = ''] = sendBeforeSlowCopies(scene, [40, 40]);
    scene.result({ type: 'lead', node });
    const answers = [send(scene)];
    while (answers.length < 30 && !answers.at(-1)?.isStored) answers.push(send(scene));
    expect(new Set(answers.map(({ next }) => next))).toEqual(new Set([allKeys.to]));
    expect([answers[0]?.isStored, answers.at(-1)?.isStored, scene.cluster.leader]).toEqual([false, true, node]);
  });

  test('is placed only when a replica that is close behind the others has it, too', () => {
    const scene = new Scene('pieces-laggard', { settings, network });
    const [, slower = ''] = sendBeforeSlowCopies(scene, [30, 40]);
    for (let asked = 0; !send(scene).isStored; asked++) expect(asked).toBeLessThan(30);
    expect(agentOn(scene.cluster.world.host(slower).disk, agent)?.state?.length).toBe(800_000);
  });

  test('stays only on its replicas, also while no node can run it', () => {
    const scene = new Scene('pieces-spare', { nodes: 5, settings });
    const { world, leader, simulation } = scene.cluster;
    let attempts = 0;
    // The replica is drawn by lot, and may be the leader.
    do {
      expect(attempts).toBeLessThan(20);
      const declared = { ...withHolders(1, ['missing']), id: `try-${attempts++}`, replaces: scene.created() };
      expect(scene.restore(declared, rows)).toBeUndefined();
    } while (simulation.ledger.agents.get(agent)?.active?.holders.includes(leader));
    world.runFor(3_000);
    const holders = simulation.ledger.agents.get(agent)?.active?.holders ?? [];
    const having = world.nodes.filter((node) => agentOn(world.host(node).disk, agent) !== undefined);
    expect(having).toEqual(holders);
    expect(agentOn(world.host(holders[0] ?? '').disk, agent)?.state).toEqual(ownStateOf({ rows }));
  });
});

describe('an agent that is created from a checkpoint', () => {
  test('has its state and results, and every later epoch of any agent is above the given one', () => {
    const scene = new Scene('restore-1');
    expect(scene.restore()).toBeUndefined();
    expect([scene.total('old'), scene.total()]).toEqual([500, 501]);
    expect(scene.view().epoch).toBeGreaterThan(above);
    expect(scene.restore()).toBeUndefined();
    expect(scene.total()).toBe(502);
    expect(scene.restore(declaration({ id: 'second' }))?.code).toBe('agentExists');
    scene.result({ type: 'delete', agent });
    scene.result(deployment(agent));
    expect(scene.view().epoch).toBeGreaterThan(above);
  });

  test('does not start before its checkpoint is there, and a wrong one is refused', () => {
    const scene = new Scene('restore-2', { nodes: 1 });
    expect(scene.restore(declaration(), noRows)?.message).toContain('the rows have no state');
    const malformed = { type: 'restoreState', agent, id: 'first', piece: toBytes('no piece') } as const;
    expect(scene.ask(malformed)).toMatchObject({ error: { code: 'restoreRefused' } });
    scene.cluster.world.runFor(20_000);
    expect(scene.view()).toMatchObject({ status: 'pending', reason: 'it waits for its checkpoint' });
    expect(scene.restore()).toBeUndefined();
    expect(scene.total()).toBe(501);
  });

  test('keeps its uploaded checkpoint while the backlog of the log is full', () => {
    const scene = new Scene('restore-backlog');
    const { world } = scene.cluster;
    scene.result(declaration());
    const { propose } = Raft.prototype;
    const untilMs = world.nowMs + 300;
    const full = vi.spyOn(Raft.prototype, 'propose').mockImplementation(function (this: Raft, ...proposal) {
      return world.nowMs < untilMs ? { ok: false, reason: 'backlogFull' } : propose.apply(this, proposal);
    });
    onTestFinished(() => full.mockRestore());
    const piece = pieceAt(checkpointOf(), allKeys.from, 1e6);
    expect(scene.result({ type: 'restoreState', agent, id: 'first', piece })).toMatchObject({ isStored: true });
    expect(full.mock.results).toContainEqual({ type: 'return', value: { ok: false, reason: 'backlogFull' } });
    const { origin: id = '', created } =
      scene.result({ type: 'restoreStatus', name: 'guest', consistency: 'linearizable' }).agent ?? {};
    scene.result({ type: 'restoreResume', id, name: 'guest', created });
    expect(scene.total()).toBe(501);
  });

  test('gets another replica soon if the first one falls silent at that moment', () => {
    const scene = new Scene('restore-silent', { nodes: 5 });
    const { world, leader } = scene.cluster;
    const one = { name: agent, strategy: 'least_loaded', capabilities: [], holders: 1, step, formerly: [] };
    const silent: string[] = [];
    world.watch({
      sent: (_node, _cluster, { type }, to) => {
        if (type !== 'replicate' || to === undefined || silent.length > 0) return;
        silent.push(to);
        world.cut(to, leader);
      },
    });
    const beganMs = world.nowMs;
    expect(scene.restore(declaration({ agents: [one] }))).toBeUndefined();
    expect(silent).toHaveLength(1);
    expect(world.nowMs - beganMs).toBeLessThan(defaultSettings.holderGraceMs);
  });

  test.each(['removeNode', 'drain'] as const)('gets another replica if %s names the first one meanwhile', (type) => {
    const scene = new Scene('restore-leaving', { nodes: 8 });
    const { world, leader, simulation } = scene.cluster;
    const one = { name: agent, strategy: 'least_loaded', capabilities: [], holders: 1, step, formerly: [] };
    world.runFor(3_000);
    let first: string | undefined;
    world.watch({
      sent: (_node, _cluster, message, node = '') => {
        if (message.type !== 'replicate' || first !== undefined || simulation.ledger.voters.includes(node)) return;
        if (message.body.epoch !== message.body.created) return;
        first = node;
        // The copy ends after the drain has begun, but before the removal has shut the replica out.
        for (const slow of type === 'drain' ? [node] : simulation.ledger.voters) world.host(slow).disk.syncMsLeast = 50;
        world.timeline.after(0, () => world.request(leader, { type, node, removedBy: 'ada' } as Operation));
      },
    });
    // The replica is drawn by lot, and the removal of a voter takes too long for this race.
    for (let attempts = 0; first === undefined; attempts++) {
      expect(attempts).toBeLessThan(20);
      const declared = declaration({ id: `try-${attempts}`, agents: [one], replaces: scene.created() });
      expect(scene.restore(declared)).toBeUndefined();
    }
    const arrival = world.reports.get(leader)?.findLast(({ kind }) => kind === 'agentRestored');
    expect(arrival?.details['holders']).toEqual([expect.not.stringMatching(`^${first}$`)]);
    expect(scene.total()).toBe(501);
  });

  test('does not get one replica after the other because heartbeats wait behind its state on a slow connection', () => {
    const scene = new Scene('restore-slow120000', { nodes: 14 });
    const { world, leader } = scene.cluster;
    const one = { name: agent, strategy: 'least_loaded', capabilities: [], holders: 1, step, formerly: [] };
    const holders = new Set<string | undefined>();
    world.runFor(3_000);
    world.watch({
      sent: (node, _cluster, { type }, to) => void (node === leader && type === 'replicate' && holders.add(to)),
    });
    scene.result(declaration({ agents: [one] }));
    world.network.throttle(leader, { bytesPerMs: 90, backlogBytesMin: 65_536 });
    const part = {
      type: 'restoreState',
      agent,
      id: 'first',
      piece: pieceAt(checkpointOf(1, 120_000), '', 1e6),
    } as const;
    const isStored = (outcome: Outcome): boolean => outcome.ok && (outcome.result as Results['restoreState']).isStored;
    for (let attempts = 0; !isStored(scene.cluster.ask(leader, part)); attempts++) expect(attempts).toBeLessThan(60);
    expect(holders.size).toBeLessThanOrEqual(2);
  });

  test('is refused an epoch that would use up the integers', () => {
    const scene = new Scene('restore-3', { nodes: 1 });
    expect(scene.restore(declaration({ above: 2 ** 52 }))?.message).toContain('is too high');
    expect(scene.created()).toBeUndefined();
  });

  const moments = [
    { victim: 'leader', event: 'agentsRestoring' },
    { victim: 'follower', event: 'agentRestored' },
    { victim: 'host', event: 'agentPlaced' },
  ];
  test.each(moments)('has a large state although the $victim dies after $event', ({ event, victim }) => {
    const settings = { statePartBytes: 256, stateChunkBytes: 512, copyPieceBytes: 512, compactEntries: 8 };
    const scene = new Scene(`restore-${event}-${victim}`, { settings: { ...settings, keptEntries: 1 } });
    const { world, leader } = scene.cluster;
    let node = victim === 'leader' ? leader : (world.nodes.find((one) => one !== leader) ?? '');
    const isDue = (): boolean =>
      world.reports.get(leader)?.some(({ kind, text }) => kind === event && text.startsWith(agent)) === true;
    const crash = (): boolean => {
      if (!isDue()) return false;
      if (victim === 'host') node = scene.cluster.simulation.ledger.agents.get(agent)?.placement?.host ?? '';
      world.crash(node);
      return true;
    };
    expect(scene.restore(declaration(), checkpointOf(), crash)).toBeUndefined();
    expect(scene.total()).toBe(501);
    world.restart(node);
    scene.result({ type: 'delete', agent });
    scene.cluster.settle();
  });

  test.each(['dead', 'silent'])('gets fewer replicas if most of them are %s and no other node is left', (fate) => {
    const scene = new Scene('restore-fewer-holders', { nodes: 5, settings: { votersMax: 3 } });
    const { world, leader, simulation } = scene.cluster;
    const left = [leader, simulation.ledger.voters.find((node) => node !== leader) ?? ''];
    const declared = declaration({ agents: declaration().agents.map((one) => ({ ...one, holders: 5 })) });
    for (const node of world.nodes.filter((one) => !left.includes(one))) {
      if (fate === 'dead') world.pause(node);
      else world.network.slow(leader, node, 1e6);
    }
    const ends: (ErrorBody | undefined)[] = [];
    const restorer = new Restorer(world, world.random.fork('restorer'), () => left);
    restorer.running(
      declared,
      () => checkpointOf(),
      (error) => ends.push(error),
    );
    world.runUntil(() => ends.length > 0, 60_000, 'the end of the restore');
    expect(ends).toEqual([undefined]);
    expect(simulation.ledger.agents.get(agent)?.active?.holders.toSorted()).toEqual(left.toSorted());
  });

  test('replaces the agent that the request names, once, and takes its place in its group', () => {
    const scene = new Scene('restore-4');
    const { type: _, name: __, count: ___, ...spec } = deployment('any');
    scene.result({ type: 'setGroup', ...spec, group: 'team', replicas: 1 });
    scene.cluster.world.runFor(2_000);
    expect(scene.total(undefined, 'team-1')).toBe(1);
    const replacing = declaration({ replaces: scene.created('team-1') }, 'team-1');
    expect(scene.restore(replacing)).toBeUndefined();
    expect(scene.total(undefined, 'team-1')).toBe(501);
    expect(scene.restore(replacing)).toBeUndefined();
    expect(scene.total(undefined, 'team-1')).toBe(502);
    expect(scene.result({ type: 'group', group: 'team' })).toMatchObject({ agents: ['team-1'], outdated: 0 });
  });

  test('replaces an agent with a checkpoint that is older than its code, which this cluster numbers lower', () => {
    const scene = new Scene('restore-8');
    expect(scene.restore()).toBeUndefined();
    expect([scene.total(), scene.total()]).toEqual([501, 502]);
    const code = { type: 'counter', version: 3, source: '' };
    const replacing = declaration({ id: 'second', code, replaces: scene.created() });
    expect(scene.restore(replacing, checkpointOf(2))).toBeUndefined();
    expect(scene.total()).toBe(501);
  });

  test('is not refused because many others of its type are replaced at the same time', () => {
    const scene = new Scene('restore-10');
    const { world, leader } = scene.cluster;
    const names = Array.from({ length: 24 }, (_, number) => `cart-${number}`);
    for (const name of names) scene.result(deployment(name));
    const replacing = names.map((name) => declaration({ replaces: scene.created(name) }, name));
    const asked = replacing.map((operation) => world.request(leader, operation));
    world.runUntil(() => asked.every(({ outcome }) => outcome !== undefined), 30_000, 'the answers');
    expect(asked.flatMap(({ outcome }) => (outcome?.ok === false ? outcome.error.message : []))).toEqual([]);
  });

  test('is not refused because agents of its type are deployed with the code that the type has', () => {
    const scene = new Scene('restore-11');
    const { world, leader } = scene.cluster;
    scene.result(deployment(agent));
    const replacing = declaration({ replaces: scene.created() });
    for (const node of world.nodes) world.host(node).disk.syncMsLeast = 10;
    const deploy = (n: number): void => {
      world.request(leader, deployment(`web-${n}`));
      world.timeline.after(8, () => deploy(n + 1));
    };
    deploy(1);
    expect(scene.cluster.ask(leader, replacing)).toMatchObject({ ok: true });
  });

  test.each([false, true])('ends a deleted group whose last agent it replaces, declared anew: %s', (isDeclared) => {
    const scene = new Scene('restore-7');
    const { world, leader } = scene.cluster;
    const { type: _, name: __, count: ___, ...spec } = deployment('any', { agentType: 'other', source: 'simulated' });
    scene.result({ type: 'setGroup', ...spec, group: 'team', replicas: 1 });
    // The first restore raises the log's version and index, so that the second one needs only one entry.
    expect(scene.restore()).toBeUndefined();
    const replacing = declaration({ id: 'second', replaces: scene.created('team-1') }, 'team-1');
    // Without a review, the two entries follow each other.
    world.request(leader, { type: 'deleteGroup', group: 'team', force: true });
    const asked = world.request(leader, { ...replacing, force: true });
    world.runFor(1);
    if (isDeclared) world.request(leader, { type: 'setGroup', ...spec, group: 'team', replicas: 0 });
    world.runUntil(() => asked.state !== 'waiting', 5_000, 'the declaration');
    expect(asked.outcome).toMatchObject({ ok: true });
    expect(scene.restore(replacing)).toBeUndefined();
    expect(scene.total(undefined, 'team-1')).toBe(501);
    expect(scene.result({ type: 'groups' })).toMatchObject(isDeclared ? [{ isLeaving: false }] : []);
  });

  test('holds up the drains of replicas that it needs while no node can run it, and they say so', () => {
    const scene = new Scene('restore-6', { nodes: 6 });
    const { world, simulation } = scene.cluster;
    const agents = declaration().agents.map((one) => ({ ...one, capabilities: ['missing'] }));
    expect(scene.restore(declaration({ agents }))).toBeUndefined();
    const [first = '', second = '', third = ''] = simulation.ledger.agents.get(agent)?.active?.holders ?? [];
    const drainOf = (node: string) => scene.result({ type: 'nodes' }).find((one) => one.id === node)?.drain;
    const drain = (node: string) => {
      scene.result({ type: 'drain', node });
      world.runFor(2_000);
      return drainOf(node);
    };
    const waiting = { done: false, waitsFor: [expect.stringContaining('the state of guest: they are restored')] };
    expect(drain(second)?.done).toBe(true);
    expect.soft(drain(third)).toMatchObject(waiting);
    for (const node of [second, third]) scene.result({ type: 'undrain', node });
    expect.soft(drain(first)).toMatchObject(waiting);
    scene.result({ type: 'delete', agent, force: true });
    world.runFor(2_000);
    expect(drainOf(first)?.done).toBe(true);
  });

  test('does not count as a move of a drain while no node can run it', () => {
    const scene = new Scene('restore-no-move', { settings: { drainMovesMax: 1 } });
    const { cluster } = scene;
    scene.restore(declaration({ agents: declaration().agents.map((one) => ({ ...one, capabilities: ['none'] })) }));
    const node = cluster.simulation.ledger.agents.get(agent)?.active?.host ?? '';
    const [other = ''] = cluster.agents;
    if (cluster.hostOf(other) !== node) scene.result({ type: 'migrate', agent: other, target: node });
    cluster.world.runFor(2_000);
    expect(cluster.hostOf(other)).toBe(node);
    scene.result({ type: 'drain', node });
    cluster.world.runFor(10_000);
    expect(cluster.hostOf(other)).not.toBe(node);
  });

  test('keeps its own code where the type has other code under the same number', () => {
    const scene = new Scene('restore-5', { nodes: 1 });
    expect(scene.restore(declaration({ code: { type: 'counter', version: 1, source: '{}' } }))).toBeUndefined();
    expect(scene.total()).toBe(501);
    expect(scene.view().version).toBe(2);
    expect(scene.result({ type: 'agentType', agentType: 'counter' }).version).toBe(1);
  });
});
