import {
  type AuditedChange,
  decodeRequester,
  type Requester,
  type RequesterLine,
} from '../../kernel/model/requester.ts';
import type { Slice } from '../../kernel/registry.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { textHash } from '../../lib/text.ts';

export const auditTextLengthMax = 300;

export interface AuditEntry extends Omit<AuditedChange, 'requester' | 'key'> {
  /** Undefined if a node asked by itself, or the log entry names no requester. */
  requester?: Requester | undefined;
}

/** Selects entries of the audit trail. All conditions must hold. */
export interface AuditFilter {
  /** Name or id of a token. */
  token?: string | undefined;
  address?: string | undefined;
  requestId?: string | undefined;
  kind?: string | undefined;
  /** A part of the text, such as the name of an agent. */
  text?: string | undefined;
  sinceMs?: number | undefined;
  /** Only entries below this log index. */
  before?: number | undefined;
}

export interface AuditPage {
  /** Newest first. */
  entries: AuditEntry[];
  /** More entries may match: the value of `before` for the next page. */
  next?: number | undefined;
}

/** A page of the entries that are in the replicated state. */
export interface RecentPage extends AuditPage {
  /** Changes up to this log index may be missing; 0 if the trail is complete. */
  gapThrough: number;
  /** The archive has no entry above this log index that the state lacks; 0 without an archive. */
  archivedThrough: number;
}

/** `requester` is empty if it is unknown. */
export type StoredChange = readonly [index: number, atMs: number, kind: string, text: string, requester: RequesterLine];

/** Names a change. An index alone does not: a restore brings changes of another log. */
export type ChangeId = readonly [index: number, hash: number];

const hashOf = (atMs: number, kind: string, text: string): number => textHash(`${atMs} ${kind} ${text}`);
export const idOf = ([index, atMs, kind, text]: StoredChange): ChangeId => [index, hashOf(atMs, kind, text)];

export function entryOf([index, atMs, kind, text, requester]: StoredChange): AuditEntry {
  return { index, atMs, kind, text, requester: requester ? decodeRequester(requester) : undefined };
}

export interface StoredTrail {
  changes: StoredChange[];
  keys: [kind: string, keys: string[]][];
  gapThrough: number;
  archivedThrough: number;
}

/** A change with a key is repeated within moments, if at all. Stored logs replay by this number. */
const keysOfKindMax = 500;

/**
 * The latest changes that users asked for, with their requesters. A change leaves only when the archive has it.
 *
 * Refused requests are not recorded, so a caller without rights cannot fill the trail. No decision reads the changes.
 */
export class AuditTrail implements Slice {
  /** In the order in which they were added. */
  #changes: StoredChange[] = [];
  #keys = new Map<string, string[]>();
  #gapThrough = 0;
  #archivedThrough = 0;

  get size(): number {
    return this.#changes.length;
  }

  add({ index, atMs, kind, text, key, requester = '' }: AuditedChange): void {
    const short = text.length > auditTextLengthMax ? `${text.slice(0, auditTextLengthMax - 1)}…` : text;
    this.#changes.push([index, atMs, kind, short, requester]);
    if (key === undefined) return;
    const keys = this.#keys.getOrInsertComputed(kind, () => []);
    if (keys.push(key) > keysOfKindMax) keys.shift();
  }

  has(kind: string, key: string): boolean {
    return this.#keys.get(kind)?.includes(key) ?? false;
  }

  /** The oldest first. */
  stored(): IteratorObject<StoredChange> {
    return this.#changes.values();
  }

  /** The changes without their keys, the oldest first. */
  changes(): IteratorObject<AuditedChange & { requester: RequesterLine }> {
    return this.stored().map(([index, atMs, kind, text, requester]) => ({ index, atMs, kind, text, requester }));
  }

  remove(isGone: (change: StoredChange) => boolean): void {
    this.#changes = this.#changes.filter((change) => !isGone(change));
  }

  onArchived(ids: readonly ChangeId[]): void {
    const byIndex = Map.groupBy(ids, ([index]) => index);
    this.remove((change) => byIndex.get(change[0])?.some(([, hash]) => hash === idOf(change)[1]) ?? false);
    this.#archivedThrough = Math.max(this.#archivedThrough, ...byIndex.keys());
  }

  /** The archive was deleted. */
  onArchiveLost(): void {
    this.#gapThrough = Math.max(this.#gapThrough, this.#archivedThrough);
  }

  page(filter: AuditFilter, limit: number): RecentPage {
    const found = this.#changes.map(entryOf).filter((entry) => matches(entry, filter));
    const page = merged([{ entries: found }], limit);
    return { ...page, gapThrough: this.#gapThrough, archivedThrough: this.#archivedThrough };
  }

  encode(): StoredTrail {
    const keys = [...this.#keys];
    return { changes: this.#changes, keys, gapThrough: this.#gapThrough, archivedThrough: this.#archivedThrough };
  }

  load(stored?: StoredTrail): void {
    this.#changes = stored?.changes ?? [];
    this.#keys = new Map(stored?.keys);
    this.#gapThrough = stored?.gapThrough ?? 0;
    this.#archivedThrough = stored?.archivedThrough ?? 0;
  }
}

/** For other features. Unlike `state.of(observability)`, this brings no schemas into their bundles. */
export const trailOf = ({ slices }: ClusterState): AuditTrail => slices['observability'] as AuditTrail;

/**
 * One page of the pages of several sources. It has an entry once, also while both the state and the archive have it, and
 * ends where the first of the sources has more.
 */
export function merged(pages: readonly AuditPage[], limit: number): AuditPage {
  const end = Math.max(0, ...pages.map(({ next = 0 }) => next));
  const all = pages.flatMap(({ entries }) => entries).filter(({ index }) => index >= end);
  const distinct = new Map(all.map((entry) => [`${entry.index} ${entry.atMs} ${entry.kind} ${entry.text}`, entry]));
  const found = [...distinct.values()].sort((a, b) => b.index - a.index);
  // The next page begins below an index, and after a restore several entries have the same. So this one has all or none of them.
  const lowest = Math.min((found[limit]?.index ?? -1) + 1, found[0]?.index ?? 0);
  const entries = found.filter(({ index }) => index >= lowest);
  return { entries, next: found.length > entries.length ? entries.at(-1)?.index : end || undefined };
}

export function matches({ index, atMs, kind, text, requester }: AuditEntry, filter: AuditFilter): boolean {
  const is = (wanted: string | undefined, ...values: (string | undefined)[]): boolean =>
    wanted === undefined || values.includes(wanted);
  return (
    index < (filter.before ?? Number.POSITIVE_INFINITY) &&
    atMs >= (filter.sinceMs ?? 0) &&
    is(filter.kind, kind) &&
    is(filter.token, requester?.name, requester?.tokenId) &&
    is(filter.address, requester?.address) &&
    is(filter.requestId, requester?.requestId) &&
    text.includes(filter.text ?? '')
  );
}
