import { describe, expect, onTestFinished, test } from 'vitest';
import { hostOf } from '../../docker/container.ts';
import type { DockerFleet } from '../../docker/docker-fleet.ts';
import { unlessStatus } from '../../docker/engine-api.ts';
import type { StatusJson } from '../../node/cli/commands/status.ts';
import type { agentJson } from '../../node/http/json/views.ts';
import { describeWithDocker } from '../docker-engine.ts';
import { Testbed } from './harness/testbed.ts';

/** Remembers its tasks by id, so that a lost or doubled task shows. */
const source = `
export default {
  init: () => ({ done: {} }),
  handle(state, { id }) {
    state.done[id] = (state.done[id] ?? 0) + 1;
    return { state, result: Object.keys(state.done).length };
  },
  merge(base, ours, theirs, { both }) {
    for (const [id, count] of Object.entries(theirs.done)) {
      const since = count - (base.done[id] ?? 0);
      if (since > 0 && !both.includes(id)) ours.done[id] = (ours.done[id] ?? 0) + since;
    }
    return ours;
  },
};`;

/** The same without a merge function: the branch is kept as a fork. */
const plainSource = source.replace('merge(', 'mergeNot(');

type AgentJson = ReturnType<typeof agentJson>;
interface Answer {
  result: number;
  provisional?: boolean;
  branch?: string;
}

/** The other nodes are paused or disconnected. */
interface Cut {
  begin(testbed: Testbed, minority: readonly string[]): Promise<void>;
  end(testbed: Testbed, minority: readonly string[]): Promise<void>;
  /** The majority continues meanwhile. */
  majorityLives: boolean;
}

const adminOf = (testbed: Testbed, name: string): string =>
  testbed.nodes.find((node) => node.name === name)?.admin ?? '';

/** Sends a task to one node repeatedly, under its id, until it is answered. */
async function answerOf(testbed: Testbed, node: string, id: string, agent = 'ledger'): Promise<Answer> {
  let answer: Answer | undefined;
  await testbed.until(`${node} answers ${id}`, async () => {
    const body = { id, payload: { id }, ttl_ms: 3_000 };
    const got = await testbed.call(adminOf(testbed, node), `/agents/${agent}/tasks`, body).catch(() => undefined);
    if (got?.status === 200) answer = got.body as Answer;
    return answer !== undefined;
  });
  return answer as Answer;
}

/** A moving agent has no state to show. */
async function stateOf(testbed: Testbed, node: string, agent: string): Promise<unknown> {
  let state: unknown;
  await testbed.until(`${agent} shows its state`, async () => {
    const got = await testbed.call(adminOf(testbed, node), `/agents/${agent}/state`).catch(() => undefined);
    if (got?.status === 200) ({ state } = got.body as { state: unknown });
    return got?.status === 200;
  });
  return state;
}

/** A side that is cut off before it has a replica begins no branch. */
async function awaitReplicas(testbed: Testbed, agent: string, count: number): Promise<void> {
  await testbed.until(`${count} nodes have the state of ${agent}`, async () => {
    const path = `/agents/${agent}?consistency=leader`;
    const got = await testbed.call(testbed.nodes[0]?.admin ?? '', path).catch(() => undefined);
    if (got?.status !== 200) return false;
    const { status, failures } = got.body as AgentJson;
    return status === 'active' && failures?.caught_up === count;
  });
}

async function story(testbed: Testbed, cut: Cut): Promise<void> {
  await testbed.up(5);
  const deploy = { agent_type: 'ledger', name: 'ledger', source, partition: 'autonomous' };
  await testbed.ask('POST', '/agents/deploy', deploy);
  // Replicas on every node: both sides have the state, and the majority has most of the replicas.
  const plain = { ...deploy, agent_type: 'plain', name: 'plain', source: plainSource, holders: 5 };
  if (cut.majorityLives) await testbed.ask('POST', '/agents/deploy', plain);
  await answerOf(testbed, testbed.nodes[0]?.name ?? '', 'before');
  if (cut.majorityLives) await awaitReplicas(testbed, 'plain', plain.holders);
  const { nodes, agents } = await testbed.status();
  const agent = agents.find(({ id }) => id === 'ledger');
  const nameOf = (id: string): string => nodes.find((node) => node.id === id)?.name ?? '';
  const holders = (agent?.holders ?? []).map(nameOf);
  // Most replicas are on the majority's side, where the agent is recovered.
  const stranger = nodes.map(({ name }) => name).find((name) => !holders.includes(name)) ?? '';
  const minority = [agent?.host_name ?? '', stranger];
  const [host = '', other = ''] = minority;
  const [majority = ''] = nodes.map(({ name }) => name).filter((name) => !minority.includes(name));
  await cut.begin(testbed, minority);
  // A task that reaches an agent before its branch is a step that the majority never has, and may lead to a fork.
  await testbed.until('the branches run', async () => {
    const got = await testbed.call(adminOf(testbed, other), '/status').catch(() => undefined);
    const { autonomy } = (got?.body as StatusJson | undefined) ?? {};
    return autonomy?.agents.filter(({ branch }) => branch !== null).length === agents.length;
  });
  const alone = await answerOf(testbed, other, 'alone');
  expect(alone).toMatchObject({ result: 2, provisional: true });
  expect(await answerOf(testbed, host, 'alone')).toEqual(alone);
  if (cut.majorityLives) expect(await answerOf(testbed, majority, 'together')).not.toHaveProperty('provisional');
  if (cut.majorityLives) {
    const provisional = await answerOf(testbed, other, 'alone', 'plain');
    expect(provisional).toMatchObject({ provisional: true });
    expect(await answerOf(testbed, majority, 'together', 'plain')).not.toHaveProperty('provisional');
  }
  await cut.end(testbed, minority);
  let branches: AgentJson['branches'] = [];
  await testbed.until('the branch is taken in', async () => {
    const got = await testbed
      .call(adminOf(testbed, majority), '/agents/ledger?consistency=leader')
      .catch(() => undefined);
    branches = got?.status === 200 ? (got.body as AgentJson).branches : [];
    const isEnded = branches.every(({ outcome }) => outcome !== null);
    return isEnded && branches.some(({ outcome }) => outcome === 'merged' || outcome === 'fastForwarded');
  });
  // One of the two nodes hears the others first. Then there may be two parts of the branch, one contained in the other.
  expect(branches.map(({ outcome }) => outcome)).not.toContain('forked');
  const again = await answerOf(testbed, majority, 'alone');
  expect(again).toMatchObject({ result: alone.result });
  expect(again).not.toHaveProperty('provisional');
  const state = await stateOf(testbed, majority, 'ledger');
  const done = { before: 1, alone: 1, ...(cut.majorityLives && { together: 1 }) };
  expect(state).toEqual({ done });
  if (cut.majorityLives) await expectFork(testbed, majority);
}

