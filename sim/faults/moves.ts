import { agentsIn, readMessageId } from '../../node/agents/model/task.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';

const lookMs = 5;
/** Default limit of the wait for a condition, ms. */
const soonMs = 4_000;

/**
 * Returns the counters, in random order, whose latest epoch is active on a running host and that have further replicas.
 */
export function hosted({ world, losses, random }: Scene) {
  return random.shuffle([...losses.ledger.agents]).flatMap(([agent, { type, active, placement }]) => {
    if (type !== 'counter' || active === undefined || active !== placement || active.holders.length < 2) return [];
    // A leader that receives nothing would lose its leadership.
    if (active.host === losses.ledger.leader) return [];
    return world.host(active.host).state === 'running' ? [{ agent, ...active }] : [];
  });
}

/** Calls `then` as soon as a condition holds, if that is within `forMs`. */
export function soon(scene: Scene, isTime: () => boolean, then: () => void, forMs = soonMs): void {
  if (isTime()) then();
  else if (forMs > 0) scene.schedule(lookMs, () => soon(scene, isTime, then, forMs - lookMs));
}

/** Blocks messages from one set of nodes to another for `forMs`. Returns a function that ends this early. */
export function separate(
  { world, schedule }: Scene,
  from: readonly NodeId[],
  to: readonly NodeId[],
  forMs: number,
): () => void {
  let cuts = from.flatMap((one) => to.filter((other) => other !== one).map((other) => world.cut(one, other)));
  const heal = (): void => {
    for (const cut of cuts) world.mend(cut);
    cuts = [];
  };
  schedule(forMs, heal);
  return heal;
}

/** Like `separate`, in both directions. */
export function isolate(scene: Scene, some: readonly NodeId[], others: readonly NodeId[], forMs: number): () => void {
  const heals = [separate(scene, some, others, forMs), separate(scene, others, some, forMs)];
  return () => heals.forEach((heal) => heal());
}

/** Crashes a node and restarts it after `forMs`. */
export function crashFor({ world, schedule }: Scene, node: NodeId, forMs: number, how?: 'silent'): void {
  if (world.host(node).state !== 'running') return;
  world.crash(node, how);
  schedule(forMs, () => {
    if (world.host(node).state === 'off') world.restart(node);
  });
}

/** Longer than a host may wait for the decision, and shorter than a leader may go without answers, ms. */
const lateMsMin = 60;
const lateMsMax = 900;
const switchPokeEveryMs = 20;
/** Maximum factor by which the answers of replicas take longer. */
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
  // A draining node is refused as a new replica in any case.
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
  const { world, random, schedule } = scene;
  scene.next('switch-over', (node) => {
    world.timeline.after(0, () => {
      if (scene.isOver()) return;
      const lateMs = random.between(lateMsMin, lateMsMax);
      world.act('fault', node, `it hears no answers for ${Math.round(lateMs)} ms as it switches an agent over`);
      const others = world.nodes.filter((other) => other !== node);
      separate(scene, others, [node], lateMs);
      // What the replicas answered before the switch still reaches the old host long after it.
      const times = random.between(10, slowestTimes);
      for (const replica of holders.filter((other) => other !== host)) {
        world.network.slow(replica, host, times);
        schedule(2 * lateMs, () => world.network.slow(replica, host, 1));
      }
      for (let atMs = 0; atMs < 2 * lateMs; atMs += switchPokeEveryMs) schedule(atMs, () => scene.poke(agent, host));
    });
  });
}

/** The switch waits for a task that takes long, and the operator cancels the move. */
function changeMind(scene: Scene, { agent, host, epoch, leader }: Move): void {
  const { world, random, schedule } = scene;
  const slow = (times: number): void => world.host(host).runner?.slow(agent, epoch, times);
  slow(longTimes);
  schedule(longMs, () => slow(1));
  for (let atMs = 0; atMs < longMs; atMs += 5 * switchPokeEveryMs) schedule(atMs, () => scene.poke(agent, host));
  scene.next('preparation', () => {
    world.timeline.after(random.between(0, switchPokeEveryMs), () => {
      if (scene.isOver() || world.host(leader).state !== 'running') return;
      world.act('fault', 'world', `an operator cancels the move of ${agent}`);
      world.request(leader, { type: 'cancelMigration', agent });
    });
  });
}

