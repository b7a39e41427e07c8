import type { Operation, Outcome } from '../../kernel/interface/operation.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { outputsOfBranch, ownPart } from '../hosting/branch-copy.ts';
import { isFork } from '../model/branch.ts';
import { findBranch } from '../registry/branch-apply.ts';
import type { BranchStore } from './branch-store.ts';

type ForkOperation = Extract<Operation, { type: 'fork' }>;

/** This node, and the nodes that it can reach. */
export interface Reach {
  self: NodeId;
  canReach(this: void, node: NodeId): boolean;
}

/**
 * The node that can read a fork; this node if it reaches no keeper. The keepers take turns with each attempt, since
 * one of them may have lost the fork. Undefined if the log has no such fork, as far as this node knows.
 */
export function keeperOf(
  { agents }: Pick<ClusterState, 'agents'>,
  store: Pick<BranchStore, 'get'>,
  { self, canReach }: Reach,
  { agent, fork, number }: ForkOperation,
  tries: number,
): NodeId | undefined {
  const branch = findBranch(agents.get(agent), fork, number);
  if (branch === undefined || !isFork(branch)) return undefined;
  if (store.get(agent, fork)?.number === number) return self;
  const keepers = branch.keepers.filter(canReach);
  return keepers[tries % keepers.length] ?? self;
}

/**
 * Reads a fork. Only the leader knows that a fork does not exist, and only while it leads; other nodes may not have
 * heard of it yet.
 */
export function askFork(
  decisions: Pick<Decisions, 'state' | 'mayLead' | 'read'>,
  store: Pick<BranchStore, 'get' | 'copy'>,
  canReach: Reach['canReach'],
  operation: ForkOperation,
  done: (outcome: Outcome<'fork'>) => void,
): void {
  const isUnknown = (outcome: Outcome<'fork'>): boolean =>
    !outcome.ok && (outcome.error.code === 'forkUnknown' || outcome.error.code === 'agentUnknown');
  const { agent, fork, number } = operation;
  const notReady: Outcome<'fork'> = refusal(errors.agentNotReady({ agent }));
  const read = (): Outcome<'fork'> => {
    const outcome = readFork(decisions.state, store, operation);
    if (outcome.ok || outcome.error.code !== 'forkOutOfReach') return outcome;
    // The node that asked had not heard of the fork, and can now ask one of these keepers.
    const { keepers = [] } = findBranch(decisions.state.agents.get(agent), fork, number) ?? {};
    return keepers.some(canReach) ? notReady : outcome;
  };
  const first = read();
  if (!isUnknown(first)) return done(first);
  if (!decisions.mayLead()) return done(notReady);
  decisions.read((leads) => done(leads ? read() : notReady));
}

/**
 * What this node keeps of a fork: the agent's own state at the base and at the end of the fork, and the messages and
 * timers that its tasks wanted, which never left the node.
 */
function readFork(
  state: Pick<ClusterState, 'agents'>,
  store: Pick<BranchStore, 'get' | 'copy'>,
  { agent, fork, number }: ForkOperation,
): Outcome<'fork'> {
  const record = state.agents.get(agent);
  if (record === undefined) return refusal(errors.agentUnknown({ agent }));
  const branch = findBranch(record, fork, number);
  if (branch?.end?.outcome !== 'forked') return refusal(errors.forkUnknown({ agent, fork }));
  const kept = store.get(agent, fork);
  const copy = kept?.number === number ? store.copy(kept.key) : undefined;
  if (kept === undefined || copy === undefined) {
    return refusal(errors.forkOutOfReach({ agent, fork, keepers: branch.keepers }));
  }
  const { baseState } = kept;
  const whole = copy.state.bytes();
  // The size of these messages and timers is limited, as that of a mailbox is.
  const wanted = outputsOfBranch(baseState, whole);
  const base = ownPart(baseState).slice();
  return { ok: true, result: { agent, fork, number, base, state: ownPart(whole).slice(), ...wanted, branch } };
}
