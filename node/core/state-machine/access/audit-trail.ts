import { decodeRequester, type RequesterLine } from '../../../kernel/model/requester.ts';
import { type AuditEntry, type AuditFilter, type AuditPage, auditLimits } from '../../model/access/audit.ts';

/** `requester` is empty when it is not known. */
type Row = readonly [index: number, atMs: number, text: string, requester: RequesterLine, key?: string];

type Recorded = Omit<AuditEntry, 'requester'> & { requester?: RequesterLine | undefined };

/** The trail as a snapshot has it. */
export interface StoredTrail {
  kinds: [kind: string, rows: Row[]][];
  gapThrough: number;
}

/**
 * The changes that users asked for, with who asked (ADR 58). Each kind of change has a limit of its own, so that frequent
 * changes never displace rare ones.
 */
export class AuditTrail {
  #kinds = new Map<string, Row[]>();
  #gapThrough = 0;

  /** `entriesOfKindMax`: the number of entries of this kind that stay. */
  add({ index, atMs, kind, text, key, requester = '' }: Recorded, entriesOfKindMax: number): void {
    let rows = this.#kinds.get(kind);
    if (rows === undefined) this.#kinds.set(kind, (rows = []));
    const { textLengthMax } = auditLimits;
    const short = text.length > textLengthMax ? `${text.slice(0, textLengthMax - 1)}…` : text;
    rows.push(key === undefined ? [index, atMs, short, requester] : [index, atMs, short, requester, key]);
    if (rows.length > entriesOfKindMax) rows.shift();
  }

  has(kind: string, key: string): boolean {
    return this.#kinds.get(kind)?.some((row) => row[4] === key) ?? false;
  }

  page(filter: AuditFilter, limit: number): AuditPage {
    const found = [...this.#kinds]
      .flatMap(([kind, rows]) => rows.map((row) => entryOf(kind, row)))
      .filter((entry) => matches(entry, filter))
      .sort((a, b) => b.index - a.index);
    const entries = found.slice(0, limit);
    return { entries, next: found.length > limit ? entries.at(-1)?.index : undefined, gapThrough: this.#gapThrough };
  }

  encode(): StoredTrail {
    return { kinds: [...this.#kinds], gapThrough: this.#gapThrough };
  }

  load({ kinds, gapThrough }: StoredTrail): void {
    this.#kinds = new Map(kinds);
    this.#gapThrough = gapThrough;
  }
}

const entryOf = (kind: string, [index, atMs, text, requester]: Row): AuditEntry => ({
  index,
  atMs,
  kind,
  text,
  requester: requester === '' ? undefined : decodeRequester(requester),
});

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
