import { entryKinds } from '../consensus/entry.ts';
import { Raft } from '../consensus/raft.ts';
import { sized } from './size.ts';

const warmUpCommands = sized(20_000, 100);
const measuredCommands = sized(100_000, 100);
/** Number of commands that are proposed together, as if by that many concurrent clients. */
const batch = 64;

/** Instances of the Raft module that are connected in memory, with a disk that takes no time. */
class Wired {
  readonly #nodes: Raft[];
  readonly #leader: Raft;
  #nowMs = 0;
  /** Number of commands that the leader has committed. */
  committedCount = 0;

  constructor(count: number) {
    const ids = Array.from({ length: count }, (_, i) => `n${i + 1}`);
    const entries = Raft.bootstrapEntries({ voters: ids, learners: [] });
    const hardState = { term: 1, vote: '' };
    this.#nodes = ids.map((id) => new Raft({ id, hardState, entries: [...entries], random: Math.random, nowMs: 0 }));
    this.#leader = this.#nodes[0] as Raft;
    this.#leader.campaign(0);
    this.run();
    if (!this.#leader.readyToLead()) throw new Error('the first of the nodes was not elected');
  }

  propose(data: Uint8Array): void {
    // The virtual clock allows 100,000 commands per second.
    this.#nowMs += 0.01;
    const proposed = this.#leader.propose(data, this.#nowMs);
    if (!proposed.ok) throw new Error(`the leader refused a command: ${proposed.reason}`);
  }

  /** Delivers messages until no node has any output left. */
  run(): void {
    for (let isBusy = true; isBusy;) {
      isBusy = false;
      for (const node of this.#nodes) isBusy = this.#runOne(node) || isBusy;
    }
  }

  #runOne(node: Raft): boolean {
    const { early, persist, late, committed, more } = node.takeOutput();
    if (persist !== undefined) node.durable(persist, this.#nowMs);
    for (const { to, message } of [...early, ...late]) {
      this.#nodes.find(({ id }) => id === to)?.receive(node.id, message, this.#nowMs);
    }
    if (node === this.#leader)
      this.committedCount += committed.filter(({ kind }) => kind === entryKinds.command).length;
    return early.length + late.length + committed.length > 0 || persist !== undefined || more;
  }
}

/**
 * Commands per second that the Raft module alone commits with this number of nodes in one process, without network
 * or disk.
 */
export function raftAlone(nodes: number, commandBytes: number): number {
  const wired = new Wired(nodes);
  const data = new Uint8Array(commandBytes);
  const commit = (commands: number): void => {
    const until = wired.committedCount + commands;
    while (wired.committedCount < until) {
      for (let i = 0; i < batch; i++) wired.propose(data);
      wired.run();
    }
  };
  commit(warmUpCommands);
  const startMs = performance.now();
  commit(measuredCommands);
  return measuredCommands / ((performance.now() - startMs) / 1_000);
}
