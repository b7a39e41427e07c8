import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Cut } from '../../engine/reach.ts';
import { aim, aimInSeries, stand } from './aim.ts';
import { type Fault, fault, type Scene } from './fault.ts';
import { disturbMerge } from './merges.ts';
import { type Moment, placementIn } from './moments.ts';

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

/**
 * Holds back the leader's messages to a new holder from the entry that names it, so that the holder gets the state in an
 * epoch that its log does not know.
 */
function delayLog(scene: Scene): void {
  const { world, losses } = scene;
  scene.next('placement', (leader, follower = '', message) => {
    if (scene.isOver()) return;
    const entries = message?.type === 'appendRequest' ? message.body.entries : [];
    const isNewHolder = entries.map(placementIn).some((placed) => {
      if (placed === undefined || [leader, follower].includes(placed.host)) return false;
      const before = losses.ledger.agents.get(placed.agent)?.active?.holders;
      return placed.holders.includes(follower) && before?.includes(follower) === false;
    });
    if (!isNewHolder) return delayLog(scene);
    world.act('fault', leader, `its messages to the new holder ${follower} are held back`);
    holdBack(scene, leader, [follower]);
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
