import {
  type AuditedChange,
  decodeRequester,
  type Requester,
  type RequesterLine,
} from '../../kernel/model/requester.ts';
import type { Slice } from '../../kernel/registry.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';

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
  /** More entries match: the value of `before` for the next page. */
  next?: number | undefined;
  /** Changes up to this log index may be missing; 0 if the trail is complete. */
  gapThrough: number;
}

/** `requester` is empty if it is unknown. */
type Row = readonly [index: number, atMs: number, text: string, requester: RequesterLine, key?: string];

interface StoredTrail {
  kinds: [kind: string, rows: Row[]][];
  gapThrough: number;
}

/**
 * The changes that users asked for, with their requesters. Each kind of change has a limit of its own, so that frequent
 * changes never evict rare ones.
 *
 * Refused requests are not recorded, so a caller without rights cannot fill the trail. No decision reads the trail.
 */
export class AuditTrail implements Slice {
  #kinds = new Map<string, Row[]>();
  #gapThrough = 0;

  add({ index, atMs, kind, text, key, requester = '' }: AuditedChange, entriesOfKindMax: number): void {
    const rows = this.#kinds.getOrInsertComputed(kind, () => []);
    const short = text.length > auditTextLengthMax ? `${text.slice(0, auditTextLengthMax - 1)}…` : text;
    rows.push(key === undefined ? [index, atMs, short, requester] : [index, atMs, short, requester, key]);
    if (rows.length > entriesOfKindMax) rows.shift();
  }

  has(kind: string, key: string): boolean {
    return this.#kinds.get(kind)?.some((row) => row[4] === key) ?? false;
  }

  /** The changes without their keys, grouped by kind, and oldest first within each. */
  *changes(): Generator<AuditedChange & { requester: RequesterLine }> {
    for (const [kind, rows] of this.#kinds)
      for (const [index, atMs, text, requester] of rows) yield { index, atMs, kind, text, requester };
  }

  page(filter: AuditFilter, limit: number): AuditPage {
    const found = [...this.changes()]
      .map(({ requester, ...change }) => ({ ...change, requester: requester ? decodeRequester(requester) : undefined }))
      .filter((entry) => matches(entry, filter))
      .sort((a, b) => b.index - a.index);
    const entries = found.slice(0, limit);
    return { entries, next: found.length > limit ? entries.at(-1)?.index : undefined, gapThrough: this.#gapThrough };
  }

  encode(): StoredTrail {
    return { kinds: [...this.#kinds], gapThrough: this.#gapThrough };
  }

  load(stored?: StoredTrail): void {
    this.#kinds = new Map(stored?.kinds);
    this.#gapThrough = stored?.gapThrough ?? 0;
  }
}

/** For other features. Unlike `state.of(observability)`, this brings no schemas into their bundles. */
export const trailOf = ({ slices }: ClusterState): AuditTrail => slices['observability'] as AuditTrail;

function matches({ index, atMs, kind, text, requester }: AuditEntry, filter: AuditFilter): boolean {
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
