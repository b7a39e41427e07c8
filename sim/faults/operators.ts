import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Fault, fault, type Scene } from './fault.ts';
import { restart } from './machines.ts';
import { repeatMessage, soon } from './moves.ts';

/** The type of the agents whose hosts the variant `varyingHost` drains. */
export const varyingType = 'picky-varying';

const nodesMax = 12;

/** Asks a node to stop, and starts it again as soon as it has ended. */
function maintain(scene: Scene, node: NodeId): void {
  const { world, lastsMs } = scene;
  if (world.host(node).state !== 'running') return;
  world.stop(node);
  const isOff = (): boolean => world.host(node).state === 'off';
  soon(scene, isOff, () => world.restart(node), lastsMs);
}

/** Restarts a node together with the leader, and asks it to stop while the others elect a new one. */
function stopUnadmitted(scene: Scene): void {
  const { world, losses, random, lastsMs, schedule } = scene;
  const { leader } = losses.ledger;
  const [node] = random.shuffle(world.running.filter((one) => one !== leader));
  if (node === undefined || leader === undefined || !world.running.includes(leader)) return;
  world.crash(leader, 'silent');
  world.crash(node, 'silent');
  world.restart(node);
  schedule(random.between(20, 800), () => {
    if (world.host(node).state === 'running') world.stop(node);
  });
  schedule(random.between(200, 1_500), () => restart(scene, leader));
  schedule(5_000 + lastsMs, () => restart(scene, node));
}

/** Often enough that names are used again within a short run. */
const often = { everyMsMin: 700, everyMsMax: 10_000 };

/** Actions of operators, which can come at any moment. */
export const operatorFaults = {
  deploy: fault(
    'operator',
    'an operator deploys one more agent',
    ({ operators, random, schedule, variant }) => {
      if (variant !== 'otherCode') return operators.deploy();
      const withinMs = random.pick([5, 100, 2_000]);
      for (let step = 0; step < 2; step++) schedule(random.between(0, withinMs), () => operators.deployCode(random));
    },
    often,
  ),
  remove: fault('operator', 'an operator deletes an agent', ({ operators }) => operators.remove(), often),
  declare: fault(
    'operator',
    'an operator wants more or fewer agents of a group',
    ({ operators, random }) => operators.declare(random),
    { everyMsMin: 3_000, everyMsMax: 20_000 },
  ),
  regroup: fault(
    'operator',
    'an operator scales a group, deletes it and declares it again, in quick succession',
    ({ operators, random, schedule }) => {
      const withinMs = random.pick([50, 500, 3_000]);
      for (let step = 0; step < 4; step++) schedule(random.between(0, withinMs), () => operators.regroup(random));
    },
    { everyMsMin: 3_000, everyMsMax: 20_000 },
  ),
  migrate: fault(
    'operator',
    'an operator moves an agent, and sometimes cancels the move',
    (scene) => {
      const { world, random } = scene;
      if (scene.variant === 'repeatedMessage') return repeatMessage(scene);
      const agents = world.instances().map(({ agent }) => agent);
      const [node] = random.shuffle(world.running);
      if (agents.length === 0 || node === undefined) return;
      const agent = random.pick(agents);
      const target = random.pick(world.nodes);
      world.act('fault', 'world', `an operator moves ${agent} to ${target}`);
      world.request(node, { type: 'migrate', agent, target });
      // Sometimes the move is cancelled, at any stage.
      if (!random.chance(0.3)) return;
      const entryNode = random.pick(world.running);
      world.timeline.after(random.pick([1, 10, 30, 60, 120, 400]) * random.between(0.5, 1.5), () => {
        if (world.host(entryNode).state === 'off') return;
        world.act('fault', 'world', `an operator cancels the move of ${agent}`);
        world.request(entryNode, { type: 'cancelMigration', agent, unseal: false });
      });
    },
    { everyMsMin: 1_500, everyMsMax: 15_000 },
  ),
  upgrade: fault(
    'operator',
    'an operator rolls out another version of the agents, which may be broken, or the previous one, and sometimes cancels the rollout',
    ({ operators, random, schedule, variant }) => {
      if (variant === 'hangingTasks') return operators.upgradeToHanging(random);
      operators.upgrade(random);
      if (random.chance(0.2)) schedule(random.between(10, 5_000), () => operators.cancelUpgrade());
    },
    { everyMsMin: 3_000, everyMsMax: 15_000 },
  ),
  drain: fault(
    'operator',
    'a node, or several at once, are asked to stop: their leadership and agents go to others; later they come back',
    (scene) => {
      const { world, random, lastsMs, schedule } = scene;
      if (scene.variant === 'unadmittedNode') return stopUnadmitted(scene);
      const nodes = random.shuffle(world.running);
      const most = random.chance(0.4) ? Math.max(1, nodes.length - 1) : 1;
      for (const node of nodes.slice(0, 1 + random.below(most))) {
        world.stop(node);
        schedule(5_000 + lastsMs, () => restart(scene, node));
      }
    },
  ),
  evacuate: fault(
    'operator',
    'an operator drains a node, perhaps restarts it for maintenance, and sooner or later undoes the drain',
    (scene) => {
      const { world, operators, random, lastsMs, schedule } = scene;
      const guests = scene.variant === 'varyingHost' ? world.instances() : [];
      const hosts = guests.flatMap(({ agent, node }) => (agent.startsWith(varyingType) ? [node] : []));
      const node = random.pick(hosts.length > 0 ? hosts : world.nodes);
      const deadlineMs = random.pick([undefined, 300, 2_000, 20_000]);
      world.act('fault', node, `an operator drains it${deadlineMs === undefined ? '' : ` within ${deadlineMs} ms`}`);
      operators.ask({ type: 'drain', node, ...(deadlineMs !== undefined && { deadlineMs }) });
      // The drain may be undone while it is still in progress.
      schedule(random.pick([100, 1_000, 4_000 + lastsMs]), () => {
        world.act('mend', node, 'an operator undoes its drain');
        operators.ask({ type: 'undrain', node });
      });
      if (random.chance(0.5)) schedule(random.between(50, 1_500), () => maintain(scene, node));
    },
    { everyMsMin: 6_000, everyMsMax: 25_000 },
  ),
  lead: fault(
    'operator',
    'an operator transfers the leadership',
    ({ world, operators, random }) => {
      const node = random.pick(world.nodes);
      world.act('fault', node, 'an operator asked for it to lead');
      operators.ask({ type: 'lead', node });
    },
    { everyMsMin: 4_000, everyMsMax: 30_000 },
  ),
  timeouts: fault(
    'operator',
    'an operator chooses a slower timeout profile for a while',
    ({ world, operators, random, lastsMs, schedule }) => {
      const profile = random.pick(['wan', 'busy'] as const);
      world.act('fault', 'world', `an operator chooses the timeout profile ${profile}`);
      operators.ask({ type: 'setTimeouts', profile });
      schedule(lastsMs, () => {
        world.act('mend', 'world', 'an operator chooses the timeout profile lan');
        operators.ask({ type: 'setTimeouts', profile: 'lan' });
      });
    },
    { everyMsMin: 20_000, everyMsMax: 90_000 },
  ),
  scale: fault(
    'operator',
    'one more node joins',
    ({ world }) => {
      if (world.nodes.length >= nodesMax) return;
      world.act('fault', world.addNode(), 'one more node');
    },
    { everyMsMin: 20_000, everyMsMax: 90_000 },
  ),
} satisfies Record<string, Fault>;
