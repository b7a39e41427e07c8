import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { BranchHere, MessageOf, NodeId } from '../../kernel/wire/message.ts';

/**
 * Number of nodes up to which reports are sent at the configured rate. More nodes report less often, since the number
 * of messages grows with the square.
 */
const fullRateNodes = 8;

interface NodeReport {
  atMs: number;
  body: MessageOf<'autonomy'>;
}

/** A branch as one node reports it. */
export interface BranchThere extends BranchHere {
  node: NodeId;
}

/** The latest reports of the connected nodes about themselves, and the report of this node. */
export class AutonomyBoard {
  readonly #context: Context;
  readonly #own: () => MessageOf<'autonomy'>;
  readonly #connectedCount: () => number;
  readonly #reports = new Map<NodeId, NodeReport>();
  #runners: { atMs: number; byAgent: ReadonlyMap<string, BranchThere> } | undefined;

  /** `connected` returns the number of nodes to which this one is connected. */
  constructor(context: Context, own: () => MessageOf<'autonomy'>, connected: () => number) {
    this.#context = context;
    this.#own = own;
    this.#connectedCount = connected;
  }

  /** Time between two reports of this node, in ms. */
  get reportEveryMs(): number {
    return this.#context.settings.autonomyReportMs * Math.max(1, this.#connectedCount() / fullRateNodes);
  }

  /**
   * Whether a node has not reported for too long. This is judged by the interval that its report names, since a
   * partition leaves some nodes with more connections than others.
   */
  #isSilent({ atMs, body }: NodeReport): boolean {
    const { nowMs, settings } = this.#context;
    const { autonomyReportMs, autonomySilentMs } = settings;
    return nowMs - atMs > autonomySilentMs * Math.max(1, (body.everyMs ?? 0) / autonomyReportMs);
  }

  note(from: NodeId, body: MessageOf<'autonomy'>): void {
    this.#reports.set(from, { atMs: this.#context.nowMs, body });
    this.#runners = undefined;
  }

  /** The reports of the nodes that were heard lately, this node included. */
  all(): Map<NodeId, MessageOf<'autonomy'>> {
    const { self } = this.#context;
    for (const [node, one] of this.#reports) if (this.#isSilent(one)) this.#reports.delete(node);
    const reports = [...this.#reports].map(([node, { body }]): [NodeId, MessageOf<'autonomy'>] => [node, body]);
    return new Map([...reports, [self, this.#own()]]);
  }

  /** The branches that a node has reported, if it was heard lately; empty once the log has the end of all of them. */
  branchesAt(node: NodeId): readonly BranchHere[] {
    if (node === this.#context.self) return this.#own().branches;
    const report = this.#reports.get(node);
    return report === undefined || this.#isSilent(report) ? [] : report.body.branches;
  }

  /** The reports of the nodes that hear no majority. */
  autonomous(): Map<NodeId, MessageOf<'autonomy'>> {
    return new Map([...this.all()].filter(([, { autonomous }]) => autonomous));
  }

  /**
   * The node whose orders this one accepts. Of the nodes that hear no majority, it is the one with the highest log
   * index, since a node that has just joined knows little; of several, it is the one with the lowest id.
   */
  actingManager(): NodeId | undefined {
    const all = [...this.autonomous()];
    return all.sort(([a, one], [b, other]) => other.index - one.index || (a < b ? -1 : 1))[0]?.[0];
  }

  /** The node where an agent's branch answers tasks; of several, the one with the highest number. */
  runner(agent: string): BranchThere | undefined {
    const { nowMs } = this.#context;
    // Kept for one moment, since every waiting task needs the result.
    if (this.#runners?.atMs !== nowMs) {
      const there = branchesIn(this.autonomous()).filter(({ active, closed }) => active && !closed);
      there.sort((a, b) => a.number - b.number || (a.node < b.node ? 1 : -1));
      this.#runners = { atMs: nowMs, byAgent: new Map(there.map((each) => [each.agent, each])) };
    }
    return this.#runners.byAgent.get(agent);
  }
}

/** Whether a branch belongs to this agent, and not to an earlier one of the same name. */
export const isOf = ({ created }: BranchHere, agent: Pick<AgentRecord, 'created'>): boolean =>
  created === agent.created;

/** All branches in the reports of nodes. */
export const branchesIn = (reports: ReadonlyMap<NodeId, MessageOf<'autonomy'>>): BranchThere[] =>
  [...reports].flatMap(([node, { branches }]) => branches.map((here) => ({ ...here, node })));
