import { expect, test } from 'vitest';
import type { MigrationController } from '../../../node/agents/controllers/migration-controller.ts';
import { RolloutController } from '../../../node/agents/controllers/rollout-controller.ts';
import { noWayBack } from '../../../node/agents/model/rollout.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState, type TypeRecord } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { proposals } from '../../kernel/proposals.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };
const imageOf = (image: string) => ({ image, memoryMb: 64, cpus: 1, pids: 64 });

/**
 * Two agents that were upgraded to `box:2`, moved to `lastHost`, and are rolled back. Node n1 has both images, n2 only
 * the newer one. Without `goesBack` the rollout has only begun.
 */
class Scene {
  readonly state = new ClusterState();
  readonly context = { nowMs: 0, settings: defaultSettings };
  readonly rollouts: RolloutController;
  /** The agents for which a change of version was begun. */
  readonly begun: string[] = [];
  /** Why hosts have given their placements up. */
  whyGivenUp: string | undefined;

  constructor({ lastHost = 'n2', beingRemoved = new Set<string>(), goesBack = true } = {}) {
    const { state } = this;
    const begin = ({ id }: AgentRecord): number => this.begun.push(id);
    const migrations = { isProposed: () => false, mayBegin: () => true, begin } as unknown as MigrationController;
    const reasons = { isStuck: () => false, whyGivenUp: () => this.whyGivenUp };
    const log = { state, ...proposals(() => {}) } as unknown as ReplicatedLog;
    this.rollouts = new RolloutController(this.context as Context, log, migrations, reasons, {
      isBeingRemoved: (node) => beingRemoved.has(node),
    });
    for (const [node, images] of [
      ['n1', ['box:1', 'box:2']],
      ['n2', ['box:2']],
    ] as const) {
      const capabilities = images.map((image) => `container:${image}`);
      const profile = { name: node, addresses: [], site: 'a', capabilities, admin: '', agentsMax: 9 };
      this.#commit({ kind: 'memberJoin', node, boot: 1, start: node, profile });
    }
    const code = { request: undefined, agentType: 't', source: '', container: imageOf('box:1') };
    const spec = { count: 1, strategy: 'least_loaded', capabilities: [], holders: 1 };
    for (const name of ['a', 'b']) this.#commit({ kind: 'agentsCreate', ...code, ...spec, name, base: name });
    for (const name of ['a', 'b']) this.place(name, 'n1');
    const rules = { request: undefined, source: '', maxFailures: 1, settleMs: 10 };
    const since = this.#commit({ kind: 'rolloutBegin', type: 't', container: imageOf('box:2'), ...rules });
    if (!goesBack) return;
    for (const agent of ['a', 'b']) {
      const epoch = this.place(agent, 'n1', 2);
      this.#commit({ kind: 'rolloutSettled', type: 't', since, agent, epoch });
      this.place(agent, lastHost);
    }
    this.#commit({ kind: 'rolloutTurn', type: 't', since, agent: undefined, reason: 'an operator cancelled it' });
    this.rollouts.tick();
  }

  #commit(draft: Draft): number {
    this.state.index += 1;
    const applied = apply(this.state, { ...draft, atMs: 0 }, this.state.index);
    if (!applied.ok) throw new Error(applied.error.message);
    return this.state.index;
  }

  /** The agent is not prepared for a version in time. */
  timeOut(agent: string, version: number): void {
    const after = this.agent(agent).placement?.epoch ?? 0;
    const since = this.#commit({ kind: 'migrationBegin', agent, after, target: 'n1', boot: 1, reason: 'why', version });
    this.#commit({ kind: 'migrationFail', agent, since, reason: 'its target was not prepared in time' });
  }

  agent(id: string): AgentRecord {
    return this.state.agents.get(id) as AgentRecord;
  }

  place(agent: string, host: string, version?: number, isAnswering = true): number {
    const after = this.agent(agent).placement?.epoch ?? 0;
    const what = { after, host, boot: 1, holders: [host], reason: 'why', decision };
    const epoch = this.#commit({ kind: 'agentPlace', agent, ...what, ...(version !== undefined && { version }) });
    const returned = this.rollouts.isBack(this.agent(agent));
    if (isAnswering) this.#commit({ kind: 'agentActive', agent, epoch, ...(returned && { returned }) });
    return epoch;
  }
}

