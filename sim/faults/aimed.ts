import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Cut } from '../engine/reach.ts';
import { type Fault, fault, type Moment, placementIn, type Scene } from './fault.ts';
import { crash } from './machines.ts';

/** Time between the moment and the fault, ms. With 0 the message is under way, and the write behind it as well. */
const delaysMs = [0, 0, 0.3, 1, 3, 15];
const seriesMax = 3;
/** A standing fault strikes at each of its moments with this probability, until it has struck that often. */
const standingChance = 0.5;
const standingMax = 3;
/** The moments whose message is a request. At the others, the node itself answers. */
const requests: ReadonlySet<Moment> = new Set(['voter change', 'snapshot', 'placement', 'switch-over', 'deletion']);

type Blow = (scene: Scene, node: NodeId, peer: NodeId) => void;

function cutOff({ world, random, lastsMs, schedule }: Scene, nodes: readonly NodeId[]): void {
  const others = world.nodes.filter((other) => !nodes.includes(other));
  const cut = world.partition([nodes, others], random.chance(0.5) ? 'held' : 'lost');
  schedule(lastsMs, () => world.mend(cut));
}

/** A kill, a cut or a pause. Stored plans depend on this list and on the next two. */
const outages: readonly Blow[] = [
  (scene, node) => crash(scene, [node], 'noticed'),
  (scene, node) => crash(scene, [node], 'silent'),
  (scene, node) => cutOff(scene, [node]),
  ({ world, random, lastsMs, schedule }, node) => {
    if (world.host(node).state !== 'running') return;
    world.pause(node, random.chance(0.3));
    schedule(lastsMs, () => world.resume(node));
  },
];

/** What follows a moment at one of its nodes: an outage, or the loss of the other node's next messages. */
const blowsAtOne: readonly Blow[] = [
  ...outages,
  ({ world, random, schedule }, node, peer) => {
    const cut = world.cut(peer, node);
    schedule(random.between(5, 100), () => world.mend(cut));
  },
];

/** Returns those of the nodes that were not replaced, each once. */
const remaining = ({ world }: Scene, ...nodes: (NodeId | undefined)[]): NodeId[] =>
  world.nodes.filter((node) => nodes.includes(node));

/** What may follow a moment in a series: also the loss of both of its nodes, of the leader, or of all nodes. */
const blowsInSeries: readonly Blow[] = [
  ...blowsAtOne,
  (scene, node, peer) => crash(scene, remaining(scene, node, peer), 'noticed'),
  (scene, node, peer) => cutOff(scene, remaining(scene, node, peer)),
  (scene) => crash(scene, remaining(scene, scene.losses.ledger.leader), 'noticed'),
  (scene) => crash({ ...scene, lastsMs: Math.min(scene.lastsMs, 500) }, scene.world.nodes, 'noticed'),
];

/** Lets `passed` moments pass, and strikes one of the nodes that are part of the next. Calls `then` afterwards. */
function aim(scene: Scene, moment: Moment, passed: number, blows = blowsAtOne, then?: () => void): void {
  scene.next(moment, (node, peer) => {
    if (scene.isOver()) return;
    if (passed > 0) aim(scene, moment, passed - 1, blows, then);
    else strikeAt(scene, { moment, node, peer }, blows, then);
  });
}

/** Injects a fault by chance at each occurrence of a protocol step, such as a vote, until the fault phase ends. */
function stand(scene: Scene, moment: Moment, left = standingMax): void {
  const { random } = scene;
  scene.next(moment, (node, peer) => {
    if (scene.isOver()) return;
    const strikes = random.chance(standingChance);
    if (strikes && random.chance(1 / 3)) loseAnswer(scene, { moment, node, peer });
    else if (strikes) strikeAt(scene, { moment, node, peer }, outages);
    const rest = strikes ? left - 1 : left;
    // One decision is sent to all followers in one step, and counts as one moment.
    if (rest > 0) scene.schedule(1, () => stand(scene, moment, rest));
  });
}

interface Occurrence {
  moment: Moment;
  node: NodeId;
  /** Undefined for a write. */
  peer: NodeId | undefined;
}

function strikeAt(scene: Scene, { moment, node, peer }: Occurrence, blows: readonly Blow[], then?: () => void): void {
  const { world, random } = scene;
  const other = peer ?? random.pick(world.nodes);
  const [victim, witness] = random.chance(0.5) ? [node, other] : [other, node];
  world.timeline.after(random.pick(delaysMs), () => {
    if (scene.isOver() || world.gone.has(victim)) return;
    world.act('fault', victim, `struck at a ${moment}`);
    random.pick(blows)(scene, victim, witness);
    then?.();
  });
}

