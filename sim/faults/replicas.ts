import type { StuckView } from '../../node/agents/model/inspection.ts';
import type { Results } from '../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../node/kernel/interface/views.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { noBytes } from '../../node/lib/text.ts';
import { Violation } from '../engine/checker.ts';
import type { World } from '../world/world.ts';
import { anyRunning, type Fault, fault, type Scene } from './fault.ts';
import { clockRateMin, setClockRate } from './machines.ts';
import { crashFor, hosted, isolate, outdateTarget, separate, soon, switchLate } from './moves.ts';

/** Options for how an operator accepts a loss. */
export interface Ways {
  /** The entry node that the operator uses; any running node when omitted. */
  entryNode?: NodeId;
  /** Time between the operator's look and the decision, ms; drawn when omitted. */
  thinkMs?: number;
  /** The node with the replica that the operator was shown crashes before the decision; drawn when omitted. */
  losesShown?: boolean;
  /** Called right before the operator's decision. */
  onDecide?(): void;
}

type Survivor = StuckView['survivors'][number];

/** An operator looks at an agent and, if it is stuck, lets it continue from exactly the replica that was shown. */
function acceptLoss(scene: Scene, agent: string, ways: Ways = {}): void {
  const { world, random } = scene;
  const { entryNode = anyRunning(scene) } = ways;
  if (entryNode === undefined || world.host(entryNode).state === 'off') return;
  world.request(entryNode, { type: 'agent', agent, consistency: 'leader' }, ({ outcome }) => {
    const { stuck } = outcome?.ok === true ? (outcome.result as AgentView) : {};
    const [best] = stuck?.survivors ?? [];
    if (stuck === undefined || best === undefined || scene.isOver()) return;
    const shown = random.chance(0.8) ? best : random.pick(stuck.survivors);
    const { thinkMs = random.pick([0, 0, 20, 1_000, 2_500]) } = ways;
    // The replica that the operator was shown may be gone before the decision.
    const { losesShown = ways.thinkMs === undefined && thinkMs > 0 && random.chance(0.3) } = ways;
    if (losesShown) loseShown(scene, shown, thinkMs);
    scene.schedule(thinkMs, () =>
      decide(scene, agent, shown, { ...ways, isNamed: shown !== best || random.chance(0.7) }),
    );
  });
}

function loseShown(scene: Scene, { node }: Survivor, withinMs: number): void {
  scene.schedule(withinMs / 4, () => crashFor(scene, node, withinMs + scene.lastsMs / 2));
}

/**
 * Sends the decision. `isNamed`: it names the node with the replica; otherwise the newest replica is used, provided
 * that it is still the one that was shown.
 */
function decide(scene: Scene, agent: string, shown: Survivor, ways: Ways & { isNamed: boolean }): void {
  const { world } = scene;
  const { entryNode = anyRunning(scene), isNamed, onDecide } = ways;
  if (entryNode === undefined || world.host(entryNode).state === 'off') return;
  const { node: from, epoch, sequence } = shown;
  world.act('fault', 'world', `an operator lets ${agent} go on from step ${sequence} of epoch ${epoch} at ${from}`);
  onDecide?.();
  const step = { agent, epoch, sequence, ...(isNamed && { from }) };
  world.request(entryNode, { type: 'recoverAgent', ...step }, ({ outcome }) => {
    if (outcome?.ok !== true) return;
    const result = outcome.result as Results['recoverAgent'];
    if ((result.from === from || !isNamed) && result.epoch === epoch && result.sequence === sequence) return;
    const what = `${agent} went on from step ${result.sequence} of epoch ${result.epoch} at ${result.from}`;
    throw new Violation(
      'anytime-loss-as-shown',
      `${what}, and an operator accepted step ${sequence} of ${epoch} at ${from}`,
    );
  });
}

const { hostSilentMs } = defaultSettings;
const outrunPokeEveryMs = 15;
const pokesMax = 40;

/**
 * A host is cut off while its clients go on, so its disk gets steps that no majority has. The agent continues elsewhere
 * and does less there. Then the old host is back and gets a replica again, but the new one dies before it has copied
 * the state there.
 */
