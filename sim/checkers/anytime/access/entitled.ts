import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Message, MessageType, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { type Holdings, joinKeys } from '../../../world/credentials.ts';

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
