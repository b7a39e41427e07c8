import type { StatusView } from '../../../node/kernel/interface/views.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { FaultKind, Strike } from '../../faults/catalog.ts';
import type { Healing } from '../../faults/healing.ts';
import type { Majority } from '../../world/demand.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import { logWritesIn } from '../../world/oracle/written.ts';
import type { World } from '../../world/world.ts';

export interface DisasterSettings {
  /** Duration of the faults before the majority is lost, and of those after the recovery, ms. */
  faultsMs: number;
  /** Whether the operator gives `--accept-older-state`. */
  acceptsOlderState: boolean;
  /** Whether the operator gives `--redeployed keep`, not `delete`, if a choice is needed. */
  keepsRedeployed?: boolean;
  /** Whether a minority of the recovered cluster fails at the end, and the others must go on alone. */
  losesMinority?: boolean;
  /** The survivor that the operator finds only after the recovery, if there are several. */
  findsLate?: 'best' | 'any';
}

/** Draws the loss of the majority at the end of a run in a few runs. */
export function drawDisaster(random: Random, chance = 0.06): { disaster?: DisasterSettings } {
  if (!random.chance(chance)) return {};
  const disaster = {
    faultsMs: random.pick([500, 2_000, 5_000]),
    acceptsOlderState: random.chance(0.4),
    keepsRedeployed: random.chance(0.5),
    losesMinority: random.chance(0.7),
  };
  // `--accept-older-state` decides by the survivors of the first command, so a late one would change the promises.
  if (disaster.acceptsOlderState || !random.chance(0.7)) return { disaster };
  return { disaster: { ...disaster, findsLate: random.pick(['best', 'any'] as const) } };
}

/** Kinds that destroy no disk: the disaster alone decides which are left. */
const kindsAfter: readonly FaultKind[] = ['crash', 'powerLoss', 'pause', 'partition', 'oneWay', 'reset', 'migrate'];
/** Most of these leave decisions half carried out. */
const kindsBefore: readonly FaultKind[] = [
  ...kindsAfter,
  ...(['migrate', 'migrate', 'evacuate', 'evacuate', 'drain', 'lead', 'upgrade', 'deploy', 'remove', 'scale'] as const),
];

export const drawDisasterStrikes = (random: Random, faultsMs: number, when: 'before' | 'after'): Strike[] =>
  Array.from({ length: random.below(when === 'before' ? 10 : 5) }, () => ({
    // Half of them are so late that their consequences are under way at the end.
    atMs: Math.round(faultsMs - random.between(0, random.pick([100, faultsMs]))),
    kind: random.pick(when === 'before' ? kindsBefore : kindsAfter),
    lastsMs: Math.round(random.between(100, 3_000)),
    draw: random.below(2 ** 31),
  }));

/** Chooses the nodes whose disks will be left: a minority of the voters and some learners, but at least one node. */
export function chooseSurvivors(world: World, { voters }: Ledger, random: Random): NodeId[] {
  const nodes = random.shuffle(world.running);
  const most = Math.floor(voters.length / 2);
  const voting = nodes
    .filter((node) => voters.includes(node))
    .slice(0, random.pick([most, most, random.below(most + 1)]));
  const chosen = [...voting, ...nodes.filter((node) => !voters.includes(node) && random.chance(0.7))];
  return chosen.length > 0 ? chosen : nodes.slice(0, 1);
}

/**
 * Lets survivors fall behind. One that is cut off from the leader alone still stores replicas, of epochs that its log
 * lacks. One that is reconnected just before the end is left in the middle of catching up.
 */
export function letLag(
  world: World,
  ledger: Ledger,
  survivors: readonly NodeId[],
  random: Random,
  faultsMs: number,
): void {
  const endMs = world.nowMs + faultsMs;
  for (const node of survivors.filter(() => random.chance(0.7))) {
    world.timeline.after(random.between(0, faultsMs), () => {
      const others = world.nodes.filter((other) => other !== node);
      const from = random.chance(0.5) ? others : others.filter((other) => other === ledger.leader);
      const cuts = from.map((other) => world.cut(other, node));
      if (random.chance(0.3))
        world.timeline.at(endMs - random.between(0, 200), () => cuts.forEach((cut) => world.mend(cut)));
    });
  }
}

/** Cuts the only voter off as soon as another survivor has written a first part of the new cluster's log. */
export function interruptCatchUp(world: World, voter: NodeId, forMs: number): void {
  let isDone = false;
  world.watch({
    durable(node, writes) {
      if (isDone || node === voter || !logWritesIn(writes).some(({ type }) => type === 'entry' || type === 'snapshot'))
        return;
      isDone = true;
      world.timeline.after(0, () => {
        const cut = world.partition([[voter]]);
        world.timeline.after(forMs, () => world.mend(cut));
      });
    },
  });
}

/**
 * Fails the largest minority of the voters of a settled cluster permanently, in half of the cases with the leader.
 * `status` stands in for the ledger, which knows only the history of the lost cluster.
 */
export function loseMinority(world: World, healing: Healing, status: StatusView): Majority {
  const random = world.random.fork('minority after the recovery');
  const voters = random.shuffle(status.nodes.filter(({ voter }) => voter).map(({ id }) => id));
  const first = random.chance(0.5) ? status.leader?.id : undefined;
  voters.sort((a, b) => Number(b === first) - Number(a === first));
  const lost = voters.slice(0, Math.floor((voters.length - 1) / 2));
  const nodes = world.running.filter((node) => !lost.includes(node));
  world.act('phase', 'world', `${lost.join(', ') || 'no nodes'} of the recovered cluster fail permanently`);
  healing.heal(nodes);
  healing.leave(lost);
  const isLeft = (holders: readonly NodeId[]): boolean =>
    holders.filter((replica) => nodes.includes(replica)).length >= holders.length / 2;
  return { nodes, canRun: (agent) => status.agents.some(({ id, holders }) => id === agent && isLeft(holders)) };
}
