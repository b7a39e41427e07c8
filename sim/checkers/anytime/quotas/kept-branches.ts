import { instanceName } from '../../../../node/agents/model/branch.ts';
import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import { keys } from '../../../../node/kernel/log/records.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

const prefix = keys.branch('');
/** Longest time between a report and a write of the same step, also on a slow machine, ms. */
const crossingMsMax = 1_000;

/**
 * A node keeps no more branches than its limit, and its reports list all of them: an acting manager cannot continue a
 * copy of which it does not know. Only the branches that the present process has written count.
 */
export class KeptBranchQuota implements Checker {
  readonly name = 'anytime-kept-branches';
  readonly #keptMax: number;
  readonly #nowMs: () => number;
  /** By node, its branches, each with the time since which the reports lack it. */
  readonly #kept = new Map<NodeId, Map<string, number | undefined>>();

  constructor(keptMax: number, nowMs: () => number) {
    this.#keptMax = keptMax;
    this.#nowMs = nowMs;
  }

  started(node: NodeId): void {
    this.#kept.set(node, new Map());
  }

  queued(node: NodeId, effect: Effect): void {
    const kept = this.#kept.get(node);
    if (effect.type !== 'persist' || kept === undefined) return;
    for (const { key, value } of effect.writes) {
      if (!key.startsWith(prefix)) continue;
      if (value === undefined) kept.delete(key.slice(prefix.length));
      else kept.set(key.slice(prefix.length), undefined);
      if (kept.size > this.#keptMax)
        throw new Violation(this.name, `${node} keeps ${kept.size} branches, at most ${this.#keptMax}`);
    }
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    const kept = this.#kept.get(node);
    if (type !== 'autonomy' || kept === undefined) return;
    const copies = body.branches.filter(({ runs }) => !runs);
    const listed = new Set(copies.map(instanceName));
    for (const [branch, sinceMs = this.#nowMs()] of kept) {
      kept.set(branch, listed.has(branch) ? undefined : sinceMs);
      // A report may have been built just before the write.
      if (!listed.has(branch) && this.#nowMs() - sinceMs > crossingMsMax)
        throw new Violation(this.name, `${node} keeps ${branch}, and its reports do not list that copy`);
    }
  }
}
