import type { Effect, Report } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import { type KeyRing, mayConnect, newestOf } from '../../../../node/kernel/model/keys.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { networkKeyPattern, type WorldKeys } from '../../../world/keys.ts';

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
