import {
  hasUnusedKeys,
  isKeyHolder,
  keyHolders,
  lackingNetworkKey,
} from '../../core/state-machine/access/key-apply.ts';
import type { Context } from '../interface/context.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Proofs } from '../model/keys.ts';
import { type KeyRing, newestOf, removedInRingMax, ringOfFile, verifyingKeys } from '../model/keys.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';

/** What the host knows of keys when the node starts. */
export interface KeysInit {
  ring: KeyRing;
  /** The public keys in the node's file. */
  fileKeys: readonly string[];
  /** Makes a network key. The node's own generator is not good enough for secrets. */
  newKey(): string;
  /** Omitted for a node that proves nothing, and accepts no proof. */
  proofs?: Proofs;
}

const withoutKeys: KeysInit = { ring: ringOfFile(), fileKeys: [], newKey: () => '' };

const contentOf = (ring: KeyRing): string => JSON.stringify({ ...ring, index: 0 });

/**
 * Has the host keep the keys of the log, and confirms them to the leader. On the leader, it also replaces the network key
 * and records the confirmations (docs/adr/0057).
 */
export class KeyRotation {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #init: KeysInit;
  /** The ring that the host was given last. */
  #ring: KeyRing;
  /** The ring that is on the host's disk. Every connection complies with it. */
  #kept: KeyRing;
  /** Whether the log was applied further since the last look at it. */
  #isTouched = true;
  #confirmedMs = Number.NEGATIVE_INFINITY;
  /** On the leader: the revisions that nodes have confirmed and the log does not have yet. */
  readonly #confirmations = new Map<NodeId, number>();

  constructor(context: Context, decisions: Decisions, init = withoutKeys) {
    this.#context = context;
    this.#decisions = decisions;
    this.#init = init;
    this.#ring = init.ring;
    this.#kept = init.ring;
  }

  /** The keys that this node uses, which come from its files while the log has none. */
  get inUse(): { ring: KeyRing; verifying: string[] } {
    return { ring: this.#ring, verifying: verifyingKeys(this.#ring, this.#init.fileKeys) };
  }

  /** Call this when the members, the keys or the leader have changed. */
  touch(): void {
    this.#isTouched = true;
  }

  /** Call this when all committed entries are applied. */
  reconcile(): void {
    const { keys } = this.#decisions.state;
    if (keys.due !== undefined) this.#replaceNetworkKey(keys.due.index);
    if (keys.revision === 0) return;
    this.#confirm();
    if (this.#isTouched) this.#passOnRing();
    if (this.#isTouched || this.#confirmations.size > 0) this.#recordConfirmations();
    this.#isTouched = false;
  }

  #passOnRing(): void {
    const { state } = this.#decisions;
    const { out } = this.#context;
    if (!this.#isNewerThanRing()) return;
    const { held: _, due: __, ...keys } = state.keys;
    const { origin, network } = keys.network.length > 0 ? keys : this.#ring;
    const behind = lackingNetworkKey(state);
    const removed = [...state.admissions.removals.keys()].slice(-removedInRingMax);
    const ring: KeyRing = { ...keys, origin, network, cluster: out.cluster, index: state.index, behind, removed };
    if (contentOf(ring) === contentOf(this.#ring)) return;
    this.#ring = ring;
    out.push({ type: 'keepKeys', ring, members: [...keyHolders(state), ...removed] });
  }

  /** A node that reads the log from its beginning passes keys that were retired long ago. */
  #isNewerThanRing(): boolean {
    const { state } = this.#decisions;
    const { self, start, out } = this.#context;
    const { cluster, index, network } = this.#ring;
    // After a recovery, the log may be shorter than the one that the ring comes from.
    if (cluster !== '' && cluster !== out.cluster) return state.sessionOf(self, start) !== undefined;
    const hasOlderKey = state.keys.network.length > 0 && newestOf(state.keys.network) < newestOf(network);
    return !hasOlderKey && state.index >= index && (cluster !== '' || isKeyHolder(state, self));
  }

  onKept(ring: KeyRing): void {
    this.#kept = ring;
    this.#confirmedMs = Number.NEGATIVE_INFINITY;
  }

  /** Tells the leader which revision is on this node's disk, until the log says so. */
  #confirm(): void {
    const { self, nowMs, settings, out } = this.#context;
    const { state, leader } = this.#decisions;
    const { revision, cluster } = this.#kept;
    if (leader === '' || cluster !== out.cluster || revision <= (state.keys.held[self] ?? 0)) return;
    if (nowMs - this.#confirmedMs < settings.retryIntervalMs) return;
    this.#confirmedMs = nowMs;
    if (leader === self) this.onHeld(self, { revision });
    else out.sendUrgent(leader, { type: 'keysHeld', body: { revision } });
  }

  onHeld(from: NodeId, { revision }: MessageOf<'keysHeld'>): void {
    const { state } = this.#decisions;
    if (isKeyHolder(state, from) && revision === state.keys.revision) this.#confirmations.set(from, revision);
  }

  /** One command at a time, with all confirmations that arrived meanwhile. */
  #recordConfirmations(): void {
    const decisions = this.#decisions;
    if (decisions.isReady() && decisions.isProposed('keys', 'confirm')) return;
    const { revision, held } = decisions.state.keys;
    const news = [...this.#confirmations].filter(([node, said]) => said === revision && held[node] !== revision);
    this.#confirmations.clear();
    // The last member that needed an older key may be gone instead.
    if (!decisions.isReady() || (news.length === 0 && !hasUnusedKeys(decisions.state))) return;
    const nodes = news.map(([node]) => node);
    decisions.proposeOnce('keys', 'confirm', { kind: 'keysConfirm', revision, nodes }, () => this.touch());
  }

  #replaceNetworkKey(due: number): void {
    const decisions = this.#decisions;
    if (!decisions.isReady() || decisions.isProposed('keys', 'replace')) return;
    // Every node that gets the key then has a configuration without the removed nodes, whichever of them leads next.
    const { voters, learners } = decisions.raft.configuration();
    if ([...voters, ...learners].some((node) => decisions.state.admissions.removals.has(node))) return;
    const { origin, network } = this.#ring;
    const own = network.at(-1);
    const first = own && decisions.state.keys.network.length === 0 && { origin, key: { ...own, revision: 0 } };
    const keys = { ...(own && { key: this.#init.newKey() }), ...(first && { first }) };
    decisions.proposeOnce('keys', 'replace', { kind: 'networkKeyReplace', due, ...keys });
  }

  /**
   * Adds to a join request which network key the joining node has at least. A node that lags behind still accepts
   * connections with an outdated key, so the leader must not trust a forwarded request without this.
   */
  vouch(from: NodeId, join: MessageOf<'join'>): MessageOf<'join'> {
    const own = newestOf(this.#kept.network);
    const { keyGeneration: said = 0, ...rest } = join;
    if (join.node === from && this.#mayUseOlderKey(from)) return rest;
    const keyGeneration = join.node === from ? own : Math.min(said, own);
    return keyGeneration > 1 ? { ...rest, keyGeneration } : rest;
  }

  /**
   * Whether a peer's connection proves nothing about its keys: a member may open or keep one with an older key until it
   * has confirmed the newest. The leader may have forgotten that member by now, and retired its key.
   */
  #mayUseOlderKey(peer: NodeId): boolean {
    const { state } = this.#decisions;
    const { behind, network } = this.#kept;
    const isUnconfirmed = (state.keys.held[peer] ?? 0) < (network.at(-1)?.revision ?? 0);
    return behind.includes(peer) || (isUnconfirmed && isKeyHolder(state, peer));
  }
}
