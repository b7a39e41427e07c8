import type { Rows } from '../../lib/rows/rows.ts';
import type { Position } from '../wire/message.ts';

/** What the disk says of a table as a whole. */
export interface TableHead {
  /** The step as of which the table has its rows; undefined while it is being copied. */
  position: Position | undefined;
  /** Size on disk, without that of the database's own structures. */
  bytes: number;
}

/** The tables of rows on a node's disk, one for each replica. */
export interface RowTablesReader {
  /**
   * Reading throws `RowsDamaged` where rows are not what was written, are missing, or never were written. The result
   * caches pages, so it may miss the writes that follow this call.
   */
  rows(table: string): Rows;
  /** Undefined if there is no such table, or its head is damaged. */
  head(table: string): TableHead | undefined;
  tables(): string[];
}

/** The tables at one moment. It keeps the database from reusing space, so it has to be closed. */
export interface RowSnapshot extends RowTablesReader {
  close(): void;
}

/**
 * The one way in which the core reads its disk after the start. All reads of one turn see the same state: that after
 * some `writeRows` effect, and after none before the last one that `rowsWritten` has confirmed.
 */
export interface RowStore extends RowTablesReader {
  snapshot(): RowSnapshot;
}

export interface TableWrite {
  table: string;
  /** Undefined drops the table. */
  batches: Uint8Array[] | undefined;
  /** See `TableHead`. */
  position: Position | undefined;
  /** The position that the batches continue. A table that is at another one is damaged, and is left without any. */
  follows?: Position | undefined;
}

export interface TableWritten {
  /** See `TableHead`. */
  bytes: number;
  /** A write fell into a damaged range, which stays damaged, or did not follow the table's position. */
  isDamaged: boolean;
}
