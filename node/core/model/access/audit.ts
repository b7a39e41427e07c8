import type { Requester } from '../../../kernel/model/requester.ts';

export const auditLimits = {
  /** Number of entries that the trail keeps of each kind of change. */
  entriesOfKindMax: 500,
  textLengthMax: 300,
  pageMax: 1_000,
} as const;

/** A change as the audit trail describes it. `kind` is the code of its event, if it has one. */
export interface Change {
  kind: string;
  text: string;
  /** Names a change that may be reported to the log more than once. */
  key?: string | undefined;
}

export interface AuditEntry extends Change {
  /** Log index of the change, and the leader's wall clock, ms since 1970. */
  index: number;
  atMs: number;
  /** Undefined when a node asked by itself, or a node of an older version passed the request on or decided it. */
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
  /** Changes up to this log index may be missing; 0 when this node has seen all. */
  gapThrough: number;
}
