import type { EffectOf, Report } from '../../../node/kernel/interface/effect.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { logVersion } from '../../../node/kernel/model/settings.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Actor } from '../../harness/actor.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { dropping, type Workload } from '../../harness/workload.ts';
import type { LedgerMember } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

/** The cluster version rises only while every member's release knows it. A node that is being removed does not count. */
export class KnownVersion implements Checker {
  readonly name = 'anytime-known-version';
  readonly #members: ReadonlyMap<NodeId, LedgerMember>;
  /** The version that each start of a node named when it greeted another node, by `node/boot`. */
  readonly #known = new Map<string, number>();
  readonly #leaving = new Set<NodeId>();
  #index = 0;

  constructor(members: ReadonlyMap<NodeId, LedgerMember>) {
    this.#members = members;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'removeNode') this.#leaving.add(operation.node);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'hello') return;
    const start = `${node}/${message.body.boot}`;
    // After an older copy of a disk was restored, two starts have one number.
    this.#known.set(start, Math.max(message.body.profile?.logVersion ?? 0, this.#known.get(start) ?? 0));
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'logVersionRaised' || index <= this.#index) return;
    this.#index = index;
    const version = Number(details['version']);
    for (const [node, { boot }] of this.#members) {
      const known = this.#known.get(`${node}/${boot}`) ?? version;
      if (known >= version || this.#leaving.has(node)) continue;
      throw new Violation(
        this.name,
        `entry ${index} raises the log to version ${version}, and ${node} knows only ${known}`,
      );
    }
  }
}

export interface UpgradeSettings {
  /** Longest wait for a drain, and for a node to come back, ms. An impatient operator goes on regardless. */
  patienceMs: number;
  /** Probability that the operator turns round after a node, and gives the nodes their former release again. */
  turnChance: number;
}

/** A quarter of the runs upgrade nodes. */
function drawUpgrades(random: Random): UpgradeSettings | undefined {
  if (!random.chance(0.25)) return undefined;
  return {
    patienceMs: random.pick([500, 2_000, 5_000]),
    turnChance: random.pick([0, 0.1, 0.3]),
  };
}

const lookEveryMs = 50;
/** Time until the operator notices that a node's release is too old for the log, ms. */
const noticeMs = 400;

/**
 * Takes the steps of `conclave upgrade-nodes`: drain, stop, start with another release, undo the drain. Unlike that
 * command, it does not wait until the cluster is well, so its steps meet all other faults. A release is the present
 * one, acting as if it knew a higher cluster version. Once the cluster has that version, the upgrade to the next one
 * begins.
 */
class RollingUpgrades implements Observer {
  /** Number of nodes that came back with a newer release, and with an older one. */
  readonly counts = { upgraded: 0, takenBack: 0 };
  readonly #world: World;
  readonly #settings: UpgradeSettings;
  readonly #random: Random;
  /** The release that each machine starts next, where it is not the first one; and the one that its process runs. */
  readonly #installed = new Map<NodeId, number>();
  readonly #running = new Map<NodeId, number>();
  /** The last event about each node's drain or membership, with the log index up to which they are known. */
  readonly #lastEvents = new Map<NodeId, string>();
  /** The requests for drains, with their entry nodes. */
  readonly #drains: { node: NodeId; request: ReturnType<World['request']> }[] = [];
  #index = 0;
  #logVersion = logVersion;
  #target = logVersion + 1;
  /** The newest release that any machine has got. */
  #newest = logVersion;
  #untilMs = 0;
  #isFinished = false;

  constructor(world: World, settings: UpgradeSettings) {
    this.#world = world;
    this.#settings = settings;
    this.#random = world.random.fork('upgrades');
    world.watch(this);
  }

  /** Returns the log release with which a node starts now. */
  start(node: NodeId): number {
    const version = this.#programOf(node);
    this.#running.set(node, version);
    return version;
  }

  #programOf(node: NodeId): number {
    const installed = this.#installed.get(node) ?? logVersion;
    return this.#isFinished ? this.#newest : Math.max(installed, this.#logVersion);
  }

