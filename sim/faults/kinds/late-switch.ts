import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';
import { hosted, separate } from './moves.ts';

/** Longer than a host may wait for the decision, and shorter than a leader may go without answers, ms. */
const lateMsMin = 60;
const lateMsMax = 900;
const pokeEveryMs = 20;
/** Maximum factor by which the answers of holders take longer. */
const slowestTimes = 500;
/** Factor by which tasks take longer, so that the switch waits for one. */
const longTimes = 200;
const longMs = 1_500;
/** About the time from the preparation of a target to the proposal of the switch, ms. */
const drainMsMax = 8;

interface Move {
  agent: string;
  host: NodeId;
  epoch: number;
  holders: readonly NodeId[];
  leader: NodeId;
}

/** An operator moves an agent whose old host goes on meanwhile, for one of three reasons. */
export function switchLate(scene: Scene): void {
  const { world, losses, random } = scene;
  const { leader } = losses.ledger;
  const [found] = hosted(scene);
  if (found === undefined || leader === undefined || world.host(leader).state !== 'running') return;
  const { agent, host } = found;
  const isDrained = scene.variant === 'drainedTarget';
  // A draining node is refused as a new holder in any case.
  const targets = world.nodes.filter((node) => node !== host && (!isDrained || found.holders.includes(node)));
  if (targets.length === 0) return;
  const target = random.pick(targets);
  world.act('fault', 'world', `an operator moves ${agent} from ${host} to ${target}`);
  const move = { ...found, leader };
  if (isDrained) drainTarget(scene, move, target);
  else if (random.chance(0.5)) commitLate(scene, move);
  else changeMind(scene, move);
  world.request(leader, { type: 'migrate', agent, target });
}

/** The leader needs long to commit the switch to the new host, since no answers reach it. */
function commitLate(scene: Scene, { agent, host, holders }: Move): void {
  const { world, random, mend } = scene;
  scene.next('switch-over', (node) => {
    world.timeline.after(0, () => {
      if (scene.isOver()) return;
      const lateMs = random.between(lateMsMin, lateMsMax);
      world.act('fault', node, `it hears no answers for ${Math.round(lateMs)} ms as it switches an agent over`);
      const others = world.nodes.filter((other) => other !== node);
      separate(scene, others, [node], lateMs);
      // What the holders answered before the switch still reaches the old host long after it.
      const times = random.between(10, slowestTimes);
      for (const holder of holders.filter((other) => other !== host)) {
        world.network.slow(holder, host, times);
        mend(2 * lateMs, () => world.network.slow(holder, host, 1));
      }
      for (let atMs = 0; atMs < 2 * lateMs; atMs += pokeEveryMs) mend(atMs, () => scene.poke(agent, host));
    });
  });
}

/** The switch waits for a task that takes long, and the operator cancels the move. */
function changeMind(scene: Scene, { agent, host, epoch, leader }: Move): void {
  const { world, random, mend } = scene;
  const slow = (times: number): void => world.host(host).runner?.slow(agent, epoch, times);
  slow(longTimes);
  mend(longMs, () => slow(1));
  for (let atMs = 0; atMs < longMs; atMs += 5 * pokeEveryMs) mend(atMs, () => scene.poke(agent, host));
  scene.next('preparation', () => {
    world.timeline.after(random.between(0, pokeEveryMs), () => {
      if (scene.isOver() || world.host(leader).state !== 'running') return;
      world.act('fault', 'world', `an operator cancels the move of ${agent}`);
      world.request(leader, { type: 'cancelMigration', agent });
    });
  });
}

/** An operator drains the prepared target, so that the drain may get into the log right before the switch. */
function drainTarget(scene: Scene, { leader }: Move, target: NodeId): void {
  const { world, operators, random, lastsMs, mend } = scene;
  scene.next('preparation', () => {
    world.timeline.after(random.between(0, drainMsMax), () => {
      if (scene.isOver() || world.host(leader).state !== 'running') return;
      world.act('fault', target, 'an operator drains it as an agent is about to be switched over to it');
      world.request(leader, { type: 'drain', node: target });
      mend(lastsMs, () => operators.ask({ type: 'undrain', node: target }));
    });
  });
}