function outrun(scene: Scene): void {
  const { world, losses, lastsMs, schedule } = scene;
  for (const { agent, host } of hosted(scene)) {
    const others = world.nodes.filter((node) => node !== host);
    if (!losses.isQuorum(new Set(others))) continue;
    world.act('fault', host, `it is cut off, and its clients go on to use ${agent}`);
    const forMs = 2 * hostSilentMs + lastsMs;
    for (let i = 0; i < pokesMax; i++) schedule(i * outrunPokeEveryMs, () => scene.poke(agent, host));
    const heal = isolate(scene, [host], others, forMs);
    const active = () => losses.ledger.agents.get(agent)?.active;
    const isElsewhere = (): boolean => (active()?.host ?? host) !== host;
    soon(scene, isElsewhere, () => comeBack(scene, { agent, host, heal }), 2 * hostSilentMs);
    return;
  }
}

interface OutrunPlot {
  agent: string;
  host: NodeId;
  /** Ends the isolation of the old host. */
  heal(): void;
}

function comeBack(scene: Scene, { agent, host, heal }: OutrunPlot): void {
  const { world, losses, lastsMs } = scene;
  const active = () => losses.ledger.agents.get(agent)?.active;
  const now = active()?.host ?? host;
  scene.poke(agent, now);
  // The old host cannot join without the leader. A new host that leads must therefore fail right after the join.
  const isLeader = now === losses.ledger.leader;
  if (!isLeader) isolate(scene, [now], [host], lastsMs);
  heal();
  const isBack = (): boolean =>
    isLeader ? losses.ledger.members.get(host)?.membership === 'alive' : active()?.holders.includes(host) === true;
  soon(
    scene,
    () => isBack() && active()?.host === now,
    () => {
      world.act('fault', now, `it fails before ${host} has its state of ${agent}`);
      crashFor(scene, now, lastsMs);
    },
  );
}

/** Enough log entries for a snapshot to replace the log, in runs that compact it early. */
const decisions = 60;
/** Several agents are deployed, since one with a single replica or on the leader does not suit the fault. */
const deployments = 3;

interface MissedMovesPlot {
  agent: string;
  host: NodeId;
  /** Lets the host hear the other nodes again. */
  heal(): void;
}

/**
 * The host of an agent can send but not receive, so that the agent continues elsewhere. Then another leader, which has
 * not noticed the silence yet, places the agent on that host again. The host learns of both moves at once, from a
 * snapshot where the log is short.
 */
function missMoves(scene: Scene): void {
  if (scene.variant === 'missedDeletion') return missDeletion(scene);
  const { world, losses, lastsMs } = scene;
  const [found] = hosted(scene);
  if (found === undefined) return;
  const { agent, host } = found;
  const others = world.nodes.filter((node) => node !== host);
  if (!losses.isQuorum(new Set(others))) return;
  world.act('fault', host, `it hears of no decision about ${agent}`);
  const heal = separate(scene, others, [host], 2 * hostSilentMs + lastsMs);
  const isElsewhere = (): boolean => (losses.ledger.agents.get(agent)?.active?.host ?? host) !== host;
  soon(scene, isElsewhere, () => changeLeader(scene, { agent, host, heal }), 2 * hostSilentMs);
}

function changeLeader(scene: Scene, plot: MissedMovesPlot): void {
  const { world, losses, operators, random } = scene;
  const { ledger } = losses;
  const { agent, host } = plot;
  const now = ledger.agents.get(agent)?.active?.host ?? host;
  const leads = ledger.leader;
  const next = random.shuffle(ledger.voters.filter((node) => ![host, now, leads].includes(node)))[0];
  if (next === undefined) return;
  // Gives the agent some tasks on its new host, whose effects must not be lost.
  for (let atMs = 0; atMs < 500; atMs += 100) scene.schedule(atMs, () => scene.poke(agent, now));
  scene.schedule(600, () => {
    world.act('fault', 'world', `an operator wants ${next} to lead`);
    operators.ask({ type: 'lead', node: next });
    soon(
      scene,
      () => ledger.leader !== leads,
      () => giveBack(scene, plot, now),
    );
  });
}

function giveBack(scene: Scene, { agent, host, heal }: MissedMovesPlot, now: NodeId): void {
  const { losses, lastsMs } = scene;
  crashFor(scene, now, lastsMs / 2);
  const isBack = (): boolean => losses.ledger.agents.get(agent)?.placement?.host === host;
  soon(scene, isBack, () => healAfterSnapshot(scene, heal));
}

