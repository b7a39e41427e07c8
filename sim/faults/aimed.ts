import type { NodeId } from '../../node/core/wire/message.ts';
import type { Cut } from '../engine/reach.ts';
import { type Fault, fault, type Scene } from './fault.ts';
import { crash } from './machines.ts';
import { type Moment, placementIn } from './moments.ts';

/** Time between the moment and the fault, ms. With 0 the message is under way, and the write behind it as well. */
const delaysMs = [0, 0, 0.3, 1, 3, 15];
/** Number of such moments that may pass before. */
const passedMax = 3;

/** What follows a moment: a kill, a cut, a pause or a lost answer. */
const blows: readonly ((scene: Scene, node: NodeId, peer: NodeId) => void)[] = [
  (scene, node) => crash(scene, [node], 'noticed'),
  (scene, node) => crash(scene, [node], 'silent'),
  (scene, node) => {
    const { world, random, lastsMs } = scene;
    const others = world.nodes.filter((other) => other !== node);
    const cut = world.partition([[node], others], random.chance(0.5) ? 'held' : 'lost');
    scene.mend(lastsMs, () => world.mend(cut));
  },
  ({ world, random, lastsMs, mend }, node) => {
    if (world.host(node).state !== 'running') return;
    world.pause(node, random.chance(0.3));
    mend(lastsMs, () => world.resume(node));
  },
  ({ world, random, mend }, node, peer) => {
    const cut = world.cut(peer, node);
    mend(random.between(5, 100), () => world.mend(cut));
  },
];

/** Waits for a moment, and strikes one of the nodes that are part of it. */
function aim(scene: Scene, moment: Moment, passed: number): void {
  const { world, random } = scene;
  scene.next(moment, (node, peer) => {
    if (scene.isOver()) return;
    if (passed > 0) return aim(scene, moment, passed - 1);
    const other = peer ?? random.pick(world.nodes);
    const [victim, witness] = random.chance(0.5) ? [node, other] : [other, node];
    world.timeline.after(random.pick(delaysMs), () => {
      if (scene.isOver() || world.gone.has(victim)) return;
      world.act('fault', victim, `struck at a ${moment}`);
      random.pick(blows)(scene, victim, witness);
    });
  });
}

const aimed = (moment: Moment, what: string): Fault =>
  fault('aimed', what, (scene) => aim(scene, moment, scene.random.below(passedMax)), {
    everyMsMin: 5_000,
    everyMsMax: 25_000,
    lastsMsMin: 50,
  });

/**
 * Holds back a host's request to activate an epoch, with everything behind it, and delivers it as the leader proposes its
 * next placement of any agent. `overtakeActivation` aims better, but kept plans depend on this fault.
 */
function delayActivation(scene: Scene): void {
  const { world } = scene;
  scene.next('activation', (host, leader) => {
    if (scene.isOver() || leader === undefined) return;
    world.act('fault', host, `its messages to ${leader} are held back from an activation on`);
    const deliver = holdBack(scene, host, [leader]);
    scene.next('placement', () => scene.mend(0, deliver));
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
    atPlacementOf(scene, agent, () => scene.mend(0, deliver));
  });
}

function atPlacementOf(scene: Scene, agent: string, run: () => void): void {
  scene.next('placement', (_leader, _follower, message) => {
    const entries = message?.type === 'appendRequest' ? message.body.entries : [];
    if (entries.some((entry) => placementIn(entry)?.agent === agent)) run();
    else if (!scene.isOver()) atPlacementOf(scene, agent, run);
  });
}

/** Holds back messages until the end of the strike. Returns a function that delivers them earlier. */
function holdBack({ world, lastsMs, mend }: Scene, from: NodeId, receivers: readonly NodeId[]): () => void {
  const directions: Cut = receivers.map((to) => [from, to]);
  // The cut cannot be scheduled, as it has to catch the message that is being sent.
  let cut: Cut | undefined = world.network.cut(directions, true);
  const deliver = (): void => {
    if (cut !== undefined) world.mend(cut);
    cut = undefined;
  };
  mend(lastsMs, deliver);
  return deliver;
}

/** Faults that wait for a critical moment, instead of striking at a time that has nothing to do with what happens. */
export const aimedFaults = {
  atVote: aimed('vote', 'a voter or its candidate is struck as the vote is given'),
  atTerm: aimed('term', 'a node is struck as it writes a new term or vote'),
  atVoterChange: aimed('voter change', 'the leader or a follower is struck as other voters are decided'),
  atSnapshot: aimed('snapshot', 'the sender or the receiver is struck at the last part of a snapshot'),
  atPlacement: aimed('placement', 'the leader or a follower is struck as an agent is placed'),
  atSeal: aimed('seal', 'a holder or the new host is struck as the holder is sealed'),
  atSwitchOver: aimed('switch-over', 'the leader or a follower is struck as an agent is switched over'),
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
} satisfies Record<string, Fault>;
