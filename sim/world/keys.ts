import type { EffectOf, Report } from '../../node/kernel/interface/effect.ts';
import {
  type KeyRing,
  type KeysInit,
  mayConnect,
  newestOf,
  type Proofs,
  ringOfFile,
  withKeyFile,
} from '../../node/kernel/model/keys.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Network } from '../engine/network.ts';
import type { Timeline } from '../engine/timeline.ts';

/** Time until an operator gives new key files to a stranger that is refused, ms. */
const exportAfterMs = 1_000;

/** Network keys of the world are texts that a checker can find in messages. */
export const networkKeyPattern = /network-key-\d+;/g;
const networkKey = (number: number): string => `network-key-${number};`;

/** The public half of a signing key, in the form of a real one. */
export const signingKey = (number: number): string => `MCowBQYDK2VwAyEA${String(number).padStart(42, 'A')}A=`;

interface Machine {
  file: KeyRing;
  /** The ring in its data directory. */
  stored: KeyRing | undefined;
  /** The ring of its process. */
  inUse: KeyRing;
}

/**
 * The keys on the machines of a world, which decide who can connect. A new machine gets the newest key file. So does one
 * that is refused and no member, as its log tells the operator; a member has to get along with what it has, unless
 * the operator has retired its keys.
 */
export class WorldKeys implements Observer {
  readonly outlastsCluster = true;
  readonly #network: Network;
  readonly #timeline: Timeline;
  readonly #proofsOf: (node: NodeId) => Proofs;
  readonly #machines = new Map<NodeId, Machine>();
  /** The key of the last connection between two nodes. */
  readonly #connections = new Map<string, string>();
  readonly #members = new Set<NodeId>();
  /** Machines that get no key files: removed nodes and thieves. */
  readonly #unaided = new Set<NodeId>();
  /** Restarts a member that was given a new key file. Members get none while this is undefined. */
  restartMember: ((node: NodeId) => void) | undefined;
  #newest: KeyRing;
  #made = 0;
  #reportedIndex = 0;

  /** `isKeyless`: the machines have no file with a network key. */
  constructor(network: Network, timeline: Timeline, proofsOf: (node: NodeId) => Proofs, isKeyless = false) {
    this.#proofsOf = proofsOf;
    this.#newest = ringOfFile(isKeyless ? undefined : { origin: 'origin', generation: 1, key: networkKey(0) });
    this.#network = network;
    this.#timeline = timeline;
    network.mayConnect = (from, to) => this.#mayConnect(from, to);
  }

  /** Whether any node has made a network key. */
  get hasChanged(): boolean {
    return this.#made > 0;
  }

  #exported(): KeyRing {
    const { origin, network } = this.#newest;
    const newest = network.at(-1);
    return ringOfFile(newest && { origin, generation: newest.generation, key: newest.key });
  }

  #machine(node: NodeId): Machine {
    let machine = this.#machines.get(node);
    if (machine === undefined) {
      const file = this.#exported();
      this.#machines.set(node, (machine = { file, stored: undefined, inUse: file }));
    }
    return machine;
  }

  /** The ring with which a machine would start now. */
  onDisk(node: NodeId): KeyRing {
    const { stored, file } = this.#machine(node);
    return withKeyFile(stored, file);
  }

  /** Gives a new identity the keys of another machine. `isThief`: no operator helps it. */
  inherit(heir: NodeId, from: NodeId, isThief = false): void {
    this.#machines.set(heir, { ...this.#machine(from) });
    if (isThief) this.#unaided.add(heir);
  }

  start(node: NodeId): KeysInit {
    const ring = this.onDisk(node);
    this.#machine(node).inUse = ring;
    return { ring, fileKeys: [signingKey(0)], newKey: () => networkKey(++this.#made), proofs: this.#proofsOf(node) };
  }

  use(node: NodeId, { ring, members }: EffectOf<'keepKeys'>): void {
    this.#machine(node).inUse = ring;
    if (ring.index > this.#newest.index) this.#newest = ring;
    for (const peer of this.#machines.keys()) {
      const isOutdated = this.#connections.get(pairOf(node, peer)) !== ring.network.at(-1)?.key;
      if (isOutdated && !members.includes(peer) && this.#network.isConnected(node, peer))
        this.#network.hangUp(node, peer);
    }
  }

  store(node: NodeId, ring: KeyRing): void {
    this.#machine(node).stored = ring;
  }

  #mayConnect(from: NodeId, to: NodeId): boolean {
    const [dialler, listener] = [this.#machine(from).inUse, this.#machine(to).inUse];
    if (dialler.network.length === 0 && listener.network.length === 0) return true;
    const known = [...listener.network.map(({ key }) => key), ...listener.former];
    const { key = '' } = dialler.network.findLast((own) => known.includes(own.key)) ?? {};
    if (mayConnect(dialler, key, to) && mayConnect(listener, key, from)) {
      this.#connections.set(pairOf(from, to), key);
      return true;
    }
    this.#timeline.after(exportAfterMs, () => this.#export(from));
    return false;
  }

  #export(node: NodeId): void {
    if (this.#unaided.has(node)) return;
    const [machine, file] = [this.#machine(node), this.#exported()];
    if (!this.#members.has(node)) {
      machine.file = file;
      machine.inUse = withKeyFile(machine.inUse, file);
    } else if (this.restartMember !== undefined && newestOf(machine.inUse.network) < newestOf(file.network)) {
      machine.file = file;
      this.restartMember(node);
    }
  }

  reported(_node: NodeId, { index, kind, details }: Report): void {
    if (index <= this.#reportedIndex) return;
    this.#reportedIndex = index;
    if (kind === 'memberJoined') this.#members.add(String(details.node));
    if (kind === 'memberRemoved') this.#unaided.add(String(details.node));
    if (kind !== 'membersForgotten') return;
    for (const node of details.nodes as NodeId[]) {
      this.#members.delete(node);
      this.#unaided.delete(node);
    }
  }
}

const pairOf = (one: NodeId, other: NodeId): string => (one < other ? `${one} ${other}` : `${other} ${one}`);
