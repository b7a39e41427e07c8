import { majorityOf } from '../../../consensus/quorum.ts';
import type { InvitationDraft } from '../../../node/features/access/invitations.ts';
import type { Report } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Observer } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { joinKeys } from '../../world/credentials.ts';
import type { Losses } from '../../world/oracle/losses.ts';
import type { World } from '../../world/world.ts';

export interface AdmissionSettings {
  /** Longest pause between two actions, ms. */
  everyMsMax: number;
  /** Number of invited machines that start, and of nodes that are removed. */
  newcomersMax: number;
  removalsMax: number;
  /** Whether removed nodes are in the hands of a thief; see `StolenNode`. Otherwise they end, and are started again. */
  areStolen: boolean;
  /** Whether the operator removes only a voter without which those that the leader hears are no majority. */
  aimsAtMajority?: boolean;
  /** Number of machines that have the network key and try to join without being wanted. */
  intruders?: number;
}

/** Draws the operator; undefined in most runs. */
export function drawAdmissions(random: Random): AdmissionSettings | undefined {
  if (!random.chance(0.3)) return undefined;
  return {
    everyMsMax: random.pick([400, 1_500]),
    newcomersMax: random.pick([0, 1, 2]),
    removalsMax: random.pick([1, 1, 2]),
    areStolen: random.chance(0.6),
    aimsAtMajority: random.chance(0.4),
    intruders: random.pick([0, 1, 3]),
  };
}

const candidatesMax = 30;
const restartMs = 1_500;
const intrusionMs = 3_000;
/** A majority is bare only for moments, so the operator looks for one more often than it acts, ms. */
const aimEveryMs = 100;
const secretHashOf = (number: number): string => number.toString(16).padStart(64, '0');

/**
 * An operator who invites and removes nodes, and the hosts that try the invitations: too many of them, too late, twice,
 * or with a wrong secret. A host starts only once it is admitted, as it has no keys before.
 */
export class Admissions implements Observer {
  /** Invited machines that have started and may not vote. */
  readonly nonVoters = new Set<NodeId>();
  readonly removed = new Set<NodeId>();
  readonly #world: World;
  readonly #losses: Losses;
  readonly #settings: AdmissionSettings;
  readonly #random: Random;
  readonly #invitations: InvitationDraft[] = [];
  /** Nodes whose removal was asked for and not refused. Their disks count as lost from the request on. */
  readonly #doomed = new Set<NodeId>();
  #candidateCount = 0;
  #newcomerCount = 0;
  #untilMs = 0;
  #isHealed = false;

  constructor(world: World, losses: Losses, settings: AdmissionSettings) {
    this.#world = world;
    this.#losses = losses;
    this.#settings = settings;
    this.#random = world.random.fork('admissions');
    world.watch(this);
  }

  /** Acts until `untilMs`. */
  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    this.#actLater();
    if (this.#settings.aimsAtMajority) this.#aimLater();
    const random = this.#world.random.fork('intruders');
    for (let left = this.#settings.intruders ?? 0; left > 0; left--)
      this.#world.timeline.after(random.between(0, untilMs - this.#world.nowMs), () => this.#intrude(random));
  }

  /** Starts a machine with no join key, with a wrong one, or with the signatures of another node. */
  #intrude(random: Random): void {
    const world = this.#world;
    const replays = random.pick(world.nodes);
    // A cluster without keys is open to all.
    if (world.keys.onDisk(replays).network.length === 0) return;
    const node = world.addNode(0, undefined, 0);
    const holdings = random.pick([{ joinKeys: [] }, { joinKeys: [joinKeys.wrong] }, { intruder: { replays } }]);
    Object.assign(world.credentials.of(node), { joinKeys: [], intruder: {} }, holdings);
    world.act('fault', node, 'an intruder with the network key');
    world.restart(node);
    world.gone.add(node);
    world.timeline.after(intrusionMs, () => world.crash(node));
  }

