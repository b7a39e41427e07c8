import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { Actor } from '../../harness/actor.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { settleWithinMs } from '../../harness/run.ts';
import type { Workload } from '../../harness/workload.ts';
import type { Losses } from '../../world/oracle/losses.ts';
import type { World } from '../../world/world.ts';
import { drawCancelChance } from './cancellations.ts';
import { BranchAcknowledged, expectAutonomy } from './checkers.ts';
import { drawFlood } from './flood.ts';
import { drawTallyTimers } from './messages.ts';
import { deleteForksUnread, drawForkOperator, drawTallyRollouts } from './operators.ts';
import { Tallies, type TallySettings } from './tallies.ts';
import { plainTally, tally } from './tally.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Agents with the autonomous partition policy; none when omitted. */
    tallies?: TallySettings;
  }
}

/** Autonomous agents, which go on as branches in a minority partition. */
export const branchesWorkload: Workload<Actor & { load: Tallies | undefined }> = {
  draw({ random, hasAllFaults }, { faultsMs }) {
    const trials = hasAllFaults && drawTrials(random, faultsMs);
    return { tallies: { ...drawTallies(random.fork('tallies')), ...trials } };
  },
  agentCount: ({ tallies }) => (tallies ? tallies.merging + tallies.plain : 0),
  programs: () => ({ tally, 'plain-tally': plainTally }),
  start(cluster) {
    const { world, plan, losses, limits } = cluster;
    const branches = new BranchAcknowledged((node) => world.clockMs(node), losses);
    const load = plan.tallies && new Tallies(world, plan.tallies, branches, limits);
    return {
      load,
      checkers: [branches],
      poke: (agent, entryNode) => load?.poke(agent, entryNode),
      unblockDrain: (agent) => (load?.agents.includes(agent) ? load.clearForks() : deleteForksUnread(world, agent)),
      disturb: (untilMs) => load?.disturbUntil(untilMs),
      afterRecovery: () => load && cutOff(cluster, load),
      judge: () => load?.judge(settleWithinMs),
    };
  },
};

function drawTallies(random: Random): TallySettings {
  return {
    merging: random.pick([1, 1, 2]),
    plain: random.pick([0, 1, 1]),
    clients: random.pick([1, 2, 4]),
    holders: random.pick([1, 2, 3, 3, 4, 5]),
    thinkMsMax: random.pick([200, 1_000, 4_000]),
    sendChance: random.pick([0, 0.2, 0.5]),
  };
}

/** Draws what the autonomous agents meet besides plain tasks, each in a part of the runs. */
const drawTrials = (random: Random, faultsMs: number): Partial<TallySettings> => ({
  flood: drawFlood(random.fork('flood'), faultsMs),
  isCutOffAtEnd: random.fork('cut off at the end').chance(0.2),
  isSplitAtEnd: random.fork('split at the end').chance(0.15),
  timers: drawTallyTimers(random.fork('tally timers')),
  cancelChance: drawCancelChance(random.fork('tally cancellations')),
  forkOperator: drawForkOperator(random.fork('fork operator')),
  rollouts: drawTallyRollouts(random.fork('tally rollouts')),
});

/** Cuts nodes off from the recovered cluster, so that branches begin in the ways that the plan asks for. */
function cutOff(cluster: SimCluster, tallies: Tallies): void {
  const { world, losses, plan } = cluster;
  const { branchesKeptMax: keptMax } = plan.settings?.quotas ?? {};
  if (plan.tallies?.isCutOffAtEnd || keptMax !== undefined) {
    expectAutonomy(world, losses, tallies, settleWithinMs, { keptMax });
    cluster.settleAll();
  }
  if (plan.tallies?.isSplitAtEnd) {
    staggerReturn(world, losses, tallies);
    cluster.settleAll();
  }
  if (plan.fillers?.forks)
    tallies.withFullList((diverging) => {
      expectAutonomy(world, losses, tallies, settleWithinMs, { diverging });
      cluster.settleAll();
    });
}

/** Longest wait for one step, ms. Nothing is demanded here: the checkers judge whatever came of it. */
const stepMsMax = 15_000;
const lookEveryMs = 100;
/** Probability that the part that returns last is the long one. */
const longPartChance = 0.25;
/** The results of so many tasks exceed a small entry, so that a merge has to stage them. */
const longPartTasks = 16;

/**
 * Splits a branch of a healthy cluster into two parts that share a task, and lets them return one after the other. One
 * of them does many more tasks. These steps take longer than the faults of a run last, and faults that are drawn by time
 * seldom bring them in this order.
 */
function staggerReturn(world: World, losses: Losses, tallies: Tallies): void {
  const random = world.random.fork('staggered return');
  const [agent = ''] = tallies.agents;
  const holders = losses.ledger.agents.get(agent)?.active?.holders ?? [];
  const nodes = random.shuffle(world.running);
  const without = (...away: NodeId[]): NodeId[] => nodes.filter((node) => !away.includes(node));
  const early = nodes.find((node) => holders.includes(node));
  if (early === undefined || holders.length < 2) return;
  const late = without(early).find((node) => losses.isQuorum(new Set(without(early, node))));
  if (late === undefined) return;
  const isLateLong = random.chance(longPartChance);
  world.act('phase', 'world', `${early} and ${late} are cut off with ${agent}, and split once more`);
  tallies.stopFlood();
  const branchesAt = (node: NodeId): string[] => world.host(node).disk.keys(`branch/${agent}~`);
  const earlier = branchesAt(late);
  const sideCut = world.partition([[early, late]]);
  waitFor(world, () => branchesAt(late).some((key) => !earlier.includes(key) && branchesAt(early).includes(key)));
  work(world, tallies, agent, [early], 1);
  const lateCut = world.partition([[late]]);
  work(world, tallies, agent, [early], isLateLong ? 1 : longPartTasks);
  work(world, tallies, agent, [late], isLateLong ? longPartTasks : 1);
  world.mend(sideCut);
  const isOpen = (): boolean => (losses.ledger.branches.get(agent)?.size ?? 0) > 0;
  waitFor(world, isOpen);
  waitFor(world, () => !isOpen());
  if (!isLateLong) work(world, tallies, agent, without(late), 1);
  world.mend(lateCut);
}

/** Sends tasks through these nodes, one after the other, since the queue of the agent is short. */
function work(world: World, tallies: Tallies, agent: string, entryNodes: readonly NodeId[], count: number): void {
  let left = count;
  const send = (): void =>
    tallies.poke(agent, entryNodes[0] ?? '', () => {
      if (--left > 0) send();
    });
  tallies.entryNodes = entryNodes;
  send();
  waitFor(world, () => left === 0);
  left = 0;
  tallies.entryNodes = undefined;
}

function waitFor(world: World, condition: () => boolean): void {
  const endMs = world.nowMs + stepMsMax;
  while (!condition() && world.nowMs < endMs) world.runFor(lookEveryMs);
}
