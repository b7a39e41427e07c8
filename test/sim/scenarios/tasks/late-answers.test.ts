import { describe, expect, test } from 'vitest';
import type { AgentOutputs } from '../../../../node/agents/tasks/agent-outputs.ts';
import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Program } from '../../../../sim/engine/program.ts';
import { Cluster } from '../../cluster.ts';

/** The answer to one order: the result, or the code of the error. */
type Heard = [order: number, answer: unknown];
interface Reply {
  reply: number;
  ok: boolean;
  result?: unknown;
  error?: { code: string; message: string };
}

/** Sends orders to the worker and records every answer. */
const asker: Program = {
  start: (_context, from) => {
    const heard = from === undefined ? [] : (JSON.parse(fromBytes(from)) as Heard[]);
    const running = {
      state: toBytes(JSON.stringify(heard)),
      endures: true,
      handle(payload: Uint8Array) {
        const task = JSON.parse(fromBytes(payload)) as Reply | { order: number };
        const outputs: AgentOutputs = { send: [], timers: [] };
        if ('order' in task) outputs.send.push({ to: 'worker', task: { order: task.order }, reply: task.order });
        else heard.push([task.reply, task.ok ? task.result : task.error?.code]);
        running.state = toBytes(JSON.stringify(heard));
        return { ok: true, value: toBytes('1'), state: running.state, outputs: toBytes(JSON.stringify(outputs)) };
      },
    };
    return running;
  },
};

/** Crashes on every order until it is repaired; then it refuses odd ones. */
class Workshop {
  isFixed: boolean;

  constructor(isFixed: boolean) {
    this.isFixed = isFixed;
  }

  readonly worker: Program = {
    start: () => ({
      state: toBytes('0'),
      handle: (payload) => {
        if (!this.isFixed) throw new Error('it is broken');
        const { order } = JSON.parse(fromBytes(payload)) as { order: number };
        const state = toBytes('0');
        if (order % 2 === 1) return { ok: false, value: toBytes('{"reason":"it is odd"}'), state };
        return { ok: true, value: toBytes(JSON.stringify(order * 10)), state };
      },
    }),
  };
}

class Scene {
  readonly #workshop: Workshop;
  readonly cluster: Cluster;
  /** Dropped messages by id; every node reports each. */
  readonly dropped = new Map<unknown, Report['details']>();
  #count = 0;

