import { describe, expect, test } from 'vitest';
import type { Report } from '../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import type { Program } from '../../../sim/engine/program.ts';
import { Random } from '../../../sim/engine/random.ts';
import { calmPlan, type Plan } from '../../../sim/faults/plan.ts';
import { expectSteady, LeaderChangeReasons, openRollout, undrainedAgent } from '../../../sim/invariants/progress.ts';
import { Simulation } from '../../../sim/workloads/all.ts';
import { tally } from '../../../sim/workloads/branches/tally.ts';
import { countersWorkload } from '../../../sim/workloads/counters/workload.ts';
import { drawExtensions } from '../../../sim/workloads/extensions/extensions.ts';
import { drawFlowsPlan } from '../../../sim/workloads/flows/plan.ts';
import { desk } from '../../../sim/workloads/messaging/desk.ts';
import { World } from '../../../sim/world/world.ts';
import { flowsCode } from '../workloads/flows/flows-code.ts';
import { created, eligibilityOf, joined, ledgerOf, placed, report } from './planted.ts';

describe('eventually-steady', () => {
  /** A world of one node that writes the next term to its disk after these times, in ms. */
  function worldWithTermsAt(...timesMs: number[]): World {
    const world = new World({ seed: 'steady', nodes: 1, createNode: () => ({ handle: () => [] }) });
    const { disk } = world.host('n1');
    for (const [i, atMs] of timesMs.entries()) {
      world.timeline.after(atMs, () => {
        disk.begin([writeJson(keys.hardState, { term: i + 1, vote: '' })]);
        disk.sync();
      });
    }
    return world;
  }

  test('a term that begins during the calm is a violation, one before it is not', () => {
    const leaders = { leader: { node: 'n1', term: 1 } };
    const world = worldWithTermsAt(100, 3_000);
    world.runFor(200);
    expect(() => expectSteady(world, leaders, ['n1'], 2_000)).not.toThrow();
    expect(() => expectSteady(world, leaders, ['n1'], 2_000)).toThrow('the leader or a term changed');
  });

  /** A world of two nodes that write these terms to their disks: the node, the time in ms, the term. */
  function worldWithTerms(...terms: [node: string, atMs: number, term: number][]): World {
    const world = new World({ seed: 'late', nodes: 2, createNode: () => ({ handle: () => [] }) });
    for (const [node, atMs, term] of terms)
      world.timeline.after(atMs, () => {
        const { disk } = world.host(node);
        disk.begin([writeJson(keys.hardState, { term, vote: '' })]);
        disk.sync();
      });
    world.runFor(200);
    return world;
  }

  test('a change of leader for a known reason is no violation', () => {
    const world = worldWithTermsAt(100, 1_000);
    world.runFor(200);
    expect(() =>
      expectSteady(world, { leader: { node: 'n1', term: 1 } }, ['n1'], 2_000, { isExcused: () => true }),
    ).not.toThrow();
  });

  test('a node that comes back with a higher term may cause one election, and no second one', () => {
    const leaders = { leader: { node: 'n1', term: 1 } };
    const once = worldWithTerms(['n1', 100, 1], ['n2', 100, 3], ['n1', 1_000, 3], ['n1', 1_100, 4]);
    expect(() => expectSteady(once, leaders, ['n1'], 2_000)).not.toThrow();
    const twice = worldWithTerms(['n1', 100, 1], ['n2', 100, 3], ['n1', 1_000, 3], ['n1', 5_000, 4]);
    expect(() => expectSteady(twice, leaders, ['n1'], 2_000)).toThrow('the leader or a term changed');
  });

  test('a removed node with a higher term may cause no election', () => {
    const world = worldWithTerms(['n1', 100, 1], ['n2', 100, 3], ['n1', 1_000, 3], ['n1', 1_100, 4]);
    const steady = () =>
      expectSteady(world, { leader: { node: 'n1', term: 1 } }, ['n1'], 2_000, { removed: new Set(['n2']) });
    expect(steady).toThrow('the leader or a term changed');
  });

  test('a node may learn of the current term during the calm', () => {
    const world = worldWithTerms(['n1', 100, 1], ['n2', 1_000, 1]);
    expect(() => expectSteady(world, { leader: { node: 'n1', term: 1 } }, ['n1', 'n2'], 2_000)).not.toThrow();
  });
});

