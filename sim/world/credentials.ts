import type { Report } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { ProofKind, Proofs } from '../../node/kernel/model/keys.ts';
import type { NodeId, Proof } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Timeline } from '../engine/timeline.ts';
import { signingKey } from './keys.ts';

/** Time until an operator helps a node that the leader denies, ms. */
const helpAfterMs = 1_000;

/** The public halves of the founders' join key, of its successor, and of a key that no cluster has. */
export const joinKeys = { first: signingKey(9_001), second: signingKey(9_002), wrong: signingKey(9_003) };

/** A signature in the world. Only this file makes them, and only with the keys that a machine has. */
const signed = (kind: ProofKind, node: NodeId, signer: string): Proof => ({ signer, signature: `${kind} ${node}` });

/** What a machine can prove. */
export interface Holdings {
  /** The join keys that it was given; it uses the last one. */
  joinKeys: string[];
  /** The first id of its data directory. */
  host: NodeId;
  /** Set for a machine that no operator wants. `replays`: the node whose signatures it has overheard. */
  intruder?: { replays?: NodeId };
}

/**
 * The join keys and host keys on the machines of a world. A new machine gets the newest join key. An operator helps a denied
 * node as its log advises, but an invited host only after a recovery, which may have lost its grant.
 */
export class WorldCredentials implements Observer {
  readonly outlastsCluster = true;
  readonly #timeline: Timeline;
  readonly #machines = new Map<NodeId, Holdings>();
  readonly #removed = new Set<NodeId>();
  readonly #awaitingHelp = new Set<NodeId>();
  #newest: string | undefined;
  #isRecovered = false;

  constructor(timeline: Timeline, isKeyless = false) {
    this.#timeline = timeline;
    this.#newest = isKeyless ? undefined : joinKeys.first;
  }

  get hasJoinKey(): boolean {
    return this.#newest !== undefined;
  }

  of(node: NodeId): Holdings {
    return this.#machines.getOrInsertComputed(node, () => ({
      joinKeys: this.#newest === undefined ? [] : [this.#newest],
      host: node,
    }));
  }

  /** Gives a new identity the data directory of another one, without the store. */
  inherit(heir: NodeId, from: NodeId): void {
    this.#machines.set(heir, structuredClone(this.of(from)));
  }

  proofsOf(node: NodeId): Proofs {
    const own = (): ReturnType<Proofs['own']> => {
      const { joinKeys: keys, host, intruder } = this.of(node);
      const id = intruder?.replays ?? node;
      const key = id === node ? keys.at(-1) : this.#newest;
      return {
        ...(key !== undefined && { joinKey: signed('joinKey', id, key) }),
        ...((host !== node || id !== node) && { host: signed('host', id, this.of(id).host) }),
      };
    };
    return { own, verify: (kind, id, { signer, signature }) => signature === signed(kind, id, signer).signature };
  }

  reported(_node: NodeId, { kind, details }: Report): void {
    if (kind === 'keyRotated' && details.key === 'join') this.#newest = joinKeys.second;
    if (kind === 'memberRemoved') this.#removed.add(String(details.node));
    if (kind === 'clusterRecovered') this.#isRecovered = true;
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message' || event.message.type !== 'joinDenied') return;
    const { node: denied, isTransient } = event.message.body;
    if (denied !== node || isTransient || this.of(node).intruder || this.#awaitingHelp.has(node)) return;
    this.#awaitingHelp.add(node);
    this.#timeline.after(helpAfterMs, () => this.#help(node));
  }

  #help(node: NodeId): void {
    this.#awaitingHelp.delete(node);
    const machine = this.of(node);
    const isOfRemovedHost = this.#removed.values().some((removed) => this.of(removed).host === machine.host);
    // The store is empty as yet, so a new host key is all that an empty data directory changes.
    if (isOfRemovedHost) machine.host = node;
    if (this.#newest === undefined || (machine.joinKeys.length === 0 && !isOfRemovedHost && !this.#isRecovered)) return;
    const mayBeLost = this.#isRecovered && machine.joinKeys.at(-1) === joinKeys.second;
    machine.joinKeys.push(mayBeLost ? joinKeys.first : this.#newest);
  }
}
