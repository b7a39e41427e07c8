import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { type KeyRing, type NodeKeys, newestOf, removedInRingMax } from '../../kernel/model/keys.ts';
import type { Kernel } from '../../kernel/module.ts';
import { isKeyHolder } from '../../kernel/state/member-apply.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { hasUnusedKeys, keyHolders, lackingNetworkKey } from './keys.ts';

const contentOf = (ring: KeyRing): string => JSON.stringify({ ...ring, index: 0 });

/**
 * Has the host persist the keys of the log, and confirms them to the leader. On the leader, it also replaces the
 * network key and records the confirmations.
 *
 * libp2p takes one pre-shared key, yet the key has to change while members are away. So keys have generations, and an
 * older one retires when all members have confirmed a newer one. Until then only a member that has not confirmed the
 * newest key may use an older one. After a removal, the new key is proposed only when Raft's configuration no longer
 * has the removed node, so no later leader sends it there.
 */
export class KeyRotation {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #keys: NodeKeys;
  /** Whether the members, the keys or the leader may have changed since the last `reconcile`. */
  #isDirty = true;
  #confirmedMs = Number.NEGATIVE_INFINITY;
  /** On the leader: the revisions that nodes have confirmed and the log does not have yet. */
  readonly #confirmations = new Map<NodeId, number>();

  constructor({ context, log, keys }: Kernel<unknown>) {
    this.#context = context;
    this.#log = log;
    this.#keys = keys;
  }

  touch(): void {
    this.#isDirty = true;
  }

  /** Call this when all committed entries are applied. */
  reconcile(): void {
    const { keys } = this.#log.state;
    if (keys.due !== undefined) this.#replaceNetworkKey(keys.due.index);
    if (keys.revision === 0) return;
    this.#confirm();
    if (this.#isDirty) this.#updateRing();
    if (this.#isDirty || this.#confirmations.size > 0) this.#recordConfirmations();
    this.#isDirty = false;
  }

  #updateRing(): void {
    const { state } = this.#log;
    const { out } = this.#context;
    if (!this.#isNewerThanRing()) return;
    const { held: _, due: __, ...keys } = state.keys;
    const { origin, network } = keys.network.length > 0 ? keys : this.#keys.ring;
    const behind = lackingNetworkKey(state);
    const removed = [...state.admissions.removals.keys()].slice(-removedInRingMax);
    const ring: KeyRing = { ...keys, origin, network, cluster: out.cluster, index: state.index, behind, removed };
    if (contentOf(ring) === contentOf(this.#keys.ring)) return;
    this.#keys.ring = ring;
    out.push({ type: 'keepKeys', ring, members: [...keyHolders(state), ...removed] });
  }

  /** A node that reads the log from its beginning passes keys that were retired long ago. */
  #isNewerThanRing(): boolean {
    const { state } = this.#log;
    const { self, start, out } = this.#context;
    const { cluster, index, network } = this.#keys.ring;
    // After a recovery, the log may be shorter than the one that the ring comes from.
    if (cluster !== '' && cluster !== out.cluster) return state.sessionOf(self, start) !== undefined;
    const hasOlderKey = state.keys.network.length > 0 && newestOf(state.keys.network) < newestOf(network);
    return !hasOlderKey && state.index >= index && (cluster !== '' || isKeyHolder(state, self));
  }

  onDurable(ring: KeyRing): void {
    this.#keys.durable = ring;
    this.#confirmedMs = Number.NEGATIVE_INFINITY;
  }

  /** Tells the leader which revision is on this node's disk, until the log says so. */
  #confirm(): void {
    const { self, nowMs, settings, out } = this.#context;
    const { state, leader } = this.#log;
    const { revision, cluster } = this.#keys.durable;
    if (leader === '' || cluster !== out.cluster || revision <= (state.keys.held[self] ?? 0)) return;
    if (nowMs - this.#confirmedMs < settings.retryIntervalMs) return;
    this.#confirmedMs = nowMs;
    if (leader === self) this.onHeld(self, { revision });
    else out.sendUrgent(leader, { type: 'keysHeld', body: { revision } });
  }

  onHeld(from: NodeId, { revision }: MessageOf<'keysHeld'>): void {
    const { state } = this.#log;
    if (isKeyHolder(state, from) && revision === state.keys.revision) this.#confirmations.set(from, revision);
  }

  /** One command at a time, with all confirmations that arrived meanwhile. */
  #recordConfirmations(): void {
    const log = this.#log;
    if (log.isReady() && log.isProposed('keys', 'confirm')) return;
    const { revision, held } = log.state.keys;
    const fresh = [...this.#confirmations].filter(
      ([node, confirmed]) => confirmed === revision && held[node] !== revision,
    );
    this.#confirmations.clear();
    // The last member that needed an older key may be gone instead.
    if (!log.isReady() || (fresh.length === 0 && !hasUnusedKeys(log.state))) return;
    const nodes = fresh.map(([node]) => node);
    log.proposeOnce('keys', 'confirm', { kind: 'keysConfirm', revision, nodes }, () => this.touch());
  }

  #replaceNetworkKey(due: number): void {
    const log = this.#log;
    if (!log.isReady() || log.isProposed('keys', 'replace')) return;
    // Every node that gets the key then has a configuration without the removed nodes, whichever of them leads next.
    const { voters, learners } = log.raft.configuration();
    if ([...voters, ...learners].some((node) => log.state.admissions.removals.has(node))) return;
    const { origin, network } = this.#keys.ring;
    const own = network.at(-1);
    const first = own && log.state.keys.network.length === 0 && { origin, key: { ...own, revision: 0 } };
    const keys = { ...(own && { key: this.#keys.newKey() }), ...(first && { first }) };
    log.proposeOnce('keys', 'replace', { kind: 'networkKeyReplace', due, ...keys });
  }
}