  #aimLater(): void {
    this.#world.timeline.after(aimEveryMs, () => {
      if (this.#world.nowMs >= this.#untilMs) return;
      this.#removeNeededVoter();
      this.#aimLater();
    });
  }

  #actLater(): void {
    this.#world.timeline.after(this.#random.between(0, this.#settings.everyMsMax), () => {
      if (this.#world.nowMs >= this.#untilMs) return;
      const draw = this.#random.next();
      if (draw < 0.25 && !this.#settings.aimsAtMajority) this.#removeAny();
      else if (draw < 0.5 || this.#invitations.length === 0) this.#invite();
      else if (draw < 0.55) this.#ask({ type: 'withdrawInvitation', id: this.#recent().id, withdrawnBy: 'operator' });
      else for (let left = 1 + this.#random.below(3); left > 0; left--) this.#apply(this.#recent());
      this.#actLater();
    });
  }

  /** Everything heals: a node whose removal never reached the log stays. One that is removed even now is replaced. */
  heal(): void {
    this.#isHealed = true;
    this.#spare();
  }

  /**
   * Call this while a majority is healed. A node whose removal never reached the log can become a voter at any time, and
   * the other voters may be no majority without it.
   */
  spareNeededVoters(): void {
    if (!this.#losses.isQuorum(new Set(this.#world.nodes))) this.#spare();
  }

  #spare(): void {
    for (const node of this.#doomed) if (!this.removed.has(node)) this.#losses.restore(node);
  }

  reported(_node: NodeId, { kind, details }: Report): void {
    const node = String(details.node);
    if (kind === 'memberJoined' && this.nonVoters.has(this.#world.credentials.of(node).host)) this.nonVoters.add(node);
    if (kind !== 'memberRemoved' || this.removed.has(node)) return;
    this.removed.add(node);
    if (this.#isHealed || this.#doomed.has(node)) this.#losses.damage(node);
    if (!this.#isHealed) return;
    this.#world.timeline.after(0, () => this.#world.gone.has(node) || this.#world.replace(node));
  }

  /** A supervisor starts a removed node again and again. */
  ended(node: NodeId): void {
    if (!this.removed.has(node)) return;
    this.#world.timeline.after(restartMs, () => this.#world.host(node).state === 'off' && this.#world.restart(node));
  }

  #ask(operation: Operation, done: (outcome: Outcome) => void = () => {}, at?: NodeId): void {
    const { running, nodes } = this.#world;
    const entryNode = at ?? this.#random.pick(running.length > 0 ? running : nodes);
    this.#world.request(entryNode, operation, ({ outcome }) => outcome && done(outcome));
  }

  #recent(): InvitationDraft {
    return this.#random.pick(this.#invitations.slice(-2));
  }

  #invite(): void {
    const random = this.#random;
    const number = this.#invitations.length + 1;
    const invitation = {
      id: `invitation-${number}`,
      secretHash: secretHashOf(number),
      uses: random.pick([1, 1, 2]),
      site: random.pick([undefined, 'site-1', 'site-2']),
      labels: random.pick([undefined, ['guest=yes']]),
      mayVote: random.chance(0.5),
      invitedBy: 'operator',
    };
    this.#invitations.push(invitation);
    this.#ask({ type: 'invite', invitation, validMs: random.pick([300, 2_000, 30_000, 3_600_000]) });
  }

  /** A new machine tries an invitation. */
  #apply(invitation: InvitationDraft): void {
    const world = this.#world;
    if (++this.#candidateCount > candidatesMax) return;
    const node = world.addNode(0, undefined, 0);
    world.gone.add(node);
    world.credentials.of(node).joinKeys = [];
    const secretHash = this.#random.chance(0.15) ? secretHashOf(0) : invitation.secretHash;
    const operation: Operation = { type: 'redeemInvitation', id: invitation.id, secretHash, node, name: node };
    let hasStarted = false;
    for (let left = this.#random.pick([1, 1, 2]); left > 0; left--) {
      this.#ask(operation, ({ ok }) => {
        const mayStart = world.nowMs < this.#untilMs && this.#newcomerCount < this.#settings.newcomersMax;
        if (!ok || !mayStart || hasStarted) return;
        hasStarted = true;
        this.#newcomerCount += 1;
        if (!invitation.mayVote) this.nonVoters.add(node);
        world.gone.delete(node);
        world.restart(node);
      });
    }
  }

  #removeAny(): void {
    const { leader } = this.#losses.ledger;
    this.#remove(leader !== undefined && this.#random.chance(0.3) ? leader : this.#random.pick(this.#world.nodes));
  }

  /** Asks for a removal that would cost the quorum. A removal at a random time seldom does. */
  #removeNeededVoter(): void {
    const { leader = '', voters, agents } = this.#losses.ledger;
    const { running, network } = this.#world;
    if (!running.includes(leader)) return;
    const isHeard = (node: NodeId): boolean => network.reaches(leader, node) && network.reaches(node, leader);
    const heard = running.filter((node) => node === leader || isHeard(node));
    const answering = voters.filter((node) => heard.includes(node));
    if (answering.length < majorityOf(voters.length) || answering.length - 1 >= majorityOf(voters.length - 1)) return;
    // The leader would refuse to remove a node that an agent needs, before it counts the voters.
    const isNeeded = (node: NodeId): boolean => {
      const others = new Set(heard.filter((other) => other !== node));
      return agents
        .values()
        .some((one) => one.active?.holders.includes(node) && !this.#losses.isReachable(one, others));
    };
    const follower = answering.find((node) => node !== leader && !isNeeded(node));
    if (follower !== undefined) this.#remove(follower, leader);
  }

  #remove(node: NodeId, entryNode?: NodeId): void {
    if (this.#doomed.size >= this.#settings.removalsMax || !this.#losses.mayLose(node)) return;
    this.#doomed.add(node);
    this.#losses.damage(node);
    this.#world.act('fault', node, 'an operator asks to remove it');
    this.#ask(
      { type: 'removeNode', node, removedBy: 'operator' },
      (outcome) => {
        if (outcome.ok || !outcome.error.code.startsWith('removalLoses') || this.#world.nowMs >= this.#untilMs) return;
        this.#doomed.delete(node);
        this.#losses.restore(node);
      },
      entryNode,
    );
  }
}
