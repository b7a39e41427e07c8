import type { OperationOf, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { encodeRequester, withRetryId } from '../../../node/kernel/model/requester.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { type Demand, demandOf, type Majority } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';

export interface RegisterSettings {
  /** Longest time between two requests, ms. */
  everyMsMax: number;
  /** Whether a client also writes at each new leader, and then reads at the other nodes. */
  followsElections?: boolean;
  /** Whether clients also read with the weaker consistencies, which may name an old version but never a wrong value. */
  readsWeakly?: boolean;
  /** Whether a client sends each write again through another node, as if the first answer were lost. */
  retries?: boolean;
}

export const drawRegister = (random: Random): RegisterSettings | undefined =>
  random.chance(0.3)
    ? {
        everyMsMax: random.pick([150, 600]),
        followsElections: random.fork('elections').chance(0.8),
        readsWeakly: random.fork('weak reads').chance(0.5),
        retries: random.fork('retries').chance(0.5),
      }
    : undefined;

interface Write {
  ifIndex: number;
  /** What the first answer about the write said; undefined until then. */
  outcome?: string;
}

const name = 'anytime-register';
const key = 'register';
const retryAfterMsMax = 3_000;
const client = encodeRequester({ name: key, tokenId: '', address: '', node: '', requestId: '' });

/**
 * Clients that read one key linearizably and change it by compare-and-set, through any node and without waiting for
 * each other. Every answer names the log index of a version, so the order of the versions needs no search.
 *
 * Checks `anytime-register`: a linearizable read of a key returns no version older than one that was seen, also at a
 * deposed leader right after its successor's first write; one compare-and-set replaces each version, and it has one
 * outcome.
 */
export class Register implements Participant {
  readonly #world: World;
  readonly #random: Random;
  readonly #settings: RegisterSettings;
  /** All writes, by their values. */
  readonly #writes = new Map<string, Write>();
  /** The value that replaced each version. */
  readonly #successors = new Map<number, string>();
  /** The newest version that any answer has named; 0: the key does not exist. */
  #newest = 0;

  constructor(world: World, settings: RegisterSettings) {
    this.#world = world;
    this.#random = world.random.fork('register');
    this.#settings = settings;
  }

  begin(untilMs: number): void {
    if (this.#settings.followsElections) this.#followElections(untilMs);
    this.#next(untilMs);
  }

  /** Each node must answer a linearizable read, which takes another way than a command. */
  demands({ nodes }: Majority): Demand[] {
    return nodes.map((node) => demandOf(`${node} reads the register`, (done) => this.#read(node, done)));
  }

  /**
   * A deposed leader believes for less than an election timeout that it still leads. Requests at random times rarely
   * fit a write at its successor and a read at the deposed leader into that time.
   */
  #followElections(untilMs: number): void {
    const world = this.#world;
    let lastTerm = 0;
    world.watch({
      reported: (node, { kind, details: { leader, term } }) => {
        if (kind !== 'leaderElected' || leader !== node || Number(term) <= lastTerm || world.nowMs >= untilMs) return;
        lastTerm = Number(term);
        const readAtOthers = (): void => {
          for (const other of world.nodes) if (other !== node && world.nowMs < untilMs) this.#read(other);
        };
        world.timeline.after(0, () => this.#write(node, readAtOthers));
      },
    });
  }

  /** Sends requests until `untilMs`, also to paused nodes: a deposed leader handles them when it resumes. */
  #next(untilMs: number): void {
    const world = this.#world;
    if (world.nowMs >= untilMs) return;
    const node = this.#random.pick(world.nodes);
    if (this.#random.chance(0.5)) this.#read(node);
    else this.#write(node);
    if (this.#settings.readsWeakly) this.#readWeakly(this.#random.pick(world.nodes));
    world.timeline.after(this.#random.between(0, this.#settings.everyMsMax), () => this.#next(untilMs));
  }

  #read(node: NodeId, done?: (isRead: boolean) => void): void {
    const versionIn = (outcome: Outcome): number | undefined => {
      if (!outcome.ok) return outcome.error.code === 'keyUnknown' ? 0 : undefined;
      const { value, index } = outcome.result as Results['kvGet'];
      return this.#tookEffect(fromBytes(value), index);
    };
    this.#ask(node, { type: 'kvGet', key, consistency: 'linearizable' }, versionIn, done);
  }

  /** A weak read shows only committed versions, so no later linearizable read may be older. */
  #readWeakly(node: NodeId): void {
    const consistency = this.#random.pick(['leader', 'stale'] as const);
    this.#world.request(node, { type: 'kvGet', key, consistency }, ({ outcome }) => {
      if (!outcome?.ok) return;
      const { value, index } = outcome.result as Results['kvGet'];
      this.#newest = Math.max(this.#newest, this.#tookEffect(fromBytes(value), index));
    });
  }

  #write(node: NodeId, then?: () => void): void {
    const value = `value-${this.#writes.size + 1}`;
    const ifIndex = this.#newest;
    this.#writes.set(value, { ifIndex });
    this.#attempt(node, value, ifIndex, then);
    if (!this.#settings.retries) return;
    const { timeline, nodes } = this.#world;
    const other = this.#random.pick(nodes);
    timeline.after(this.#random.between(0, retryAfterMsMax), () => this.#attempt(other, value, ifIndex));
  }

  #attempt(node: NodeId, value: string, ifIndex: number, then?: () => void): void {
    const versionIn = (outcome: Outcome): number | undefined => {
      if (then !== undefined) this.#world.timeline.after(0, then);
      if (outcome.ok) return this.#tookEffect(value, (outcome.result as Results['kvPut']).index);
      if (outcome.error.code !== 'keyChanged') return undefined;
      this.#ended(value, 'refused');
      const index = Number(outcome.error.details['index']);
      if (index === ifIndex) throw new Violation(name, `${node} refused ${value}, though the key had version ${index}`);
      return index;
    };
    this.#ask(node, { type: 'kvPut', key, value: toBytes(value), ifIndex }, versionIn);
  }

  /** `versionIn`: the version that an answer names, if any. */
  #ask(
    node: NodeId,
    operation: OperationOf<'kvGet' | 'kvPut'>,
    versionIn: (outcome: Outcome) => number | undefined,
    done?: (hasVersion: boolean) => void,
  ) {
    const value = operation.type === 'kvPut' ? fromBytes(operation.value) : undefined;
    const requester = value !== undefined && this.#settings.retries ? withRetryId(client, value) : undefined;
    // A retry gets the answer of the first attempt, which may be as old as the write.
    const known = value === undefined ? this.#newest : (this.#writes.get(value)?.ifIndex ?? 0);
    const onAnswer = ({ outcome }: { outcome: Outcome | undefined }): void => {
      const index = outcome && versionIn(outcome);
      done?.(index !== undefined);
      if (index === undefined) return;
      if (index < known)
        throw new Violation(name, `${node} answers ${operation.type} with version ${index}, after ${known} was seen`);
      this.#newest = Math.max(this.#newest, index);
    };
    this.#world.request(node, operation, onAnswer, undefined, requester);
  }

  #tookEffect(value: string, index: number): number {
    const { ifIndex } = this.#ended(value, `version ${index}`);
    const rival = this.#successors.get(ifIndex) ?? value;
    if (rival !== value) throw new Violation(name, `both ${rival} and ${value} replaced version ${ifIndex}`);
    this.#successors.set(ifIndex, value);
    return index;
  }

  /** A write has one outcome, however often its client or an entry node has repeated it. */
  #ended(value: string, outcome: string): Write {
    const write = this.#writes.get(value);
    if (write === undefined) throw new Violation(name, `no client wrote ${value}`);
    write.outcome ??= outcome;
    if (write.outcome !== outcome) throw new Violation(name, `${value} is both ${write.outcome} and ${outcome}`);
    return write;
  }
}
