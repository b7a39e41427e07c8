import type { HomeFrame, SiteFrame } from '../../../node/features/sites/link/frames.ts';
import type { Effect, Report } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../../node/lib/text.ts';
import type { Random } from '../../engine/random.ts';
import type { FaultKind } from '../../faults/catalog.ts';
import { whyUnsuitable } from '../../world/needs.ts';
import type { Callers } from './callers.ts';
import { home, onEntry } from './checkers/sites-checker.ts';
import { envoyAt, roamers, type SitesOperators } from './operators.ts';
import { emptying, filling } from './scarcity.ts';
import type { Cluster, RemoteSite, SitesWorld } from './sites-world.ts';
import type { Repair, Wan } from './wan.ts';

/** Critical moments between home and a site. Each entry of either log about a move is a `move step`. */
export type Moment =
  | 'intent accepted'
  | 'intent sent'
  | 'intent applied'
  | 'events sent'
  | 'call answered'
  | 'move step'
  | 'move to a site committed';

/** Called with the name of the site concerned, in the middle of a step: what follows is to be scheduled. */
export type OnMoment = (site: string) => void;

/** Tells faults about the next critical moment of a kind. */
export class SitesMoments {
  readonly #all: SitesWorld;
  #watches: { moment: Moment; onMoment: OnMoment }[] = [];

  constructor(all: SitesWorld) {
    this.#all = all;
    for (const { name, world } of all.clusters) {
      world.watch({
        ...onEntry((report) => this.#onEntry(name, report)),
        did: (node, effect) => this.#onEffect(node, effect),
      });
    }
  }

  next(moment: Moment, onMoment: OnMoment): void {
    this.#watches.push({ moment, onMoment });
  }

  #onEntry(cluster: string, { kind, details: { site, intentId, move, direction } }: Report): void {
    const name = cluster === home ? site : cluster;
    if (typeof name !== 'string') return;
    if (move !== undefined) this.#notify('move step', name);
    if (kind === 'siteMoveCommitted' && direction === 'out') this.#notify('move to a site committed', name);
    if (kind === 'intentAccepted') this.#notify('intent accepted', name);
    if (intentId !== undefined && cluster !== home) this.#notify('intent applied', name);
  }

  #onEffect(node: NodeId, effect: Effect): void {
    if (effect.type !== 'sendFrame' || this.#watches.length === 0) return;
    const name = this.#all.wanOf(node, effect.link)?.name;
    if (name === undefined) return;
    const frame = fromJson(fromBytes(effect.bytes)) as HomeFrame | SiteFrame;
    if (frame.type === 'receipt' && frame.receipt.intents.length > 0) this.#notify('intent sent', name);
    if (frame.type === 'account' && frame.account.events.length > 0) this.#notify('events sent', name);
    if (frame.type === 'answer') this.#notify('call answered', name);
  }

  #notify(moment: Moment, site: string): void {
    const due = this.#watches.filter((watch) => watch.moment === moment);
    this.#watches = this.#watches.filter((watch) => watch.moment !== moment);
    for (const { onMoment } of due) onMoment(site);
  }
}

/** Context of one strike. */
export interface SitesScene {
  all: SitesWorld;
  operators: SitesOperators;
  callers: Callers;
  /** Random generator of this strike alone. */
  random: Random;
  lastsMs: number;
  /** Schedules the end of the fault, or its next step, unless all faults are over before. */
  later(afterMs: number, run: () => void): void;
  next(moment: Moment, onMoment: OnMoment): void;
}

export interface SitesFault {
  /** The fault of a single cluster with which `--faults` selects this one. */
  like: FaultKind;
  /** For a fault that strikes at most once in a run: the share of the runs that have it. */
  share?: number;
  strike(scene: SitesScene): void;
}

type WanBlow = (scene: SitesScene, wan: Wan) => void;

const lasting =
  (begin: (wan: Wan, random: Random) => Repair): WanBlow =>
  (scene, wan) =>
    scene.later(scene.lastsMs, begin(wan, scene.random));