/** An operator drains the prepared target, so that the drain may get into the log right before the switch. */
function drainTarget(scene: Scene, { leader }: Move, target: NodeId): void {
  const { world, operators, random, lastsMs, schedule } = scene;
  scene.next('preparation', () => {
    world.timeline.after(random.between(0, drainMsMax), () => {
      if (scene.isOver() || world.host(leader).state !== 'running') return;
      world.act('fault', target, 'an operator drains it as an agent is about to be switched over to it');
      world.request(leader, { type: 'drain', node: target });
      schedule(lastsMs, () => operators.ask({ type: 'undrain', node: target }));
    });
  });
}

/** Time for which the old host takes tasks again before it learns of the switch, ms. */
const resumedMs = 300;
const lateMs = defaultSettings.handoverHoldMs + resumedMs;
const stalePokeEveryMs = 50;

/**
 * An operator moves an agent, and neither host nor target learns of the switch until the host has resumed. Its new steps
 * do not reach the target, whose prepared copy is then older than what clients were told.
 */
export function outdateTarget(scene: Scene): void {
  const { world, losses, random, schedule } = scene;
  const { leader = '' } = losses.ledger;
  if (!world.running.includes(leader)) return;
  // The host hears neither the leader nor the target, and still needs a majority of its replicas.
  const moves = hosted(scene).flatMap(({ agent, host, holders }) =>
    world.running
      .filter((target) => target !== host && target !== leader)
      .filter((target) => holders.filter((node) => node !== leader && node !== target).length > holders.length / 2)
      .map((target) => ({ agent, host, target })),
  );
  if (moves.length === 0) return;
  const { agent, host, target } = random.pick(moves);
  world.act('fault', 'world', `an operator moves ${agent} from ${host} to ${target}, which will learn of it late`);
  scene.next('switch-over', () => {
    if (scene.isOver()) return;
    // The cuts cannot be scheduled, as they have to catch the message that is being sent.
    separate(scene, [leader], [host, target], lateMs);
    separate(scene, [host], [target], lateMs + resumedMs);
    for (let atMs = lateMs - resumedMs; atMs < lateMs; atMs += stalePokeEveryMs)
      schedule(atMs, () => scene.poke(agent, host));
  });
  world.request(leader, { type: 'migrate', agent, target });
}

/** Long enough for a move, and too short for the leader to give up on a silent host, ms. */
const stallMs = 800;
/** A move may be refused or come too late, so a strike has several attempts. */
const attemptsMax = 3;

/**
 * The receiver of a message cannot copy its step to the other replicas, and an operator moves the sender meanwhile. The
 * sender's new host repeats the message, whose result is known but not durable. A repetition by the old host would only
 * join the request that is still open.
 */
export function repeatMessage(scene: Scene, attempts = attemptsMax): void {
  if (attempts === 0) return;
  scene.next('message', (from, to, message) =>
    scene.schedule(0, () => {
      if (moveSender(scene, from, to, message)) scene.schedule(2 * stallMs, () => repeatMessage(scene, attempts - 1));
      else repeatMessage(scene, attempts);
    }),
  );
}

/** Returns false, and does nothing, if this message does not suit the fault. */
function moveSender(scene: Scene, from: NodeId, to: NodeId | undefined, message: Message | undefined): boolean {
  if (message?.type !== 'taskAsk') return false;
  const { world, losses, random } = scene;
  const { agents, leader } = losses.ledger;
  const { agent: receiver, task } = message.body;
  const [agent = ''] = agentsIn(readMessageId(task)?.sender ?? '').agents;
  const { host, holders = [] } = agents.get(receiver)?.active ?? {};
  if (host === undefined || host !== to || holders.length < 2 || agents.get(agent)?.active?.host !== from) return false;
  // A leader that is not heard could not commit the move.
  if (leader === undefined || leader === host || world.host(leader).state !== 'running') return false;
  // Checkers see an answer only if it leaves its node. A target that still hears the receiver's host is the quickest.
  const targets = random.shuffle(world.running).filter((node) => node !== from && node !== host);
  const target = targets.find((node) => !holders.includes(node)) ?? targets[0];
  if (target === undefined) return false;
  world.act(
    'fault',
    host,
    `it reaches no holder of ${receiver} while ${agent}, which sent ${task}, moves to ${target}`,
  );
  separate(scene, [host], holders, stallMs);
  world.request(leader, { type: 'migrate', agent, target });
  return true;
}
