import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { World } from '../../world/world.ts';
import { acceptLoss } from './accepting.ts';
import { clockRateMin, setClockRate } from './clocks.ts';
import { type Fault, fault, type Scene } from './fault.ts';
import { switchLate } from './late-switch.ts';
import { missMoves } from './missed-moves.ts';
import { crashFor, hosted, isolate, separate, soon } from './moves.ts';
import { outrun } from './outrun.ts';
import { outdateTarget } from './stale-target.ts';

const { hostSilentMs } = defaultSettings;
/** Interval at which an operator looks at an agent, ms. */
const lookEveryMs = 200;
const pokeEveryMs = 100;

/** An operator looks at all counters and, for each that is stuck, accepts the loss exactly as shown. */
function acceptLosses(scene: Scene): void {
  scene.world.act('fault', 'world', 'an operator looks for agents that are stuck');
  for (const [agent, { type }] of scene.losses.ledger.agents) if (type === 'counter') acceptLoss(scene, agent);
}

/** Virtual time until which such a fault is active, by world. */
const busy = new WeakMap<World, number>();

/**
 * The host of an agent is cut off together with most other holders. They still reach each other, so the host answers
 * tasks until it has heard no leader for long enough. On the other side, an operator accepts the loss as soon as the
 * cluster offers it.
 */
function loseHolders(scene: Scene): void {
  const { world, losses, random, lastsMs, mend } = scene;
  // Two such faults at once would interfere with each other.
  if ((busy.get(world) ?? 0) > world.nowMs) return;
  const hasSlowClock = scene.variant === 'slowClock';
  for (const { agent, host, holders } of hosted(scene)) {
    const spared = hasSlowClock ? losses.ledger.leader : undefined;
    const others = random.shuffle(holders.filter((node) => node !== host && node !== spared));
    // Just enough holders that the rest is no majority.
    const away = [host, ...others.slice(0, Math.ceil(holders.length / 2) - 1)];
    const left = world.nodes.filter((node) => !away.includes(node));
    if (!losses.isQuorum(new Set(left))) continue;
    world.act('fault', 'world', `${away.join(', ')}, most holders of ${agent}, are cut off with it`);
    const forMs = 2 * hostSilentMs + lastsMs;
    busy.set(world, world.nowMs + forMs);
    const heal = hasSlowClock ? isolateLate(scene, away, left, forMs) : isolate(scene, away, left, forMs);
    if (hasSlowClock) setClockRate(scene, host, clockRateMin, 2 * hostSilentMs);
    const answersMs = hasSlowClock ? hostSilentMs / clockRateMin : hostSilentMs;
    for (let atMs = 0; atMs < answersMs; atMs += pokeEveryMs) mend(atMs, () => scene.poke(agent, host));
    decideSoon(scene, agent, left, heal);
    return;
  }
}

/**
 * Like `isolate`, but until just before the leader gives up on the nodes only their replies to it are lost. So nobody
 * declares them dead, which would restart the leader's wait, and a host with a slow clock answers past its end.
 */
function isolateLate(scene: Scene, away: readonly NodeId[], left: readonly NodeId[], forMs: number): () => void {
  const oneWayMs = hostSilentMs - 300;
  const leader = left.filter((node) => node === scene.losses.ledger.leader);
  let heal = separate(scene, away, leader, oneWayMs);
  scene.mend(oneWayMs, () => (heal = isolate(scene, away, left, forMs - oneWayMs)));
  return () => heal();
}

/** An operator accepts the loss once the cluster says that the agent is stuck. */
function decideSoon(scene: Scene, agent: string, entryNodes: readonly NodeId[], heal: () => void): void {
  const { losses, random, mend } = scene;
  const wentOnAt = (): number | undefined => losses.ledger.agents.get(agent)?.wentOnAt;
  const before = wentOnAt();
  const isDone = (): boolean => wentOnAt() !== before;
  // The old host and the other holders may come back at the very moment of the decision.
  const onDecide = random.chance(0.3) ? { onDecide: heal } : {};
  const thinkMs = random.pick([0, 0, 0, 300]);
  const losesShown = thinkMs > 0 && random.chance(0.5);
  for (let atMs = hostSilentMs; atMs < 2 * hostSilentMs; atMs += lookEveryMs + thinkMs)
    mend(atMs, () => {
      if (!isDone()) acceptLoss(scene, agent, { entryNode: random.pick(entryNodes), thinkMs, losesShown, ...onDecide });
    });
  if (random.chance(0.3)) soon(scene, isDone, () => killLeader(scene), 2 * hostSilentMs);
}

function killLeader(scene: Scene): void {
  const { leader } = scene.losses.ledger;
  if (leader !== undefined) crashFor(scene, leader, scene.lastsMs / 4);
}

/** Faults of the holders of an agent, and the decisions of operators about them. */
export const holderFaults = {
  holdersLost: fault(
    'partition',
    'an agent is cut off with most of its holders, and an operator lets it continue elsewhere while its host still answers',
    loseHolders,
    { everyMsMin: 4_000, everyMsMax: 12_000, lastsMsMin: 4_000, lastsMsMax: 12_000 },
  ),
  missedMoves: fault(
    'partition',
    'the host of an agent learns of no decision while the agent is moved away and back to it, or deleted',
    missMoves,
    { everyMsMin: 8_000, everyMsMax: 25_000, lastsMsMin: 4_000, lastsMsMax: 12_000 },
  ),
  outrun: fault(
    'partition',
    'the old host of an agent comes back with more steps than the cluster acknowledged, and the new host dies',
    outrun,
    { everyMsMin: 8_000, everyMsMax: 25_000, lastsMsMin: 2_000, lastsMsMax: 6_000 },
  ),
  lateSwitch: fault(
    'partition',
    'the old host of an agent goes on, as the leader commits the move late, or an operator cancels it or drains its target',
    (scene) => (scene.variant === 'staleTarget' ? outdateTarget : switchLate)(scene),
    { everyMsMin: 2_000, everyMsMax: 15_000 },
  ),
  acceptLoss: fault(
    'operator',
    'an operator continues agents that lost most of their holders, from the checkpoint that the cluster names',
    acceptLosses,
    { everyMsMin: 2_000, everyMsMax: 10_000 },
  ),
} satisfies Record<string, Fault>;