/** Loses the answer that is part of a moment. The cut cannot be scheduled, as that answer may be about to leave. */
function loseAnswer({ world, random, schedule }: Scene, { moment, node, peer }: Occurrence): void {
  const [responder, caller] = peer !== undefined && requests.has(moment) ? [peer, node] : [node, peer];
  const callers = caller === undefined ? world.nodes.filter((other) => other !== node) : [caller];
  world.act('fault', responder, `struck at a ${moment}: its answer is lost`);
  const cut = world.network.cut(callers.map((to) => [responder, to]));
  schedule(random.between(20, 200), () => world.mend(cut));
}

/** Strikes at up to three moments in a row, so that the next fault hits the recovery from the last one. */
function aimInSeries(scene: Scene, moment: Moment, passedMax: number): void {
  const { random } = scene;
  const strike = (left: number): void => {
    if (left > 0) aim(scene, moment, random.below(passedMax), blowsInSeries, () => strike(left - 1));
  };
  strike(1 + random.below(seriesMax));
}

const { autonomyAfterMs } = defaultSettings;
const pokeEveryMs = 300;
/** A reconciliation has about this many moments: the reports of the keepers, the copy, the merge, and its end. */
const momentsMax = 6;

/**
 * Cuts off a minority with a replica of an autonomous agent until its branch has done tasks, and aims at the
 * reconciliation. Most other partitions end only with the faults, so that their branches are merged undisturbed.
 */
function disturbMerge(scene: Scene): void {
  const { world, random, losses, schedule } = scene;
  const tallies = [...losses.ledger.agents].filter(([, { type }]) => type.endsWith('tally'));
  const [[agent, { active }] = ['', {}]] = random.shuffle(tallies);
  const [keeper] = random.shuffle(world.nodes.filter((node) => active?.holders.includes(node)));
  if (keeper === undefined) return;
  const others = random.shuffle(world.nodes.filter((node) => node !== keeper));
  const side = [keeper, ...others.splice(0, random.below(Math.max(1, Math.floor(others.length / 2))))];
  const cut = world.partition([side, others]);
  const forMs = autonomyAfterMs * random.between(1.8, 2.8);
  // A branch is fast-forwarded if the majority does nothing meanwhile.
  const entryNodes = random.chance(0.3) ? side : [...side, ...others.slice(0, 1)];
  for (let atMs = autonomyAfterMs; atMs < forMs; atMs += pokeEveryMs)
    schedule(atMs, () => scene.poke(agent, random.pick(entryNodes)));
  schedule(forMs, () => {
    world.mend(cut);
    aimInSeries(scene, 'merge', momentsMax);
  });
}

/** Number of such moments that may pass before. */
const passedMax = 3;
/** Rare steps come in bunches, such as all messages and events of one recovery. */
const rarePassedMax = 12;

const aimed = (moment: Moment, what: string): Fault =>
  fault(
    'aimed',
    what,
    (scene) =>
      scene.variant === 'standing' ? stand(scene, moment) : aim(scene, moment, scene.random.below(passedMax)),
    { everyMsMin: 5_000, everyMsMax: 25_000, lastsMsMin: 50 },
  );

/**
 * Holds back a host's request to activate an epoch, with everything behind it, and delivers it as the leader proposes its
 * next placement of any agent. `overtakeActivation` aims better, but stored plans depend on this fault.
 */
function delayActivation(scene: Scene): void {
  const { world } = scene;
  scene.next('activation', (host, leader) => {
    if (scene.isOver() || leader === undefined) return;
    world.act('fault', host, `its messages to ${leader} are held back from an activation on`);
    const deliver = holdBack(scene, host, [leader]);
    scene.next('placement', () => scene.schedule(0, deliver));
  });
}

/**
 * Holds back all messages of a host from its request to activate an epoch on, so that it is declared dead. They arrive
 * between the proposal and the commit of the agent's next placement, or when the strike ends.
 */
