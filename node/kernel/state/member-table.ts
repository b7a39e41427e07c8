import type { Amounts } from '../../../strategies/candidate.ts';
import { ChangeFeed, Changes } from '../../lib/change-feed.ts';
import type { Drain, ExitReason } from '../model/node-status.ts';
import type { NodeId, Profile } from '../wire/message.ts';

export interface Member {
  readonly node: NodeId;
  readonly boot: number;
  /**
   * Identifies the start that `boot` counts: an older copy of the disk, once restored, starts under the same number.
   */
  readonly start: string;
  readonly profile: Profile;
  readonly membership: 'alive' | 'dead' | 'left';
  /** Log index of the last change of `membership` or `boot`. */
  readonly since: number;
  /** The drain that is to remove everything from the node. */
  readonly drain?: Drain | undefined;
  /** The reason that the node's last process gave when it ended; kept until the node is back. */
  readonly exit?: ExitReason | undefined;
}

/**
 * The members of the cluster by id. The table tells its readers what has changed, and keeps what they derive from it, so
 * that no loop has to go through all members while they stay the same.
 */
export class MemberTable extends Map<NodeId, Member> {
  readonly #feed = new ChangeFeed();
  readonly alive = this.derive(() => this.#where(({ membership }) => membership === 'alive'));
  /** The members that died or left. */
  readonly gone = this.derive(() => this.#where(({ membership }) => membership !== 'alive'));
  readonly draining = this.derive(() => this.#where(({ drain }) => drain !== undefined));
  /** The profiles of the living members. */
  readonly profiles = this.derive((): readonly Profile[] => this.alive().map(({ profile }) => profile));
  /** The oldest member for each value of `since`, which names the session of a living one. */
  readonly bySession = this.derive(() => new Map([...this.values()].reverse().map((one) => [String(one.since), one])));

  /** Rises with every change. */
  get version(): number {
    return this.#feed.version;
  }

  override set(node: NodeId, member: Member): this {
    this.#feed.add(node);
    return super.set(node, member);
  }

  override delete(node: NodeId): boolean {
    this.#feed.add(node);
    return super.delete(node);
  }

  override clear(): void {
    this.#feed.addAll();
    super.clear();
  }

  /** Changes a member in place. */
  change(member: Member, changes: Partial<Omit<Member, 'node'>>): void {
    Object.assign(member, changes);
    this.#feed.add(member.node);
  }

  watch(): Changes {
    return new Changes(this.#feed, () => this.keys());
  }

  /** Returns a function that gives the result of `compute`, which runs again only after a member has changed. */
  derive<T>(compute: () => T): () => T {
    let last: { version: number; value: T } | undefined;
    return () => {
      if (last?.version !== this.version) last = { version: this.version, value: compute() };
      return last.value;
    };
  }

  #where(is: (member: Member) => boolean): readonly Member[] {
    return [...this.values()].filter(is);
  }
}

/** What a node offers to agents; the fields are those of `Candidate`. */
interface Offered {
  labels: Readonly<Record<string, string>>;
  taints: readonly string[];
  dedicated: readonly string[];
  capacity: Amounts;
}

const nothing: Offered = { labels: {}, taints: [], dedicated: [], capacity: {} };

/** Cached by profile, which never changes, since every decision needs the offers. */
const read = new WeakMap<Profile, Offered>();

/** Splits `key=value` into a pair; a text without `=` has an empty value. */
export function labelOf(text: string): [string, string] {
  const at = text.indexOf('=');
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

/** What a node offers, and which agents it accepts, as strategies see it. */
export function offerOf(profile: Profile): Offered {
  const { offer } = profile;
  if (offer === undefined) return nothing;
  const known = read.get(profile);
  if (known !== undefined) return known;
  const { labels, taints, dedicated, capacity } = offer;
  const offered = {
    labels: Object.fromEntries(labels.map(labelOf)),
    taints,
    dedicated,
    capacity: Object.fromEntries(capacity.map(({ name, amount }) => [name, amount])),
  };
  read.set(profile, offered);
  return offered;
}