const wanBlows = {
  cut: lasting((wan) => wan.cut()),
  oneWay: lasting((wan, random) => wan.cut(random.pick(['up', 'down'] as const))),
  refused: lasting((wan) => wan.refuse()),
  // Beyond 5 s a link counts as silent, though its frames still arrive.
  delayed: lasting((wan, random) => wan.delay(random.pick([200, 1_000, 2_500, 6_000]))),
  // Most frames are small, so only such narrow WANs make status reports and receipts wait behind calls.
  throttled: lasting((wan, random) => wan.throttle(random.pick([0.5, 2, 8]))),
  reset: ({ random }, wan) => wan.reset(random.pick(['both', 'site', 'home'] as const)),
  silent: (_scene, wan) => wan.silence(),
} satisfies Record<string, WanBlow>;

/** Kills, pauses or isolates one node. An isolated node keeps its link, so it may speak for a cluster that has moved on. */
function strikeNode({ random, lastsMs, later }: SitesScene, { world }: Cluster, node: NodeId | undefined): void {
  if (node === undefined || !world.running.includes(node)) return;
  const blow = random.pick(['noticed', 'silent', 'pause', 'isolate'] as const);
  if (blow === 'isolate') {
    const others = world.nodes.filter((other) => other !== node);
    const cut = world.partition([[node], others], random.chance(0.5) ? 'held' : 'lost');
    later(lastsMs, () => world.mend(cut));
  } else if (blow === 'pause') {
    world.pause(node, random.chance(0.3));
    later(lastsMs, () => world.resume(node));
  } else {
    world.crash(node, blow);
    later(lastsMs * random.between(0.05, 1), () => world.host(node).state === 'off' && world.restart(node));
  }
}

/** Strikes one of the nodes that the traffic of a site passes: the site's leader, the node with the link, home's leader. */
function strikePath(scene: SitesScene, { cluster, wan }: RemoteSite): void {
  const { home } = scene.all;
  const [place, node] = scene.random.pick([
    [cluster, cluster.ledger.leader],
    [home, wan.homeNode],
    [home, home.ledger.leader],
  ] as const);
  strikeNode(scene, place, node);
}

const onWan = (like: FaultKind, blow: WanBlow): SitesFault => ({
  like,
  strike: (scene) => blow(scene, scene.random.pick(scene.all.sites).wan),
});

/** Time between a moment and its fault, ms: before the frame leaves, while it is under way, or while it is logged. */
const delaysMs = [0, 0, 2, 10, 25, 40];

type SiteBlow = (scene: SitesScene, site: RemoteSite) => void;

const strikeWanOrPath: SiteBlow = (scene, site) => {
  if (scene.random.chance(0.5)) strikePath(scene, site);
  else scene.random.pick(Object.values(wanBlows))(scene, site.wan);
};

/** Waits for one of the next such moments, and strikes the site concerned. */
const aimed = (moment: Moment, blow = strikeWanOrPath): SitesFault => ({
  like: 'atPlacement',
  strike(scene) {
    const { all, random, next, later } = scene;
    const wait = (passed: number): void =>
      next(moment, (name) => {
        if (passed > 0) return wait(passed - 1);
        later(random.pick(delaysMs), () => {
          all.home.world.act('fault', 'world', `struck at the moment "${moment}" of ${name}`);
          blow(scene, all.site(name));
        });
      });
    wait(random.below(moment === 'move step' ? 10 : 2));
  },
});

/** An operator's request. Mostly another fault strikes while it is under way, so that its outcome may be unknown. */
const request =
  (send: SiteBlow): SiteBlow =>
  (scene, site) => {
    send(scene, site);
    if (scene.random.chance(0.7)) scene.later(scene.random.pick(delaysMs), () => strikeWanOrPath(scene, site));
  };