function overtakeActivation(scene: Scene): void {
  const { world } = scene;
  scene.next('activation', (host, _leader, message) => {
    if (scene.isOver() || message?.type !== 'activate') return;
    const { agent } = message.body;
    world.act('fault', host, `all its messages are held back until ${agent} is placed again`);
    const others = world.nodes.filter((node) => node !== host);
    const deliver = holdBack(scene, host, others);
    atPlacementOf(scene, agent, () => scene.schedule(0, deliver));
  });
}

function atPlacementOf(scene: Scene, agent: string, run: () => void): void {
  scene.next('placement', (_leader, _follower, message) => {
    const entries = message?.type === 'appendRequest' ? message.body.entries : [];
    if (entries.some((entry) => placementIn(entry)?.agent === agent)) run();
    else if (!scene.isOver()) atPlacementOf(scene, agent, run);
  });
}

/**
 * Holds back the leader's messages to a new replica from the entry that names it, so that the replica gets the state in
 * an epoch that its log does not know.
 */
function delayLog(scene: Scene): void {
  const { world, losses } = scene;
  scene.next('placement', (leader, follower = '', message) => {
    if (scene.isOver()) return;
    const entries = message?.type === 'appendRequest' ? message.body.entries : [];
    const isNewReplica = entries.map(placementIn).some((placed) => {
      if (placed === undefined || [leader, follower].includes(placed.host)) return false;
      const before = losses.ledger.agents.get(placed.agent)?.active?.holders;
      return placed.holders.includes(follower) && before?.includes(follower) === false;
    });
    if (!isNewReplica) return delayLog(scene);
    world.act('fault', leader, `its messages to the new holder ${follower} are held back`);
    holdBack(scene, leader, [follower]);
  });
}

/** Holds back messages until the end of the strike. Returns a function that delivers them earlier. */
function holdBack({ world, lastsMs, schedule }: Scene, from: NodeId, receivers: readonly NodeId[]): () => void {
  const directions: Cut = receivers.map((to) => [from, to]);
  // The cut cannot be scheduled, as it has to catch the message that is being sent.
  let cut: Cut | undefined = world.network.cut(directions, true);
  const deliver = (): void => {
    if (cut !== undefined) world.mend(cut);
    cut = undefined;
  };
  schedule(lastsMs, deliver);
  return deliver;
}

const atPlacement = aimed('placement', 'the leader or a follower is struck as an agent is placed');

/** Faults that wait for a critical moment, instead of striking at a time that has nothing to do with what happens. */
export const aimedFaults = {
  atVote: aimed('vote', 'a voter or its candidate is struck as the vote is given'),
  atTerm: aimed('term', 'a node is struck as it writes a new term or vote'),
  atVoterChange: aimed('voter change', 'the leader or a follower is struck as other voters are decided'),
  atSnapshot: aimed('snapshot', 'the sender or the receiver is struck at the last part of a snapshot'),
  atPlacement: {
    ...atPlacement,
    strike: (scene) => (scene.variant === 'laggingHolder' ? delayLog : atPlacement.strike)(scene),
  },
  atSeal: aimed('seal', 'a holder or the new host is struck as the holder is sealed'),
  atCopy: aimed('copy', 'a replica or its source is struck while rows are copied'),
  atSwitchOver: aimed('switch-over', 'the leader or a follower is struck as an agent is switched over'),
  atMerge: fault(
    'aimed',
    'nodes are struck one after the other as a branch is merged after a partition',
    disturbMerge,
    {
      everyMsMin: 15_000,
      everyMsMax: 60_000,
      lastsMsMin: 50,
      lastsMsMax: 5_000,
    },
  ),
  atRareStep: fault(
    'aimed',
    'nodes are struck one after the other at messages and events that are rare in the run',
    (scene) => aimInSeries(scene, 'rare step', rarePassedMax),
    { everyMsMin: 3_000, everyMsMax: 15_000, lastsMsMin: 50, lastsMsMax: 5_000 },
  ),
  lateActivation: fault('aimed', "a host's report reaches the leader only as it places agents anew", delayActivation, {
    everyMsMin: 5_000,
    everyMsMax: 25_000,
    lastsMsMin: 5_500,
  }),
  overtakenActivation: fault(
    'aimed',
    "a silent host's report arrives as its agent is placed elsewhere",
    overtakeActivation,
    {
      everyMsMin: 5_000,
      everyMsMax: 25_000,
      lastsMsMin: 3_000,
    },
  ),
  atDeletion: aimed('deletion', 'the leader or a follower is struck as an agent is closed, deleted or opened again'),
} satisfies Record<string, Fault>;