describe('leader change reasons', () => {
  /** Watches n1 and n2, of which n1 leads term 2. */
  function watch({ draining = false, hasUnheardMembers = false } = {}): LeaderChangeReasons {
    const members = new Map([['n1', { boot: 1, membership: 'alive' as const, draining }]]);
    return new LeaderChangeReasons({ members, leader: 'n1', term: 2 }, ['n1', 'n2'], hasUnheardMembers);
  }

  const report = (kind: string, details: object): Report => ({ kind, details }) as Report;

  test.each([
    ['n1 is being drained', 3, { draining: true }, true],
    ['n1 is being drained', 3, {}, false],
    ['n1 reaches 50 % of the other nodes', 3, { hasUnheardMembers: true }, true],
    ['n1 reaches 50 % of the other nodes', 3, {}, false],
    ['chosen by an operator', 3, {}, true],
    ['chosen by an operator', 2, {}, false],
    ['', 3, { draining: true, hasUnheardMembers: true }, false],
  ])(
    'an election with the reason "%s" in term %d, in a world with %j, is excused: %s',
    (reason, term, world, isGiven) => {
      const reasons = watch(world);
      reasons.reported('n2', report('leaderElected', { leader: 'n2', term, reason }));
      expect(reasons.isGiven).toBe(isGiven);
    },
  );

  test.each([
    ['n2', true],
    ['n3', false],
  ])('a stop or a removal excuses an election only if it takes a node of the majority (%s)', (node, isGiven) => {
    const [stopped, removed] = [watch(), watch()];
    stopped.did(node, { type: 'exit', code: 0, reason: 'asked to stop' });
    removed.reported('n1', report('memberRemoved', { node }));
    expect([stopped.isGiven, removed.isGiven]).toEqual([isGiven, isGiven]);
  });
});

describe('eventually-progress', async () => {
  const code = await flowsCode();
  const desks = { desks: 1, booths: 1, clients: 0, holders: 3, thinkMsMax: 1_000 };

  /** Runs three nodes until one has failed for good, and returns the call that demands progress of the others. */
  function withBareMajority(parts: Partial<Plan>, programs: Record<string, Program> = {}) {
    const plan = calmPlan('majority', { nodes: 3, faultsMs: 2_000, workload: { agents: 1, clients: 0 }, ...parts });
    const simulation = new Simulation(plan, { programs, flowsCode: code });
    simulation.begin();
    simulation.world.runFor(plan.faultsMs);
    const majority = simulation.leaveMinority();
    simulation.awaitMajority(majority);
    return { world: simulation.world, expectProgress: () => simulation.expectProgress(majority) };
  }

  const programs = { programs: 1, leaseMs: 4_000, reach: 'all', areFickle: false } as const;
  const inspector = { everyMs: 200, applyChance: 0 };
  const picky = {
    type: 'picky-a',
    count: 2,
    strategy: 'least_loaded',
    holders: 3,
    needs: { capabilities: [] },
    priority: 0,
  };

  test.each<[string, Partial<Plan>, RegExp]>([
    ['counters', {}, /counter acknowledges a task; a command gets through/],
    ['tallies', { tallies: { merging: 1, plain: 0, clients: 0, holders: 3, thinkMsMax: 1_000 } }, /tally acknowledges/],
    ['guests', { guests: { type: 'guest', count: 1, tasks: [{ id: 'a' }] } }, /guest answers a task/],
    ['flows', { flows: { ...drawFlowsPlan('1').flows!, agents: 1, holders: 3, users: 0 } }, /a new run of flow ends/],
    [
      'remote counters and the hub',
      { registrants: { ...programs, remoteAgents: 1, hub: { thinkMsMax: 2_500 } } },
      /remote acknowledges a task; correspondent gets a reply/,
    ],
    ['the clients of the register', { register: { everyMsMax: 600 } }, /reads the register/],
    ['gateways', { gateways: { thinkMsMax: 400, limit: { requestsPerMinute: 8 } } }, /can ask for a loan/],
    ['agents with extensions', { extensions: drawExtensions(new Random('1'), 3) }, /does a task/],
    ['the inspector', { inspector }, /shows its agents; the leader makes a plan; a command/],
    ['operators', { inspector: { ...inspector, deploys: true } }, /late answers; late-crew has 1 active agents/],
    ['namesakes', { namesakes: { holders: 3, isAutonomous: false, thinkMsMax: 200, hasteChance: 0 } }, /a namesake is/],
    ['the administrator', { administrator: { thinkMsMax: 300, delayChance: 0 } }, /an administrator changes/],
    ['backups', { backups: { everyMsMax: 3_000 } }, /a backup has every agent/],
    [
      'agents with constraints',
      { picky: { nodes: [], sets: [picky], probes: [], everyMs: 2_000 } },
      /picky-a.* answers/,
    ],
    ['the task filler', { fillers: { tasks: { limit: 'tasksPendingMax', holders: 3 } } }, /alarm answers/],
  ])('a bare majority owes progress to %s', (_clients, parts, unmet) => {
    const { world, expectProgress } = withBareMajority(parts, { guest: tally });
    for (const node of world.running) world.pause(node);
    expect(expectProgress).toThrow(unmet);
  });

  /** A desk that loses its messages and timers after it has produced so many. */
  const forgetfulAfter = (outputsMax: number): Program => ({
    start(context, state) {
      const running = desk.start(context, state);
      let count = 0;
      return {
        state: running.state,
        handle(...task) {
          const answer = running.handle(...task);
          return answer.outputs !== undefined && ++count > outputsMax ? { ...answer, outputs: undefined } : answer;
        },
      };
    },
  });

  test.each([
    [0, 'a majority is healed'],
    [3, 'the leader stayed'],
  ])('a desk that loses its messages and timers after %i of them is a violation', (outputsMax, situation) => {
    const { expectProgress } = withBareMajority({ desks }, { desk: forgetfulAfter(outputsMax) });
    const unmet = 'a timer of desk fires; desk gets the answer of a booth; .*booth gets what desk publishes';
    expect(expectProgress).toThrow(new RegExp(`${situation}, but .*: ${unmet}`));
  });

  test('a sound desk meets its demands within the time for which the leader has to stay anyway', () => {
    const { world, expectProgress } = withBareMajority({ desks });
    const startMs = world.nowMs;
    expectProgress();
    expect(world.nowMs - startMs).toBeLessThan(5_000);
  });
});