/** A parting is hardest in the middle of a move. */
const parting = (type: 'siteRemove' | 'homeLeave', moment: Moment = 'move step'): SitesFault => ({
  ...aimed(
    moment,
    request(({ operators }, { cluster }) => operators.parting.begin(type, cluster)),
  ),
  share: 0.15,
});

const readdress = request(({ operators }, { cluster, wan }) => operators.setAddresses(cluster, wan.readdress()));

/** The owner of the tight cluster fills it. Without one, a node fails that meets the roamers' constraints. */
const takeCapacity: SiteBlow = (scene, site) => {
  const { all, operators, random, lastsMs, later } = scene;
  const { tight } = operators;
  if (tight !== undefined) {
    const cluster = all.clusters[tight.cluster] as Cluster;
    all.home.world.act('fault', 'world', `the owner of ${cluster.name} fills it with agents`);
    operators.ask(cluster, filling(tight.agentsMax * cluster.world.nodes.length));
    return later(lastsMs, () => operators.ask(cluster, emptying));
  }
  const cluster = random.pick([all.home, site.cluster]);
  const { eligibility, world } = cluster;
  const roamer = eligibility.tenant(random.pick(roamers));
  const suitable = world.nodes.filter((node) => whyUnsuitable(roamer, eligibility.offered(node)) === undefined);
  if (suitable.length > 0) strikeNode(scene, cluster, random.pick(suitable));
};

/** In kB/s. Below 0.5 Mbit/s a busy WAN may count as cut. */
export const burstBandwidths = [80, 125, 250];

/** The burst also goes to the roamers that are at the site, which then move with its tasks and results. */
const crowdWan: SiteBlow = ({ callers, random, lastsMs, later }, { cluster, wan }) => {
  later(lastsMs, wan.throttle(random.pick(burstBandwidths)));
  callers.burst([envoyAt(cluster.name), ...roamers.filter((agent) => cluster.ledger.agents.has(agent))], random);
};

/** The faults between home and its sites. Each cluster also has the faults of a single one. */
export const sitesFaults = {
  lineCut: onWan('partition', wanBlows.cut),
  lineOneWay: onWan('oneWay', wanBlows.oneWay),
  lineRefused: onWan('reset', wanBlows.refused),
  lineDelayed: onWan('slowLink', wanBlows.delayed),
  lineThrottled: onWan('throttle', wanBlows.throttled),
  lineBusy: { like: 'throttle', strike: (scene) => crowdWan(scene, scene.random.pick(scene.all.sites)) },
  lineReset: onWan('reset', wanBlows.reset),
  lineSilent: onWan('halfReset', wanBlows.silent),
  allLinesCut: {
    like: 'partition',
    strike(scene) {
      for (const { wan } of scene.all.sites) wanBlows.cut(scene, wan);
    },
  },
  onPath: { like: 'crash', strike: (scene) => strikePath(scene, scene.random.pick(scene.all.sites)) },
  atIntentAccepted: aimed('intent accepted'),
  atIntentSent: aimed('intent sent'),
  atIntentApplied: aimed('intent applied'),
  atEventsSent: aimed('events sent'),
  atCallAnswered: aimed('call answered'),
  atMoveStep: aimed('move step'),
  roomTaken: aimed('move step', takeCapacity),
  siteRemove: parting('siteRemove'),
  homeLeave: parting('homeLeave'),
  siteRemoveAtCommit: parting('siteRemove', 'move to a site committed'),
  // Once in a run: a late copy of an earlier request would bring back addresses that no longer work.
  homeAddresses: {
    like: 'reset',
    share: 0.15,
    strike: (scene) => readdress(scene, scene.random.pick(scene.all.sites)),
  },
  // A strike and not the rule, so that the plans from before it run as they did.
  keysRead: {
    like: 'reset',
    share: 0.3,
    strike({ all }) {
      all.home.world.act('fault', 'world', 'from now on, a new link waits for a read of its keys');
      for (const { wan } of all.sites) wan.readsKeys = true;
    },
  },
} satisfies Record<string, SitesFault>;

export type SitesFaultKind = keyof typeof sitesFaults;