/** The fork of an agent without a merge function is listed, can be read, and is deleted on request. */
async function expectFork(testbed: Testbed, majority: string): Promise<void> {
  const admin = adminOf(testbed, majority);
  let forks: { fork: string; tasks: number }[] = [];
  await testbed.until('the fork is listed', async () => {
    const got = await testbed.call(admin, '/agents/plain/forks').catch(() => undefined);
    forks = got?.status === 200 ? (got.body as { forks: typeof forks }).forks : [];
    return forks.length > 0;
  });
  const [{ fork, tasks } = { fork: '', tasks: 0 }] = forks;
  expect(tasks).toBe(1);
  const kept = await testbed.call(admin, `/agents/plain/forks/${fork}`);
  expect(kept).toMatchObject({ status: 200, body: { state: { done: { alone: 1 } } } });
  expect(await stateOf(testbed, majority, 'plain')).toEqual({ done: { together: 1 } });
  // Where its nodes lost each other for a moment, the branch has two parts, and each becomes a fork.
  await testbed.until('every fork is deleted', async () => {
    const got = await testbed.call(admin, '/agents/plain/forks').catch(() => undefined);
    if (got?.status !== 200) return false;
    const left = (got.body as { forks: typeof forks }).forks;
    for (const { fork: name } of left) {
      const deleted = testbed.call(admin, `/agents/plain/forks/${name}`, undefined, 5_000, 'DELETE');
      await deleted.catch(() => undefined);
    }
    return left.length === 0;
  });
}

const others = (testbed: Testbed, minority: readonly string[]): string[] =>
  testbed.nodes.map(({ name }) => name).filter((name) => !minority.includes(name));

/** Processes share one loopback interface, which cannot be partitioned. Paused nodes are silent as well. */
const stillStand: Cut = {
  majorityLives: false,
  begin: async (testbed, minority) => {
    for (const name of others(testbed, minority)) await testbed.fleet.pause(name);
  },
  end: async (testbed, minority) => {
    for (const name of others(testbed, minority)) await testbed.fleet.unpause(name);
  },
};

/** Both move to a network of their own, where they have the same names. */
const elsewhere: Cut = {
  majorityLives: true,
  begin: async (testbed, minority) => {
    const { engine, name } = testbed.docker;
    const network = await engine.createNetwork({ Name: `${name}-elsewhere`, Internal: true });
    for (const node of await testbed.docker.list()) {
      if (!minority.includes(node.name)) continue;
      await testbed.docker.disconnect(node.name);
      await network.connect({ Container: node.handle, EndpointConfig: { Aliases: [hostOf(name, node.number)] } });
    }
  },
  end: async (testbed, minority) => {
    const network = testbed.docker.engine.getNetwork(`${testbed.docker.name}-elsewhere`);
    for (const node of await testbed.docker.list()) {
      if (!minority.includes(node.name)) continue;
      await network.disconnect({ Container: node.handle, Force: true });
      await testbed.docker.connect(node.name);
    }
    await network.remove();
  },
};

/** Leftovers of a failed test; its containers are gone by then. */
async function removeNetwork({ engine, name }: DockerFleet): Promise<void> {
  await unlessStatus(engine.getNetwork(`${name}-elsewhere`).remove(), 404);
}

describe('an autonomous agent on five processes', () => {
  test('the agent continues with two nodes while three are silent, and loses nothing afterwards', {
    timeout: 240_000,
  }, async () => {
    await Testbed.with('processes', (testbed) => story(testbed, stillStand));
  });
});

describeWithDocker('an autonomous agent on five containers', () => {
  test('agents continue on both sides of a partition, and get the work of both', { timeout: 300_000 }, async () => {
    await Testbed.with('docker', async (testbed) => {
      onTestFinished(() => removeNetwork(testbed.docker));
      await story(testbed, elsewhere);
    });
  });
});
