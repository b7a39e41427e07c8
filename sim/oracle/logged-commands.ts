import { entryKinds } from '../../consensus/entry.ts';
import type { Report, Write } from '../../node/kernel/interface/effect.ts';
import { type Command, type CommandOf, decodeCommand } from '../../node/kernel/state/command.ts';
import { modules } from '../../node/modules.ts';
import { logWritesIn } from './written.ts';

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