  /** Acts until `untilMs`. */
  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#nextStep();
  }

  /** Ends the processes of all older releases. Whatever starts them next starts the newest one. */
  finish(): void {
    this.#isFinished = true;
    this.#endBelow(this.#newest);
  }

  /** Whether one of these nodes has not yet answered a request for a drain. */
  waitsFor(nodes: readonly NodeId[]): boolean {
    return this.#drains.some(({ node, request }) => request.state === 'waiting' && nodes.includes(node));
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind === 'drainDone' || kind === 'memberJoined') this.#lastEvents.set(String(details['node']), kind);
    if (kind !== 'logVersionRaised') return;
    this.#logVersion = Math.max(this.#logVersion, Number(details['version']));
    // A node may have been taken back just before. It is not admitted, and gets the newer release again.
    this.#world.timeline.after(noticeMs, () => {
      const ended = this.#endBelow(this.#logVersion);
      if (this.#world.nowMs < this.#untilMs) for (const node of ended) this.#world.restart(node);
    });
  }

  #endBelow(version: number): NodeId[] {
    const world = this.#world;
    const isOlder = (node: NodeId): boolean => (this.#running.get(node) ?? version) < version;
    const older = world.nodes.filter((node) => world.host(node).state !== 'off' && isOlder(node));
    for (const node of older) world.crash(node);
    return older;
  }

  #nextStep(): void {
    const { turnChance } = this.#settings;
    const world = this.#world;
    const pending = (): NodeId[] => world.running.filter((node) => this.#programOf(node) !== this.#target);
    // Like the command, the operator goes back to no release that cannot read the log.
    if (this.#random.chance(turnChance) && this.#target > this.#logVersion) this.#target = this.#logVersion;
    if (this.#target < this.#logVersion || pending().length === 0) this.#target = this.#logVersion + 1;
    if (pending().length === 0)
      return this.#when(
        () => false,
        () => this.#nextStep(),
      );
    const node = this.#random.pick(pending());
    this.#lastEvents.delete(node);
    this.#ask({ type: 'drain', node });
    this.#when(
      () => this.#lastEvents.get(node) === 'drainDone',
      () => this.#replace(node),
    );
  }

  #replace(node: NodeId): void {
    const world = this.#world;
    const before = this.#programOf(node);
    const restart = (): void => {
      world.crash(node);
      this.#installed.set(node, this.#target);
      this.#newest = Math.max(this.#newest, this.#target);
      this.#lastEvents.delete(node);
      world.act('mend', node, `gets a program of log version ${this.#programOf(node)}`);
      world.restart(node);
      this.#when(() => this.#lastEvents.has(node), goOn);
    };
    const goOn = (): void => {
      const now = this.#programOf(node);
      if (this.#lastEvents.has(node) && now !== before) this.counts[now > before ? 'upgraded' : 'takenBack'] += 1;
      this.#ask({ type: 'undrain', node });
      this.#nextStep();
    };
    if (world.host(node).state === 'running') world.stop(node);
    this.#when(() => world.host(node).state === 'off', restart);
  }

  /** Goes on when the condition holds or `patienceMs` has passed; not at all once the faults are over. */
  #when(condition: () => boolean, then: () => void, untilMs = this.#world.nowMs + this.#settings.patienceMs): void {
    this.#world.timeline.after(lookEveryMs, () => {
      const { nowMs } = this.#world;
      if (nowMs >= this.#untilMs) return;
      if (condition() || nowMs >= untilMs) then();
      else this.#when(condition, then, untilMs);
    });
  }

  #ask(operation: Operation): void {
    const { running } = this.#world;
    if (running.length === 0) return;
    const node = this.#random.pick(running);
    const request = this.#world.request(node, operation);
    if (operation.type === 'drain') this.#drains.push({ node, request });
  }
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** An operator who upgrades the nodes and takes them back; all run the present release when omitted. */
    upgrades?: UpgradeSettings;
  }
}

export const upgradeWorkload: Workload<(Actor & { upgrades: RollingUpgrades }) | undefined> = {
  draw({ random, hasAllFaults }) {
    const upgrades = hasAllFaults && drawUpgrades(random.fork('upgrades'));
    return upgrades && { upgrades };
  },
  simplifications: dropping('upgrades'),
  start({ world, plan, ledger }) {
    if (plan.upgrades === undefined) return undefined;
    const upgrades = new RollingUpgrades(world, plan.upgrades);
    return {
      upgrades,
      checkers: [new KnownVersion(ledger.members)],
      configureNode: (init) => ({ ...init, settings: { ...init.settings, logVersionMax: upgrades.start(init.id) } }),
      disturb: (untilMs) => upgrades.begin(untilMs),
      heal: () => upgrades.finish(),
    };
  },
};

/** Undoes the drains that the end of the faults has left of a rolling upgrade, and lets the majority settle again. */
export function abandonUpgrade(cluster: SimCluster, majority: NodeId[]): void {
  const upgrades = cluster.of(upgradeWorkload)?.upgrades;
  if (upgrades === undefined) return;
  const isAnswered = (): boolean => !upgrades.waitsFor(majority);
  cluster.world.runUntil(isAnswered, settleWithinMs, 'an answer to every drain', 'eventually-answered');
  cluster.undoDrains(majority);
  cluster.awaitMajority(majority);
}
