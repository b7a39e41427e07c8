import type { Report } from '../../node/kernel/interface/effect.ts';
import type { ClusterState } from '../../node/kernel/state/cluster-state.ts';

/** What home's log says of a move. */
export interface MoveEvent {
  index: number;
  phase: unknown;
  site: unknown;
  agent: unknown;
  direction: unknown;
  text: string;
}

/** The moves between home and its sites, according to the entries of home's log. */
export class LoggedMoves {
  /** The last event of each move, by its id. */
  readonly #moves = new Map<unknown, MoveEvent>();
  /** The last commit of a move, by its agent. */
  readonly #commits = new Map<unknown, MoveEvent>();

  onEntry({ index, kind, text, details: { move, phase, site, agent, direction } }: Report): void {
    const event = { index, phase, site, agent, direction, text };
    if (phase !== undefined && index > (this.#moves.get(move)?.index ?? 0)) this.#moves.set(move, event);
    if (kind === 'siteMoveCommitted' && index > (this.#commits.get(agent)?.index ?? 0)) this.#commits.set(agent, event);
  }

  /** Notes the open moves of a survivor's log. Their events may be in its snapshot, and are then never reported. */
  continueFrom({ siteMoves, index }: ClusterState): void {
    for (const { id, phase, site, agent, direction } of siteMoves.open)
      this.#moves.set(id, { index, phase, site, agent, direction, text: `the move of ${agent} is ${phase}` });
  }

  /** The last event of each move, in the order in which the moves began. */
  get latest(): MoveEvent[] {
    return [...this.#moves.values()];
  }

  /** The last event of each move that has not ended. */
  get open(): MoveEvent[] {
    return this.latest.filter(({ phase }) => phase !== 'done' && phase !== 'failed' && phase !== 'unknown');
  }

  lastCommitOf(agent: string): MoveEvent | undefined {
    return this.#commits.get(agent);
  }
}