  constructor(seed: string, isFixed = false) {
    this.#workshop = new Workshop(isFixed);
    // The clients of the cluster's own agents do not matter here.
    const rare = { agents: 1, clients: 1, thinkMsMin: 5_000, thinkMsMax: 5_000 };
    this.cluster = new Cluster(seed, {}, rare, { asker, worker: this.#workshop.worker }).begin();
    this.cluster.world.watch({
      reported: (_node, { kind, details }) => {
        if (kind === 'letterDropped') this.dropped.set(details['task'], details);
      },
    });
    for (const type of ['asker', 'worker']) {
      const code = { agentType: type, source: 'simulated', name: type, request: `deploy-${type}` };
      this.ask({ type: 'deploy', ...code, count: 1, strategy: 'least_loaded', capabilities: [], holders: 3 });
    }
  }

  /** Asks the leader until it succeeds. */
  ask(operation: Operation): unknown {
    const { world } = this.cluster;
    for (let attempts = 0; attempts < 20; attempts++) {
      const node = world.running.includes(this.cluster.leader) ? this.cluster.leader : (world.running[0] ?? '');
      const outcome = this.cluster.ask(node, operation);
      if (outcome.ok) return outcome.result;
      if (outcome.error.code === 'taskFailed') return outcome.error.code;
      world.runFor(500);
    }
    throw world.failure(`${operation.type} comes to nothing`);
  }

  order(order: number): void {
    const payload = toBytes(JSON.stringify({ order }));
    this.ask({ type: 'task', agent: 'asker', task: `order-${order}`, payload, ttlMs: 20_000 });
  }

  setAside(): string[] {
    const view = this.ask({ type: 'tasks', agent: 'worker', ttlMs: 5_000 } as Operation) as Results['tasks'];
    return view.setAside.map(({ task }) => task);
  }

  untilSetAside(count: number): string[] {
    const { world } = this.cluster;
    for (let attempts = 0; attempts < 60 && this.setAside().length < count; attempts++) world.runFor(500);
    return this.setAside();
  }

  /** Like "conclave tasks worker --retry" for each task, once the code is repaired. */
  fixAndRetry(): void {
    this.#workshop.isFixed = true;
    for (const task of this.setAside()) {
      this.#count += 1;
      const retry = `wish-${this.#count}`;
      this.ask({ type: 'task', agent: 'worker', task, payload: new Uint8Array(0), ttlMs: 20_000, retry });
    }
  }

  heard(): Heard[] {
    const { state } = this.ask({ type: 'state', agent: 'asker', ttlMs: 10_000 }) as Results['state'];
    return JSON.parse(fromBytes(state)) as Heard[];
  }

  /** The answers that the sender has when nothing more arrives. */
  heardAtLast(): Heard[] {
    this.cluster.world.runFor(5_000);
    return this.heard();
  }
}

const told = 'taskSetAside';

describe('a sender whose dead-lettered task was retried by an operator', () => {
  test('the sender gets each outcome once, after the report that there was none', () => {
    const scene = new Scene('calm');
    for (const order of [1, 2]) scene.order(order);
    expect(scene.untilSetAside(2)).toHaveLength(2);
    scene.cluster.world.runFor(2_000);
    expect(scene.heard()).toEqual([
      [1, told],
      [2, told],
    ]);
    scene.fixAndRetry();
    expect(scene.heardAtLast().slice(2)).toEqual([
      [1, 'taskFailed'],
      [2, 20],
    ]);
    expect(scene.dropped.size).toBe(0);
  });

  const hostOf = ({ cluster }: Scene, agent: string): string => cluster.hostOf(agent);
  const restartHostOf =
    (agent: string) =>
    (scene: Scene): void => {
      const host = hostOf(scene, agent);
      scene.cluster.world.crash(host);
      scene.cluster.world.runFor(4_000);
      scene.cluster.world.restart(host);
    };
  const moveAsker = (scene: Scene): void => {
    const host = hostOf(scene, 'asker');
    const target = scene.cluster.world.nodes.find((node) => node !== host && node !== scene.cluster.leader) ?? '';
    scene.ask({ type: 'migrate', agent: 'asker', target });
    scene.cluster.world.runFor(3_000);
  };

  test.each<[string, (scene: Scene) => void, (scene: Scene) => void]>([
    ['the agent has moved', moveAsker, () => {}],
    ['the node of the agent was restarted', restartHostOf('asker'), () => {}],
    ['the node of the agent is lost before the answer comes', () => {}, restartHostOf('asker')],
    ['the node of the other one was restarted', restartHostOf('worker'), () => {}],
    ['the node of the other one is lost after the retry', () => {}, restartHostOf('worker')],
  ])('the sender gets the answer once, even if %s', (what, before, after) => {
    const scene = new Scene(what);
    scene.order(4);
    scene.untilSetAside(1);
    scene.cluster.world.runFor(2_000);
    before(scene);
    scene.fixAndRetry();
    after(scene);
    expect(scene.heardAtLast()).toEqual([
      [4, told],
      [4, 40],
    ]);
  });

  test('the sender gets the answer once if it missed the first report', () => {
    const scene = new Scene('away');
    const { world } = scene.cluster;
    scene.order(6);
    // The agent's node is paused until the retry is done.
    const host = hostOf(scene, 'asker');
    if (host === hostOf(scene, 'worker')) moveAsker(scene);
    const now = hostOf(scene, 'asker');
    world.pause(now);
    scene.untilSetAside(1);
    scene.fixAndRetry();
    world.resume(now);
    const heard = scene.heardAtLast();
    expect(heard.filter(([, answer]) => answer === 60)).toHaveLength(1);
    expect(heard.at(-1)).toEqual([6, 60]);
  });

  test('the answer is reported in an event if the sender was deleted, or replaced by another agent of its name', () => {
    for (const isReplaced of [false, true]) {
      const scene = new Scene(`gone ${isReplaced}`);
      scene.order(8);
      scene.untilSetAside(1);
      scene.cluster.world.runFor(2_000);
      scene.ask({ type: 'delete', agent: 'asker' });
      if (isReplaced) {
        const code = { agentType: 'asker', source: 'simulated', name: 'asker', request: 'once-more' };
        scene.ask({ type: 'deploy', ...code, count: 1, strategy: 'least_loaded', capabilities: [], holders: 3 });
      }
      scene.fixAndRetry();
      scene.cluster.world.runFor(10_000);
      const code = isReplaced ? 'taskFailed' : 'agentUnknown';
      expect([...scene.dropped.values()]).toMatchObject([{ agent: 'worker', to: 'asker', code }]);
      if (isReplaced) expect(scene.heard()).toEqual([]);
    }
  });
});

test.each([1, 2, 3])(
  "a message that is slow because of its receiver's runtime is done by the new code (%d)",
  (seed) => {
    const scene = new Scene(`slow ${seed}`, true);
    const { world } = scene.cluster;
    const { node, agent, epoch } =
      world.instances().find((one) => one.agent === 'worker') ?? world.instances()[0] ?? {};
    world.host(node ?? '').runner?.slow(agent ?? '', epoch ?? 0, 1e6);
    scene.order(2);
    world.runFor(20_000);
    expect(scene.heard()).toEqual([[2, 20]]);
  },
);
