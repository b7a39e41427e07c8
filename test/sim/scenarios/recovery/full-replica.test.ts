import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { reserveBytes } from '../../../../sim/engine/disk.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import { World } from '../../../../sim/world/world.ts';
import { settleWithinMs } from '../../cluster.ts';
import { jsonProgram } from '../../json-program.ts';

/** Room for four large states and a half. */
const capacityBytes = reserveBytes + 950_000;

const programs = {
  large: jsonProgram('x'.repeat(200_000), (state) => ({ state, value: 0 })),
  small: jsonProgram(0, (state) => ({ state, value: 0 })),
};

function ask(world: World, operation: Operation): unknown {
  const asked = world.request(world.running[0] ?? '', operation);
  world.runUntil(() => asked.state !== 'waiting', 20_000, `an answer to ${operation.type}`);
  if (asked.outcome?.ok !== true) throw world.failure(JSON.stringify(asked.outcome));
  return asked.outcome.result;
}

/** An agent with a large state on three nodes of five; the other two have these agents as well. */
class Stage {
  readonly world = new World({ seed: 'full holders', nodes: 5, programs });

  constructor(...others: [type: keyof typeof programs, count: number][]) {
    awaitSettled(this.world, [], settleWithinMs);
    this.#deploy('large', 'it', 1, 3);
    const { holders } = this.view();
    const rest = this.world.nodes.filter((node) => !holders.includes(node));
    for (const [i, [type, count]] of others.entries()) this.#deploy(type, `other${i}`, count, 1, rest[i]);
    for (const node of rest) this.world.host(node).disk.capacityBytes = capacityBytes;
    this.world.runFor(12_000);
  }

  ask(operation: Operation): unknown {
    return ask(this.world, operation);
  }

  #deploy(agentType: string, name: string, count: number, holders: number, node?: string): void {
    const constraints = {
      affinities: node === undefined ? [] : [{ kind: 'node', to: node, weight: 100, required: true }],
    };
    const what = { agentType, source: 'simulated', name, count, holders, constraints } as const;
    this.ask({ type: 'deploy', strategy: 'round_robin', capabilities: [], ...what } as Operation);
    this.world.runFor(3_000);
  }

  view(): AgentView {
    return this.ask({ type: 'agent', agent: 'it', consistency: 'leader' }) as AgentView;
  }

  /** Returns the new replicas. */
  loseHolder(): string[] {
    const { host, holders } = this.view();
    this.world.crash(holders.find((node) => node !== host) ?? '');
    this.world.runFor(20_000);
    return this.world.nodes.filter((node) => !holders.includes(node));
  }
}

describe('a large state whose replica was lost', () => {
  test('the state gets a replica on a node with capacity, even if others hold fewer states', () => {
    const stage = new Stage(['large', 4], ['small', 9]);
    const [full = '', withCapacity = ''] = stage.loseHolder();
    const { holders, failures } = stage.view();
    expect(holders).not.toContain(full);
    expect(holders).toContain(withCapacity);
    expect(failures).toMatchObject({ caughtUp: 3 });
  });

  test('the state keeps its replicas while no other node has capacity, and its agent reports that', () => {
    const stage = new Stage(['large', 4], ['large', 4]);
    const rest = stage.loseHolder();
    const { epoch, failures, holders } = stage.view();
    expect(failures?.text).toBe(
      '1 of 3 holders is without room for its state: can take 0 failures now, 1 with a pause',
    );
    stage.world.runFor(60_000);
    expect(stage.view().epoch).toBe(epoch);
    const free = rest.findIndex((node) => !holders.includes(node));
    stage.ask({ type: 'delete', agent: `other${free}-1` });
    stage.world.runFor(20_000);
    expect(stage.view().holders).toContain(rest[free]);
    expect(stage.view().failures).toMatchObject({ caughtUp: 3 });
  });
});

test('a drain moves on from a target that fills up, without waiting for timeouts or asking it again', () => {
  const world = new World({ seed: 'full target', nodes: 3, programs });
  awaitSettled(world, [], settleWithinMs);
  const [drained = '', tight = '', withCapacity = ''] = world.nodes;
  const deploy = (name: string, count: number): void => {
    const constraints = { affinities: [{ kind: 'node', to: tight, weight: 100, required: false }] };
    const what = { agentType: 'large', source: 'simulated', name, count, holders: 1, constraints };
    ask(world, { type: 'deploy', strategy: 'affinity_based', capabilities: [], ...what } as Operation);
    world.runFor(1_000);
  };
  for (const node of [tight, withCapacity]) ask(world, { type: 'drain', node });
  deploy('moved', 4);
  for (const node of [tight, withCapacity]) ask(world, { type: 'undrain', node });
  const { disk } = world.host(tight);
  disk.capacityBytes = capacityBytes;
  // A drained leader would hand over, and its successor knows of no refusal.
  ask(world, { type: 'lead', node: withCapacity });
  world.runFor(5_000);
  // The node that all agents prefer fills up right after a load report, so the leader still counts on its room.
  let reports = 0;
  world.watch({ sent: (node, _cluster, { type }) => void (reports += Number(node === tight && type === 'load')) });
  world.runUntil(() => reports > 0, 60_000, 'a load report');
  disk.fill(reserveBytes + 100_000);
  world.runFor(1_100);
  ask(world, { type: 'drain', node: drained });
  world.runUntil(() => world.instances().every(({ node }) => node !== drained), 10_000, 'that the agents have left');
  const failed = (world.reports.get(withCapacity) ?? []).filter(({ kind }) => kind === 'migrationFailed');
  expect(failed.map(({ details }) => details.reason)).toEqual(Array(4).fill('its target has no room for its state'));
});
