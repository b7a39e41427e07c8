import type { Raft } from '../../../consensus/raft.ts';
import type { LogCounts } from '../interface/counts.ts';
import { Histogram } from '../interface/histogram.ts';
import type { CommandOf } from '../state/command.ts';
import type { NodeId } from '../wire/message.ts';

/** Counts and measures what happens in the log, for metrics. No decision depends on it. */
export class LogCounter {
  readonly #commitTimes = new Histogram();
  readonly #moves = { planned: 0, unplanned: 0 };
  #termChanges = 0;

  /** `ms`: time since this node proposed the command. */
  onCommitted(ms: number): void {
    this.#commitTimes.observe(ms);
  }

  onTermChanged(): void {
    this.#termChanges += 1;
  }

  /** `from`: the agent's host before the command; undefined when the agent had none. */
  onPlaced({ host, migration }: CommandOf<'agentPlace'>, from: NodeId | undefined): void {
    if (from !== undefined && from !== host) this.#moves[migration === undefined ? 'unplanned' : 'planned'] += 1;
  }

  counts(raft: Raft): LogCounts {
    return {
      entries: raft.lastIndex - raft.base.index,
      bytes: raft.logBytes,
      snapshotBytes: raft.snapshotBytes,
      termChanges: this.#termChanges,
      commitTimes: this.#commitTimes.value(),
      moves: { ...this.#moves },
    };
  }
}