/** An agent is deleted while its host is isolated. The agent has no tasks, so only the log tells the host to stop it. */
function missDeletion(scene: Scene): void {
  const { world, losses, operators, lastsMs } = scene;
  const idle = () => hosted(scene).find(({ agent }) => operators.existingAgents.includes(agent));
  const remove = (): void => {
    const found = idle();
    const others = world.nodes.filter((node) => node !== found?.host);
    if (found === undefined || !losses.isQuorum(new Set(others))) return;
    const { agent, host } = found;
    world.act('fault', host, `it does not hear of the deletion of ${agent}`);
    const heal = isolate(scene, [host], others, 2 * hostSilentMs + lastsMs);
    operators.remove(agent);
    // The leader keeps its log for a follower that has only just fallen silent.
    const isGone = (): boolean =>
      !losses.ledger.agents.has(agent) && losses.ledger.members.get(host)?.membership !== 'alive';
    soon(scene, isGone, () => healAfterSnapshot(scene, heal), 2 * hostSilentMs);
  };
  if (idle() === undefined) for (let i = 0; i < deployments; i++) operators.deploy();
  soon(scene, () => idle() !== undefined, remove);
}

function healAfterSnapshot(scene: Scene, heal: () => void): void {
  for (let i = 0; i < decisions; i++) scene.operators.ask({ type: 'kvPut', key: 'busy', value: noBytes });
  scene.schedule(300, heal);
}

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
 * The host of an agent is cut off together with most other replicas. They still reach each other, so the host answers
 * tasks until it has heard no leader for long enough. On the other side, an operator accepts the loss as soon as the
 * cluster offers it.
 *
 * Checks `anytime-loss-as-shown`: the agent continues from the step that the operator was shown.
 */
function loseReplicas(scene: Scene): void {
  const { world, losses, random, lastsMs, schedule } = scene;
  // Two such faults at once would interfere with each other.
  if ((busy.get(world) ?? 0) > world.nowMs) return;
  const hasSlowClock = scene.variant === 'slowClock';
  for (const { agent, host, holders } of hosted(scene)) {
    const spared = hasSlowClock ? losses.ledger.leader : undefined;
    const others = random.shuffle(holders.filter((node) => node !== host && node !== spared));
    // Just enough replicas that the rest is no majority.
    const away = [host, ...others.slice(0, Math.ceil(holders.length / 2) - 1)];
    const left = world.nodes.filter((node) => !away.includes(node));
    if (!losses.isQuorum(new Set(left))) continue;
    // The operator needs a replica to choose.
    if (holders.some((node) => world.nodes.includes(node) && world.host(node).disk.hasDamagedRows(agent))) continue;
    world.act('fault', 'world', `${away.join(', ')}, most holders of ${agent}, are cut off with it`);
    const forMs = 2 * hostSilentMs + lastsMs;
    busy.set(world, world.nowMs + forMs);
    const heal = hasSlowClock ? isolateLate(scene, away, left, forMs) : isolate(scene, away, left, forMs);
    if (hasSlowClock) setClockRate(scene, host, clockRateMin, 2 * hostSilentMs);
    const answersMs = hasSlowClock ? hostSilentMs / clockRateMin : hostSilentMs;
    for (let atMs = 0; atMs < answersMs; atMs += pokeEveryMs) schedule(atMs, () => scene.poke(agent, host));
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
  scene.schedule(oneWayMs, () => (heal = isolate(scene, away, left, forMs - oneWayMs)));
  return () => heal();
}

/** An operator accepts the loss once the cluster says that the agent is stuck. */
function decideSoon(scene: Scene, agent: string, entryNodes: readonly NodeId[], heal: () => void): void {
  const { losses, random, schedule } = scene;
  const wentOnAt = (): number | undefined => losses.ledger.agents.get(agent)?.wentOnAt;
  const before = wentOnAt();
  const isDone = (): boolean => wentOnAt() !== before;
  // The old host and the other replicas may come back at the very moment of the decision.
  const onDecide = random.chance(0.3) ? { onDecide: heal } : {};
  const thinkMs = random.pick([0, 0, 0, 300]);
  const losesShown = thinkMs > 0 && random.chance(0.5);
  for (let atMs = hostSilentMs; atMs < 2 * hostSilentMs; atMs += lookEveryMs + thinkMs)
    schedule(atMs, () => {
      if (!isDone()) acceptLoss(scene, agent, { entryNode: random.pick(entryNodes), thinkMs, losesShown, ...onDecide });
    });
  if (random.chance(0.3)) soon(scene, isDone, () => killLeader(scene), 2 * hostSilentMs);
}

function killLeader(scene: Scene): void {
  const { leader } = scene.losses.ledger;
  if (leader !== undefined) crashFor(scene, leader, scene.lastsMs / 4);
}

/** Faults of the replicas of an agent, and the decisions of operators about them. */
export const replicaFaults = {
  holdersLost: fault(
    'partition',
    'an agent is cut off with most of its holders, and an operator lets it continue elsewhere while its host still answers',
    loseReplicas,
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
