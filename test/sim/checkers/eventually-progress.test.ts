import { expect, test } from 'vitest';
import { desk } from '../../../sim/agents/desk.ts';
import { tally } from '../../../sim/agents/tally.ts';
import { drawExtensions } from '../../../sim/clients/extensions/extensions.ts';
import type { Program } from '../../../sim/engine/program.ts';
import { Random } from '../../../sim/engine/random.ts';
import { calmPlan, type Plan } from '../../../sim/faults/plan.ts';
import { drawFlowsPlan } from '../../../sim/flows/plan.ts';
import { Simulation } from '../../../sim/run/simulation.ts';
import { flowsCode } from '../flows/flows-code.ts';

const code = await flowsCode();
const desks = { desks: 1, booths: 1, clients: 0, holders: 3, thinkMsMax: 1_000 };

/** Runs three nodes until one has failed for good, and returns the call that demands progress of the others. */
function withBareMajority(parts: Partial<Plan>, programs: Record<string, Program> = {}) {
  const plan = calmPlan('majority', { nodes: 3, faultsMs: 2_000, workload: { agents: 1, clients: 0 }, ...parts });
  const simulation = new Simulation(plan, [], programs, undefined, code);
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
  ['agents with constraints', { picky: { nodes: [], sets: [picky], probes: [], everyMs: 2_000 } }, /picky-a.* answers/],
  ['the task filler', { fillers: { tasks: { limit: 'timersMax', holders: 3 } } }, /alarm answers/],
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