test('agents whose host lacks what the previous version needs go back elsewhere, one after the other', () => {
  const scene = new Scene();
  const { rollouts } = scene;
  expect(rollouts.overrideOf(scene.agent('a'))).toEqual({
    version: 1,
    reason: 'back to version 1',
    isHostFit: false,
  });
  expect(rollouts.placedAs(scene.agent('a'))).toMatchObject({
    id: 'a',
    capabilities: ['container:box:2', 'container:box:1'],
  });
  rollouts.tick();
  expect(rollouts.overrideOf(scene.agent('b')), 'the other answers meanwhile').toBeUndefined();
  expect(rollouts.placedAs(scene.agent('b'))).toBe(scene.agent('b'));
  scene.place('a', 'n1', 1);
  rollouts.tick();
  expect([rollouts.overrideOf(scene.agent('a')), rollouts.overrideOf(scene.agent('b'))]).toMatchObject([
    undefined,
    { isHostFit: false },
  ]);
});

test('an agent that went back but does not answer still needs the version that converts its state', () => {
  const scene = new Scene();
  const { rollouts } = scene;
  scene.place('a', 'n1', 1, false);
  expect(rollouts.overrideOf(scene.agent('a'))).toBeUndefined();
  const needed = expect.arrayContaining(['container:box:1', 'container:box:2']);
  expect(rollouts.placedAs(scene.agent('a')).capabilities).toEqual(needed);
  const later = scene.agent('a');
  const left = { ...later, upgrade: later.upgrade && { ...later.upgrade, left: 'why' } } as AgentRecord;
  expect(rollouts.placedAs(left).capabilities).toEqual(['container:box:1']);
  scene.place('a', 'n1');
  expect(rollouts.placedAs(scene.agent('a')).capabilities).toEqual(['container:box:1']);
  // An agent that is placed anew later has nothing of the newer version any more.
  scene.place('a', 'n1', undefined, false);
  expect(rollouts.placedAs(scene.agent('a')).capabilities).toEqual(['container:box:1']);
});

test('an agent stays on the newer version after no node could take it for long', () => {
  const scene = new Scene();
  const { rollouts, context } = scene;
  const agent = scene.agent('a');
  rollouts.onNoPlace(agent);
  context.nowMs = defaultSettings.rolloutPatienceMs - 1;
  rollouts.onNoPlace(agent);
  expect(rollouts.overrideOf(agent)).toMatchObject({ version: 1 });
  context.nowMs += 1;
  expect(rollouts.overrideOf(agent)).toMatchObject({ version: 2, stays: 'no node can take it with version 1' });
  expect(rollouts.overrideOf(agent)).toMatchObject({ isHostFit: true });
});

test('after a rollout, an agent whose state has no way back gets the version that wrote it', () => {
  const scene = new Scene({ lastHost: 'n1', goesBack: false });
  const { rollout: _, ...ended } = scene.state.types.get('t') as TypeRecord;
  scene.state.types.set('t', ended);
  const left = { ...scene.agent('a'), writtenBy: 2 };
  scene.whyGivenUp = 'it crashed';
  expect(scene.rollouts.overrideOf(left)).toBeUndefined();
  scene.whyGivenUp = `${noWayBack}: version 2 has no rollback`;
  expect(scene.rollouts.overrideOf(left)).toMatchObject({ version: 2 });
});

test('no change of version begins on a host while its removal is in progress', () => {
  const beingRemoved = new Set(['n1']);
  const { rollouts, begun } = new Scene({ lastHost: 'n1', beingRemoved });
  expect(begun).toEqual([]);
  beingRemoved.clear();
  rollouts.tick();
  expect(begun).toEqual(['a']);
});

test.each([
  ['forward', false, 2],
  ['back', true, 1],
])('agents whose change of version timed out come last, and take turns, going %s', (_way, goesBack, version) => {
  const scene = new Scene({ lastHost: 'n1', goesBack });
  const next = ['a', 'b', 'a'].map((agent) => {
    scene.timeOut(agent, version);
    scene.rollouts.tick();
    return scene.begun.at(-1);
  });
  expect(next).toEqual(['b', 'a', 'b']);
});
