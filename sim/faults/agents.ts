import { isInbox } from '../../node/features/hub/protocol.ts';
import { type Fault, fault, type Scene } from './fault.ts';

const crashEveryMs = 10;

type Instance = ReturnType<Scene['world']['instances']>[number];

function anyInstance({ world, random }: Scene): Instance | undefined {
  const there = world.instances().filter(({ node }) => world.host(node).state === 'running');
  return there.length === 0 ? undefined : random.pick(there);
}

/** Crashes all instances of an agent again and again for `forMs`, wherever they start. */
function crashAgain(scene: Scene, agent: string, forMs: number): void {
  for (const instance of scene.world.instances()) {
    if (instance.agent !== agent) continue;
    scene.world.host(instance.node).failAgent(agent, instance.epoch, 'it crashed again');
  }
  if (forMs > 0) scene.schedule(crashEveryMs, () => crashAgain(scene, agent, forMs - crashEveryMs));
}

/** Faults of agents' own code. */
export const agentFaults = {
  agentCrash: fault('agent', 'an agent instance crashes', (scene) => {
    const instance = anyInstance(scene);
    if (instance === undefined) return;
    const { node, agent, epoch } = instance;
    scene.world.act('fault', node, `${agent} crashes`);
    scene.world.host(node).failAgent(agent, epoch, 'it crashed');
  }),
  agentMemory: fault('agent', 'an agent instance takes more memory than it may', (scene) => {
    const instance = anyInstance(scene);
    if (instance === undefined) return;
    const { node, agent, epoch } = instance;
    scene.world.act('fault', node, `${agent} takes too much memory`);
    scene.world.host(node).failAgent(agent, epoch, 'it needs more than the 128 MB of memory that an agent has');
  }),
  agentHang: fault('agent', 'an agent instance never ends its next task', (scene) => {
    const instance = anyInstance(scene);
    // An inbox is the node's own code. Its tasks have deadlines beyond the end of a run, until which they could hang.
    if (instance === undefined || isInbox(instance.agent)) return;
    const { node, agent, epoch } = instance;
    scene.world.act('fault', node, `${agent} hangs`);
    scene.world.host(node).runner?.hang(agent, epoch);
  }),
  agentSlow: fault('agent', 'an agent instance takes 10 to 200 times as long for its tasks', (scene) => {
    const instance = anyInstance(scene);
    if (instance === undefined) return;
    const { node, agent, epoch } = instance;
    const times = Math.round(scene.random.between(10, 200));
    scene.world.act('fault', node, `${agent} is ${times} times as slow`);
    scene.world.host(node).runner?.slow(agent, epoch, times);
    scene.schedule(scene.lastsMs, () => scene.world.host(node).runner?.slow(agent, epoch, 1));
  }),
  agentLong: fault('agent', 'an agent instance takes seconds for each of its tasks', (scene) => {
    const instance = anyInstance(scene);
    if (instance === undefined) return;
    const { node, agent, epoch } = instance;
    const times = Math.round(scene.random.between(500, 4_000));
    scene.world.act('fault', node, `${agent} is at its tasks for long`);
    scene.world.host(node).runner?.slow(agent, epoch, times);
    scene.schedule(scene.lastsMs, () => scene.world.host(node).runner?.slow(agent, epoch, 1));
  }),
  noRoom: fault(
    'agent',
    'a node cannot prepare agents for a move, nor for new code, which an operator rolls out at that time',
    (scene) => {
      const { world, operators, random, lastsMs, schedule } = scene;
      const { node } = anyInstance(scene) ?? {};
      const runner = node && world.host(node).runner;
      if (!node || !runner) return;
      world.act('fault', node, 'it can make nothing ready');
      runner.isFull = true;
      if (random.chance(0.6)) operators.upgrade(random);
      schedule(lastsMs, () => {
        world.act('mend', node, 'it can make things ready again');
        runner.isFull = false;
      });
    },
    { everyMsMin: 10_000, everyMsMax: 40_000, lastsMsMin: 3_000, lastsMsMax: 12_000 },
  ),
  crashLoop: fault(
    'agent',
    'an agent crashes again and again for a while, wherever it is started',
    (scene) => {
      const instance = anyInstance(scene);
      if (instance === undefined) return;
      scene.world.act('fault', instance.node, `${instance.agent} crashes again and again`);
      crashAgain(scene, instance.agent, scene.lastsMs);
    },
    { everyMsMin: 15_000, everyMsMax: 60_000, lastsMsMin: 100 },
  ),
} satisfies Record<string, Fault>;
