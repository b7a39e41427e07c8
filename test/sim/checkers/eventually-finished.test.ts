import { expect, test } from 'vitest';
import { openRollout, undrainedAgent } from '../../../sim/checkers/eventually-finished.ts';
import { calmPlan, type Plan } from '../../../sim/faults/plan.ts';
import { Simulation } from '../../../sim/run/simulation.ts';
import { created, eligibilityOf, joined, ledgerOf, placed, report } from './planted.ts';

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
  for (const agent of simulation.workload.agents)
    expect(ledger.agents.get(agent)?.placement).toMatchObject({ host: open[0], version: 2 });
  expect([...ledger.agents.keys(), ...ledger.deletions.keys()]).toContain('copy-late');
});

test('nothing is demanded of nodes that are no majority any more', () => {
  const { simulation, healed } = withBareMajority({ lateCommands: ['upgrade'] });
  for (const node of simulation.world.running) simulation.world.pause(node);
  expect(() => simulation.expectFinished(healed.slice(1))).not.toThrow();
});
