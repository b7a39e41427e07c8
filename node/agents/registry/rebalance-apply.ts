import type { EventCode } from '../../kernel/model/event-codes.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { RebalanceCommand, RebalanceWish } from '../model/rebalance.ts';

const orders = { suspended: false, askedAt: 0 };
const texts: { [W in RebalanceWish]: [kind: EventCode, text: string] } = {
  now: ['rebalanceAsked', 'rebalancing begins at once'],
  suspend: ['rebalanceSuspended', 'rebalancing is suspended'],
  resume: ['rebalanceResumed', 'rebalancing is resumed'],
};

/** Applies the commands about rebalancing. Deterministic, like `apply`. */
export const rebalanceAppliers = {
  rebalanceOrder(state: ClusterState, { wish }: RebalanceCommand, index: number): Applied {
    const before = state.rebalance ?? orders;
    if (wish === 'now' && before.suspended)
      return refuse('rebalancing is suspended, "conclave rebalance --resume" first');
    state.rebalance = wish === 'now' ? { ...before, askedAt: index } : { ...before, suspended: wish === 'suspend' };
    const [kind, text] = texts[wish];
    return accepted(kind, `${text}: an operator asked for it`, { wish });
  },
};
