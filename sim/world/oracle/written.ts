import { entryKinds } from '../../../consensus/entry.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import type { Report, Write } from '../../../node/kernel/interface/effect.ts';
import { type SnapshotRecord, snapshotRecordIn } from '../../../node/kernel/log/log-records.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { type Command, type CommandOf, decodeCommand } from '../../../node/kernel/state/command.ts';
import { Entry } from '../../../node/kernel/wire/messages.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { type Rows, rowsUnder } from '../../../node/lib/rows/rows.ts';
import { fromBytes, fromJson } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';

/** Prefix of the keys of log entries on a disk. */
export const entryPrefix = keys.entry(0).slice(0, -16);

/** Caches the last value that was read, since several checkers read each write. A value must not change. */
export function rememberingLast<V extends object, T>(read: (value: V) => T): (value: V) => T {
  let last: { value: V; record: T } | undefined;
  return (value) => {
    if (last?.value !== value) last = { value, record: read(value) };
    return last.record;
  };
}

/** Decodes the log entry in a stored value. */
export const entryOf = rememberingLast((value: Uint8Array) => Entry.decode(value));

/** Decodes the term in a stored value of Raft's hard state. */
export const termOf = rememberingLast((value: Uint8Array) => (fromJson(fromBytes(value)) as { term: number }).term);

/** A write to a node's Raft log. `term` is that of the hard state. */
export type LogWrite =
  | { type: 'entry'; index: number; entry: Entry }
  | { type: 'removal'; index: number }
  | { type: 'term'; term: number }
  | { type: 'snapshot'; record: SnapshotRecord };

/** Decodes the writes of a batch that concern the log, in their order: once for all observers. */
export const logWritesIn = rememberingLast((writes: readonly Write[]): readonly LogWrite[] => {
  const found: LogWrite[] = [];
  for (const { key, value } of writes) {
    if (key.startsWith(entryPrefix)) {
      const index = Number(key.slice(entryPrefix.length));
      found.push(value === undefined ? { type: 'removal', index } : { type: 'entry', index, entry: entryOf(value) });
    } else if (value === undefined) continue;
    else if (key === keys.hardState) found.push({ type: 'term', term: termOf(value) });
    else if (key === keys.snapshot) found.push({ type: 'snapshot', record: snapshotRecordIn(value) });
  }
  return found;
});

/** The journal that a restart of the agent would make of its rows. */
export const journalOf = (agent: string, rows: Rows): Journal =>
  new Journal({ agent, type: '', rows: new Overlay(rowsUnder(rows, spaces.own)), nowMs: () => 0 });

/** The commands on any disk that no node has applied yet. They have fields that their reports lack. */
export class LoggedCommands {
  /** By Raft's index and term. */
  readonly #entries = new Map<number, Map<number, Uint8Array>>();
  readonly #raftIndexOf: (index: number) => number;

  /** `raftIndexOf` translates the index that a report names. */
  constructor(raftIndexOf: (index: number) => number) {
    this.#raftIndexOf = raftIndexOf;
  }

  add(writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      if (write.type !== 'entry' || write.entry.kind !== entryKinds.command) continue;
      const { index, term, data } = write.entry;
      this.#entries.set(index, (this.#entries.get(index) ?? new Map()).set(term, data));
    }
  }

  /** The command of a report, if it is of this kind or none is given. Its time tells it from entries of other terms at that index. */
  of<K extends Command['kind']>({ index, atMs }: Report, kind?: K): CommandOf<K> | undefined {
    const commands = [...(this.#entries.get(this.#raftIndexOf(index))?.values() ?? [])].map((bytes) =>
      decodeCommand(bytes, modules),
    );
    return commands.find(
      (command): command is CommandOf<K> => command.kind === (kind ?? command.kind) && command.atMs === atMs,
    );
  }

  /** The commands of a term between two of Raft's indexes, both excluded, in their order and with their indexes. */
  between(after: number, before: number, term: number): [number, Command][] {
    const found: [number, Command][] = [];
    for (const [index, terms] of this.#entries) {
      const data = index > after && index < before ? terms.get(term) : undefined;
      if (data !== undefined) found.push([index, decodeCommand(data, modules)]);
    }
    return found.sort(([a], [b]) => a - b);
  }

  /** Forgets the commands up to that of this report. */
  forgetThrough(report: Report): void {
    const applied = this.#raftIndexOf(report.index);
    for (const index of this.#entries.keys()) if (index <= applied) this.#entries.delete(index);
  }
}

/** The kinds of reports that change whether a member can take agents. */
export const memberChanges: ReadonlySet<string> = new Set([
  'memberJoined',
  'memberDead',
  'memberLeft',
  'memberRemoved',
  'drainBegun',
  'drainUndone',
]);

/** The agents that the entry of a report deletes, or replaces by restored ones. */
export function deletedBy({ kind, details }: Report): string[] {
  const { agent, replaced = [] } = details as { agent: string; replaced?: string[] };
  return kind === 'agentDeleted' ? [agent] : kind === 'agentsRestoring' ? replaced : [];
}