describe('eventually-finished', () => {
  const nodes = ['n1', 'n2'];
  const majority = { nodes, hasState: () => true, canRun: () => true };
  const dead = report(20, 'memberDead', { node: 'n3', boot: 1 });
  const rollout = report(11, 'rolloutBegun', { type: 'counter', since: 11 });
  const drain = report(11, 'drainBegun', { node: 'n1' });

  /** Three members, of which n3 is outside of the majority, and the counter `a` on `host`. */
  const ledgerWith = (host: string, ...later: ReturnType<typeof report>[]) =>
    ledgerOf(
      joined(1, 'n1'),
      joined(2, 'n2'),
      joined(3, 'n3'),
      created(4, 'a'),
      placed(5, 'a', host, 5, [host]),
      ...later,
    );

  test('a rollout must end, unless one of its agents is on a living member outside of the majority', () => {
    expect(openRollout(ledgerWith('n1', rollout), majority)).toBe('the rollout of counter ends');
    expect(openRollout(ledgerWith('n3', rollout, dead), majority)).toBe('the rollout of counter ends');
    expect(openRollout(ledgerWith('n3', rollout), majority)).toBeUndefined();
    expect(
      openRollout(ledgerWith('n1', rollout, report(12, 'rolloutEnded', { type: 'counter' })), majority),
    ).toBeUndefined();
  });

  function undrained(ledger: ReturnType<typeof ledgerOf>, { canRun = true, taker = 'n2' } = {}): string | undefined {
    return undrainedAgent({
      ledger,
      eligibility: eligibilityOf(ledger, {}),
      majority: { ...majority, canRun: () => canRun },
      canTake: (_agent, others) => others.has(taker),
    });
  }

  test('a drained node must give away an agent that another node of the majority can take', () => {
    expect(undrained(ledgerWith('n1', drain, dead))).toBe('a leaves the drained n1');
    expect(undrained(ledgerWith('n2', drain, dead))).toBeUndefined();
  });

  test('a drained node may keep an agent without another node or a state, or while a member is unheard', () => {
    expect(undrained(ledgerWith('n1', drain, dead), { taker: 'n1' })).toBeUndefined();
    expect(undrained(ledgerWith('n1', drain, dead), { taker: 'n3' })).toBeUndefined();
    expect(undrained(ledgerWith('n1', drain, dead), { canRun: false })).toBeUndefined();
    expect(undrained(ledgerWith('n1', drain))).toBeUndefined();
  });

  /** Runs three nodes until one has failed for good. */
  function withBareMajority(parts: Partial<Plan>) {
    const plan = calmPlan('majority', { nodes: 3, faultsMs: 2_000, workload: { agents: 2, clients: 0 }, ...parts });
    const simulation = new Simulation(plan);
    simulation.begin();
    simulation.world.runFor(plan.faultsMs);
    const healed = simulation.leaveMinority();
    simulation.awaitMajority(healed);
    return { simulation, healed };
  }

  const backups = { everyMsMax: 500, restoresLate: true } as const;

  test.each<[string, Partial<Plan>]>([
    ['a rollout begins', { lateCommands: ['upgrade'] }],
    ['the drain of n. begins', { lateCommands: ['drain'] }],
    ['the restore of copy-.* ends', { backups }],
  ])('a majority that stands still violates the demand that %s', (unmet, parts) => {
    const { simulation, healed } = withBareMajority(parts);
    for (const node of simulation.world.running) simulation.world.pause(node);
    expect(() => simulation.expectFinished(healed)).toThrow(new RegExp(`within 240000 ms: ${unmet}`));
  });

  test('a sound majority finishes a rollout, a drain and a restore that begin without the minority', () => {
    const { simulation, healed } = withBareMajority({ lateCommands: ['upgrade', 'drain'], backups });
    const { ledger } = simulation;
    simulation.expectFinished(healed);
    const open = healed.filter((node) => ledger.members.get(node)?.draining === false);
    expect(open).toHaveLength(1);
    for (const agent of simulation.of(countersWorkload).load.agents)
      expect(ledger.agents.get(agent)?.placement).toMatchObject({ host: open[0], version: 2 });
    expect([...ledger.agents.keys(), ...ledger.deletions.keys()]).toContain('copy-late');
  });

  test('nothing is demanded of nodes that are no majority any more', () => {
    const { simulation, healed } = withBareMajority({ lateCommands: ['upgrade'] });
    for (const node of simulation.world.running) simulation.world.pause(node);
    expect(() => simulation.expectFinished(healed.slice(1))).not.toThrow();
  });
});
