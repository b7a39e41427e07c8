import type { DiskMark } from '../interface/codec.ts';
import type { Context } from '../interface/context.ts';
import type { Member } from '../state/cluster-state.ts';
import type { Contact, MessageOf, NodeId } from '../wire/message.ts';
import type { KnownDisk } from '../wire/messages.ts';
import type { Peers } from './peers.ts';

/**
 * Answers of the earlier process before the later one is told to exit. A single answer may have been on its way
 * already.
 */
const answersMin = 2;
/** An earlier process that is silent for this long has ended, and only its connection is not closed yet, ms. */
const silentMsMax = 3_000;

interface Rival {
  /**
   * The last batch that the later process found on its disk. It tells its messages from those of the earlier process.
   */
  found: number;
  sinceMs: number;
  answers: number;
}

/**
 * Handles two processes with the identity of one node: the earlier one runs, and the later one was started on a copy of
 * its data directory. The earlier one goes on. Until it is clear that there are two, messages of the later one are
 * ignored.
 *
 * If the earlier one was out of reach for so long that the cluster admitted the later one, that one goes on: others may
 * rely on what it has promised since. The earlier one is told to exit as soon as it is heard again.
 */
export class Rivals {
  readonly #context: Context;
  readonly #peers: Peers;
  /** At most one entry for each connected node. */
  readonly #rivals = new Map<NodeId, Rival>();
  /** The nodes among them whose earlier process is asked again at the next tick. */
  readonly #toAsk = new Set<NodeId>();

  constructor(context: Context, peers: Peers) {
    this.#context = context;
    this.#peers = peers;
  }

  /** Whether a message of a node comes from the later one of its processes. */
  isOf(node: NodeId, { found }: DiskMark): boolean {
    return this.#rivals.get(node)?.found === found;
  }

  /** Records that the earlier process sent a `hello` again. */
  answered(node: NodeId): void {
    const rival = this.#rivals.get(node);
    if (rival !== undefined) rival.answers += 1;
  }

  /**
   * Handles the `hello` of a new start of a node when another start, `known`, had sent one before. Returns false for an
   * ordinary restart: the connection of the earlier start has closed, or nothing answers there.
   */
  isRival(node: NodeId, { found }: DiskMark, known: KnownDisk): boolean {
    const { nowMs } = this.#context;
    const before = this.#rivals.get(node);
    const rival = before?.found === found ? before : { found, sinceMs: nowMs, answers: 0 };
    const isSilent = rival.answers === 0 && nowMs - rival.sinceMs >= silentMsMax;
    if (this.#peers.peer(node) === undefined || isSilent) {
      this.#rivals.delete(node);
      this.#toAsk.delete(node);
      return false;
    }
    this.#rivals.set(node, rival);
    if (rival.answers >= answersMin) this.turnAway(node, known, true);
    // Asks the earlier process, over the connection in use. The later one repeats its `hello` meanwhile.
    else if (rival !== before) this.#peers.introduce(node, true);
    else this.#toAsk.add(node);
    return true;
  }

  /**
   * Repeats the questions to earlier processes. If the transport has moved to the connection of the later process, that
   * one answers each question, which leads to the next. The exchange must go on, since only a `hello` gets the later
   * process accepted, but not at the speed of the network.
   */
  tick(): void {
    for (const node of this.#toAsk) if (this.#peers.isConnected(node)) this.#peers.introduce(node, true);
    this.#toAsk.clear();
  }

  /** Tells all further processes of a node what is known of its disk, and where the earlier process runs. */
  turnAway(node: NodeId, known: KnownDisk, knownRuns: boolean): void {
    const { out } = this.#context;
    const running = this.#peers.peer(node);
    const contacts = running === undefined ? [] : [{ node, addresses: running.profile.addresses, boot: running.boot }];
    out.push({
      type: 'sendBeside',
      to: node,
      message: this.#helloWith(known, knownRuns, contacts),
      cluster: out.cluster,
    });
  }

  /**
   * Tells the earlier process of a node that a later start is the member now. The message goes out on all connections,
   * as this node may be connected to either process.
   */
  sendReplaced({ node, boot, start, profile }: Member, { found, batch }: KnownDisk): void {
    const { out } = this.#context;
    const message = this.#helloWith({ start, found, batch }, true, [{ node, addresses: profile.addresses, boot }]);
    out.send(node, message);
    out.push({ type: 'sendBeside', to: node, message, cluster: out.cluster });
  }

  #helloWith(knownDisk: KnownDisk, knownRuns: boolean, known: Contact[]): { type: 'hello'; body: MessageOf<'hello'> } {
    const { boot, profile } = this.#context;
    return { type: 'hello', body: { boot, profile, known, wants: false, incarnation: 0, knownDisk, knownRuns } };
  }
}

const contactIn = (self: NodeId, hello: MessageOf<'hello'>): Contact | undefined =>
  hello.known.find(({ node }) => node === self);

const addressesIn = (self: NodeId, hello: MessageOf<'hello'>): string | undefined =>
  contactIn(self, hello)?.addresses.join(', ');

/** Whether a later start of this node is the member now, as another node says. */
export const isReplaced = ({ self, boot }: Context, hello: MessageOf<'hello'>): boolean =>
  hello.knownRuns === true && (contactIn(self, hello)?.boot ?? 0) > boot;

/** Explains to people why a process exits that was out of reach while a later one took its place. */
export function whyReplaced({ self, profile }: Context, hello: MessageOf<'hello'>): string {
  return (
    `${profile.name} was started again, at ${addressesIn(self, hello)}, while this process, at ${profile.addresses.join(', ')}, ` +
    `was paused or disconnected, as ${hello.profile?.name ?? 'another node'} sees. The later process continues and this one ends, ` +
    'since its data directory lacks what the later one has written. Start another node with an empty data directory'
  );
}

/** A sentence for people about the other addresses from which this node is connected; empty when there are none. */
export function whereElse({ self, profile }: Context, hello: MessageOf<'hello'>): string {
  const running = addressesIn(self, hello);
  if (running === undefined) return '';
  return `. ${profile.name} is still connected from ${running}; this process is at ${profile.addresses.join(', ')}`;
}

/** Explains to people why a process on a copy of a running node's data directory exits. */
export function whyRival({ self, profile }: Context, hello: MessageOf<'hello'>): string {
  const running = addressesIn(self, hello) ?? 'another address';
  return (
    `${profile.name} runs already at ${running}, as ${hello.profile?.name ?? 'another node'} sees. This process, at ` +
    `${profile.addresses.join(', ')}, runs on a copy of its data directory and ends; the other one continues. Start another ` +
    'node with an empty data directory'
  );
}
