import type { Effect, EffectOf, Report } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Operation, OperationOf, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { StatusView } from '../../../node/kernel/interface/views.ts';
import { type KeyRing, mayConnect, newestOf } from '../../../node/kernel/model/keys.ts';
import type { Message, MessageType, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { type Holdings, joinKeys } from '../../world/credentials.ts';
import { networkKeyPattern, type WorldKeys } from '../../world/keys.ts';
import { forgedTask } from './rogue-nodes.ts';

/** An invitation as the operator asked for it, and what became of it. */
interface Followed extends Omit<OperationOf<'invite'>, 'type'> {
  /** By the clock of the leader that made it, ms since 1970; undefined until a node reports that entry. */
  endMs?: number;
  withdrawnIndex?: number;
  admitted: Set<NodeId>;
}

/**
 * An invitation admits only nodes that have its secret, no more than its uses, and none after its end by the clock of the
 * leader that decides. A newcomer has the invitation's site and labels, and votes only if it may. A host that tried an
 * invitation and was never admitted is no member.
 */
export class AsInvited implements Checker {
  readonly name = 'anytime-as-invited';
  readonly #invitations = new Map<string, Followed>();
  /** The hosts that have tried an invitation, and those of them that showed its secret. */
  readonly #candidates = new Map<NodeId, { invitation: Followed | undefined; hasSecret: boolean }>();

  readonly #hostOf: (node: NodeId) => NodeId;

  /** `hostOf`: the first id of a node's host. The rights of an invitation bind all later ids. */
  constructor(hostOf = (node: NodeId): NodeId => node) {
    this.#hostOf = hostOf;
  }

  #rightsOf(node: NodeId): Followed['invitation'] | undefined {
    return this.#candidates.get(this.#hostOf(node))?.invitation?.invitation;
  }

  /** The site that an invitation gave to a newcomer, in place of its own. */
  siteOf(node: NodeId): string | undefined {
    return this.#rightsOf(node)?.site;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'invite')
      this.#invitations.set(operation.invitation.id, { ...operation, admitted: new Set() });
    if (operation.type !== 'redeemInvitation' || this.#candidates.get(operation.node)?.hasSecret) return;
    const invitation = this.#invitations.get(operation.id);
    const hasSecret = invitation?.invitation.secretHash === operation.secretHash;
    this.#candidates.set(operation.node, { invitation, hasSecret });
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (!outcome.ok || this.#candidates.size === 0) return;
    if (operation.type === 'redeemInvitation' && operation.checksOnly !== true) this.#admit(operation.node);
    if (operation.type !== 'status') return;
    for (const { id, site, labels } of (outcome.result as StatusView).nodes) {
      const rights = this.#rightsOf(id);
      const shown = Object.entries(labels).map((label) => label.join('='));
      if (site !== (rights?.site ?? site) || shown.join() !== (rights?.labels ?? shown).join())
        this.#fail(`${node} lists ${id} on ${site} with the labels "${shown.join()}", against its invitation`);
    }
  }

  reported(_node: NodeId, { index, atMs, kind, details }: Report): void {
    if (index === 0 || this.#invitations.size === 0) return;
    const node = String(details.node);
    const followed = this.#invitations.get(String(details.id));
    if (followed !== undefined && kind === 'invitationCreated') followed.endMs = atMs + followed.validMs;
    if (followed !== undefined && kind === 'invitationWithdrawn') followed.withdrawnIndex ??= index;
    if (followed !== undefined && kind === 'invitationRedeemed') {
      if (atMs >= (followed.endMs ?? Number.POSITIVE_INFINITY) || index > (followed.withdrawnIndex ?? index))
        this.#fail(`entry ${index} admits ${node} after the end of ${followed.invitation.id}`);
      this.#admit(node);
    }
    if (kind === 'memberJoined' && this.#candidates.get(node)?.invitation?.admitted.has(node) === false)
      this.#fail(`${node} is a member, although its invitation did not admit it`);
    if (kind !== 'votersChanged') return;
    const mayNotVote = (voter: NodeId) => this.#rightsOf(voter)?.mayVote === false;
    const voter = (details.voters as NodeId[]).find(mayNotVote);
    if (voter !== undefined) this.#fail(`entry ${index} makes ${voter} a voter, against its invitation`);
  }

  #admit(node: NodeId): void {
    const { invitation: followed, hasSecret } = this.#candidates.get(node) ?? {};
    if (followed === undefined || !hasSecret) this.#fail(`${node} is admitted without the secret of an invitation`);
    const { id, uses } = followed.invitation;
    if (followed.admitted.add(node).size > uses) this.#fail(`${id} admits ${node} beyond its ${uses} uses`);
  }

  #fail(what: string): never {
    throw new Violation(this.name, what);
  }
}

/** What a node may be sent although it was never admitted. */
const forStrangers: ReadonlySet<MessageType> = new Set([
  'hello',
  'join',
  'joinDenied',
  'ended',
  'digest',
  'probeAck',
  'connectionIdle',
]);

/**
 * A node becomes a member only as a founder, with an invitation, with the join key in force, or in place of the dead former
 * id of its host, which never returns. An intruder is sent no entry, no state and no answer.
 */
export class Entitled implements Checker {
  readonly name = 'anytime-entitled';
  readonly #holdingsOf: (node: NodeId) => Holdings;
  /** The founders, the members, and the nodes that have used an invitation. */
  readonly #entitled = new Set<NodeId>();
  readonly #alive = new Set<NodeId>();
  readonly #removed = new Set<NodeId>();
  /** The ids that each host has had as a member or by an invitation, oldest first. */
  readonly #idsOfHost = new Map<NodeId, NodeId[]>();
  #joinKey = joinKeys.first;
  #index = 0;

  constructor(holdingsOf: (node: NodeId) => Holdings) {
    this.#holdingsOf = holdingsOf;
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#index) return;
    this.#index = index;
    const node = String(details.node);
    if (kind === 'keyRotated' && details.key === 'join') this.#joinKey = joinKeys.second;
    if (kind === 'votersChanged' && this.#entitled.size === 0)
      for (const founder of details.voters as NodeId[]) this.#admit(founder, index);
    if (kind === 'invitationRedeemed') this.#entitle(node);
    if (kind === 'memberDead' || kind === 'memberLeft' || kind === 'memberRemoved') this.#alive.delete(node);
    if (kind === 'memberRemoved') this.#removed.add(node);
    if (kind !== 'memberJoined') return;
    this.#admit(node, index);
    this.#alive.add(node);
  }

  #admit(node: NodeId, index: number): void {
    const { host, joinKeys: given } = this.#holdingsOf(node);
    const present = this.#idsOfHost.get(host)?.at(-1);
    const fail = (why: string): never => this.#fail(`entry ${index} admits ${node}, ${why}`);
    if (this.#entitled.has(node)) {
      if ((present ?? node) !== node) fail(`whose host has the later id ${present}`);
      return;
    }
    if (present === undefined && !given.includes(this.#joinKey)) fail('which has no invitation and not the join key');
    if (present !== undefined && this.#alive.has(present)) fail(`beside ${present} of the same host`);
    if (present !== undefined && this.#removed.has(present)) fail(`whose host was removed as ${present}`);
    this.#entitle(node);
  }

  #entitle(node: NodeId): void {
    if (!this.#entitled.has(node)) this.#idsOfHost.getOrInsert(this.#holdingsOf(node).host, []).push(node);
    this.#entitled.add(node);
  }

  sent(node: NodeId, _cluster: string, { type }: Message, to: NodeId | undefined): void {
    if (to === undefined || forStrangers.has(type) || this.#holdingsOf(to).intruder === undefined) return;
    if (this.#holdingsOf(node).intruder === undefined) this.#fail(`${node} sends ${type} to the intruder ${to}`);
  }

  #fail(what: string): never {
    throw new Violation(this.name, what);
  }
}

/** The fields of an event of the log that name nodes with a part in the cluster. */
const partsIn: Readonly<Record<string, readonly string[]>> = {
  memberJoined: ['node'],
  nodeEnded: ['node'],
  leaderElected: ['leader'],
  votersChanged: ['voters'],
  agentPlaced: ['host', 'holders'],
  agentRestored: ['holders'],
  migrationBegun: ['target'],
};

/**
 * A node that is removed has no effect afterwards. The log gives it no part any more. A process that has applied the
 * removal sends it nothing but the notice, does not dial it, runs no task for it, and takes no report of its load.
 */
export class ShutOut implements Checker {
  readonly name = 'anytime-shut-out';
  /** The log index of each removal. */
  readonly #removals = new Map<NodeId, number>();
  /** The removals that the present process of each node has applied. */
  readonly #known = new Map<NodeId, Set<NodeId>>();

  reported(node: NodeId, { index, kind, details }: Report): void {
    if (index === 0) return;
    if (kind === 'memberRemoved') {
      const removed = String(details.node);
      this.#removals.set(removed, index);
      this.#known.set(node, (this.#known.get(node) ?? new Set()).add(removed));
    }
    if (this.#removals.size === 0) return;
    for (const field of partsIn[kind] ?? []) {
      const removed = [details[field]].flat().find((one) => (this.#removals.get(String(one)) ?? index) < index);
      if (removed !== undefined) this.#fail(`entry ${index} (${kind}) has ${removed} as ${field} after its removal`);
    }
  }

  ended(node: NodeId): void {
    this.#known.delete(node);
  }

  sent(node: NodeId, _cluster: string, { type }: Message, to: NodeId | undefined): void {
    if (to !== undefined && this.#knows(node, to)) this.#fail(`${node} sends ${type} to ${to}, which is removed`);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'dial' && this.#knows(node, effect.node))
      this.#fail(`${node} dials ${effect.node}, which is removed`);
  }

  decided(node: NodeId, { task, agent }: EffectOf<'runTask'>): void {
    if (task === forgedTask && this.#known.has(node)) this.#fail(`${node} runs a task of a removed node on ${agent}`);
  }

  answered(node: NodeId, _request: string, { type }: Operation, outcome: Outcome): void {
    if (type !== 'status' || !outcome.ok) return;
    const heard = (outcome.result as StatusView).nodes.find(({ removed, load }) => removed && load !== undefined);
    if (heard !== undefined && heard.id !== node)
      this.#fail(`${node} has a load report of ${heard.id}, which is removed`);
  }

  #knows(node: NodeId, removed: NodeId): boolean {
    return this.#known.get(node)?.has(removed) === true;
  }

  #fail(what: string): never {
    throw new Violation(this.name, what);
  }
}

const text = new TextDecoder('latin1');

/**
 * Every member could restart at any time and connect to a node with the newest keys, unless an operator has retired all
 * that it has; those keys never return. A removed node never receives a network key that comes into use after its
 * removal, and there is such a key in the end. No event shows a network key.
 */
export class SoundKeys implements Checker {
  readonly name = 'anytime-sound-keys';
  readonly #keys: Pick<WorldKeys, 'onDisk' | 'hasChanged'>;
  /** Log indexes: of each member's first admission, of each removal, and of each generation of the network key. */
  readonly #members = new Map<NodeId, number>();
  readonly #removals = new Map<NodeId, number>();
  readonly #generations = new Map<number, number>();
  /** The network keys in the messages that each node has received. */
  readonly #received = new Map<NodeId, Set<string>>();
  /** The network keys that came into use, with the log index. */
  readonly #used = new Map<string, number>();
  /** The last retirement of network keys by an operator, with the generation that it left. */
  #retirement = { index: 0, generation: 0 };
  #reportedIndex = 0;
  #ringIndex = 0;

  constructor(keys: Pick<WorldKeys, 'onDisk' | 'hasChanged'>) {
    this.#keys = keys;
  }

  reported(node: NodeId, report: Report): void {
    const { index, kind, details } = report;
    if (index > 0 && index <= this.#reportedIndex) return;
    if (this.#keys.hasChanged && JSON.stringify(report).match(networkKeyPattern) !== null)
      throw new Violation(this.name, `${node} shows a network key in the event ${kind}`);
    if (index === 0) return;
    this.#reportedIndex = index;
    const about = String(details.node);
    if (kind === 'memberJoined' && !this.#members.has(about)) this.#members.set(about, index);
    if (kind === 'membersForgotten') for (const gone of details.nodes as NodeId[]) this.#members.delete(gone);
    if (kind === 'memberRemoved') this.#removals.set(about, index);
    if (kind === 'keyRotated' && details.key === 'network') this.#generations.set(Number(details.generation), index);
    // An operator's retirement and the automatic one have the same event kind and details.
    if (kind === 'keysRetired' && report.text.endsWith('no node connects with them'))
      this.#retirement = { index, generation: Number(details.generation) };
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message' || !this.#keys.hasChanged) return;
    const { type, body } = event.message;
    const parts = type === 'appendRequest' ? body.entries : type === 'snapshotChunk' ? [body] : [];
    for (const key of parts.flatMap(({ data }) => text.decode(data).match(networkKeyPattern) ?? [])) {
      this.#received.set(node, (this.#received.get(node) ?? new Set()).add(key));
      this.#checkSecret(node, key);
    }
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'keepKeys') return;
    const { ring } = effect;
    const retired = ring.network.find(({ generation }) => generation < this.#retirement.generation);
    if (retired !== undefined && ring.index >= this.#retirement.index)
      throw new Violation(this.name, `${node} keeps the retired generation ${retired.generation} at ${ring.index}`);
    if (ring.index <= this.#ringIndex) return;
    this.#ringIndex = ring.index;
    for (const { key, generation } of ring.network) {
      this.#used.set(key, this.#generations.get(generation) ?? 0);
      for (const removed of this.#removals.keys()) this.#checkSecret(removed, key);
    }
    for (const [member, since] of this.#members)
      if (since <= ring.index && !this.#removals.has(member)) this.#checkAccess(member, ring);
  }

  #checkSecret(node: NodeId, key: string): void {
    const [removed, used] = [this.#removals.get(node), this.#used.get(key)];
    if (removed !== undefined && used !== undefined && used > removed && this.#received.get(node)?.has(key))
      throw new Violation(this.name, `${node} was removed at ${removed} and has received the network key of ${used}`);
  }

  #checkAccess(member: NodeId, newest: KeyRing): void {
    const { network } = this.#keys.onDisk(member);
    if (newestOf(network) < this.#retirement.generation) return;
    if (network.some(({ key }) => mayConnect(newest, key, member))) return;
    const generations = network.map(({ generation }) => generation).join(', ');
    throw new Violation(this.name, `${member} has the generations ${generations} and is locked out at ${newest.index}`);
  }

  finish(): void {
    const lastKey = Math.max(0, ...this.#generations.values());
    for (const [node, index] of this.#removals)
      if (index > lastKey) throw new Violation(this.name, `${node} was removed and still has the network key`);
  }
}
