import { whyInfeasible } from '../../../strategies/feasibility.ts';
import { candidateOf } from '../../agents/registry/reservations.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Done, Operation } from '../../kernel/interface/operation.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { delayAfter } from '../../lib/backoff.ts';
import { type ReachFailure, type Registrant, registrantLimits } from './registrant.ts';
import { registrantsOf, viaMaxOf } from './state.ts';

/** Number of further remote agents, of any type, of which a node can be the host. They tolerate no taints. */
function freeSlotsOf(state: ClusterState, node: NodeId): number {
  const member = state.members.get(node);
  if (member?.membership !== 'alive') return 0;
  const candidate = candidateOf(member, state.reservations.on(node));
  // No node is dedicated to the empty name.
  if (whyInfeasible(candidate, { agentType: '', capabilities: [] }) !== undefined) return 0;
  return candidate.agentsMax - candidate.agents;
}

/**
 * Returns a function that says whether `self` can host any remote agent, and none of the nodes in a `via` can. So two
 * nodes never replace each other in turn. The function is valid until the state changes.
 */
function isBetterHost(state: ClusterState, self: NodeId): (via: readonly NodeId[]) => boolean {
  const known = new Map<NodeId, boolean>();
  const takesAny = (node: NodeId): boolean => {
    if (!known.has(node)) known.set(node, freeSlotsOf(state, node) > 0);
    return known.get(node) as boolean;
  };
  return (via) => takesAny(self) && !via.some(takesAny);
}

/**
 * The node that leaves a full `via` for `self`. Its agents in the registrant lose their placements, so it is one without
 * any, or else the draining one with the fewest, if `self` has capacity for them: they have to leave it anyway.
 */
function nodeToReplace(state: ClusterState, self: NodeId, { id, via }: Registrant): NodeId | undefined {
  const agents = state.agents.named(state.reservations.onTarget(id).agentIds);
  const countOn = (node: NodeId): number =>
    agents.filter(({ placement, migration }) => placement?.host === node || migration?.target === node).length;
  const hosts = via.map((node) => ({ node, count: countOn(node) }));
  const slots = freeSlotsOf(state, self);
  const free = hosts.filter(({ node, count }) => count === 0 || (state.isDraining(node) && count <= slots));
  return free.sort((a, b) => a.count - b.count)[0]?.node;
}

/** What this node knows of one registrant beyond the log. */
interface Probing {
  /** When the next probe is due; infinite while a probe or its report is under way. */
  dueMs: number;
  /** Failed probes in a row. */
  failures: number;
  /** The failure that this node has reported since it last reached the registrant. */
  reported?: string | undefined;
}

/** A registrant starts its server only after it has registered, so the first failures mean nothing. */
const failuresReported = 3;
const retryMsMin = 200;
const intervalMsMax = 5_000;
const probesAtOnceMax = 16;
const announceAgainMs = 1_000;

/**
 * Keeps this node's part of `via` right. A node that may call registrants tells the cluster its networks, probes the
 * registrants that it reaches or that need more such nodes, and reports only what differs from the log. It takes the
 * place of another node if `via` is full of nodes that cannot host agents.
 *
 * A program has to repeat its id in the answer to a probe, so nobody can register a neighbour's address. Comparing the
 * address with the sender of the registration would fail behind NAT and proxies.
 */
export class RegistrantProbes {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #ask: (operation: Operation, done: Done) => void;
  readonly #probings = new Map<string, Probing>();
  /** The registrants whose probe the host has not answered yet. */
  readonly #underWay = new Set<string>();
  #networks: readonly string[] = [];
  #announceMs = 0;

  constructor(context: Context, state: ClusterState, ask: (operation: Operation, done: Done) => void) {
    this.#context = context;
    this.#state = state;
    this.#ask = ask;
  }

  onNetworks(networks: readonly string[]): void {
    this.#networks = networks;
  }

  tick(): void {
    if (this.#networks.length === 0 || !this.#announce()) return;
    const { self, nowMs, out } = this.#context;
    const registrants = registrantsOf(this.#state);
    const isBetter = isBetterHost(this.#state, self);
    const needsProbe = (one: Registrant): boolean =>
      one.state !== 'inactive' && (this.#hasSlot(one) || isBetter(one.via));
    for (const id of this.#probings.keys()) {
      const known = registrants.get(id);
      if (known === undefined || !needsProbe(known)) this.#probings.delete(id);
    }
    const dueMsOf = ({ id }: Registrant): number => this.#probings.get(id)?.dueMs ?? 0;
    const due = [...registrants.values()].filter(
      (one) => needsProbe(one) && dueMsOf(one) <= nowMs && !this.#underWay.has(one.id),
    );
    // The longest wait goes first, so that registrants that never answer cannot keep the others from their turn.
    due.sort((a, b) => dueMsOf(a) - dueMsOf(b));
    for (const registrant of due.slice(0, probesAtOnceMax - this.#underWay.size)) {
      if (this.#hasSlot(registrant) || nodeToReplace(this.#state, self, registrant) !== undefined) {
        this.#underWay.add(registrant.id);
        out.push({ type: 'probeRegistrant', registrant, urgent: true });
      } else this.#probings.set(registrant.id, { dueMs: nowMs + intervalMsMax, failures: 0 });
    }
  }

  /** Whether this node is in `via`, or can enter it without replacing another. */
  #hasSlot({ via }: Registrant): boolean {
    return via.includes(this.#context.self) || via.length < viaMaxOf(this.#state);
  }

  /** Asks to take another node out of a full `via` in favour of this one. Returns whether it did. */
  #freeSlot(registrant: Registrant): boolean {
    const { self } = this.#context;
    const state = this.#state;
    if (this.#hasSlot(registrant) || !isBetterHost(state, self)(registrant.via)) return false;
    const node = nodeToReplace(state, self, registrant);
    if (node === undefined) return false;
    const failure = { reason: `${nameOf(state, self)} replaces it, to host agents that the replaced node cannot take` };
    this.#ask({ type: 'reportReach', registrant: registrant.id, node, failure }, () => {});
    return true;
  }

  /** Returns whether the log has this node's networks, and sends them if it has others. */
  #announce(): boolean {
    const { self: node, start, boot, nowMs } = this.#context;
    const networks = this.#networks;
    const known = registrantsOf(this.#state).networks.get(node);
    if (known?.boot === boot && known.networks.join() === networks.join()) return true;
    if (nowMs < this.#announceMs || this.#state.sessionOf(node, start) === undefined) return false;
    this.#announceMs = Number.POSITIVE_INFINITY;
    this.#ask({ type: 'announceNetworks', node, boot, networks }, () => {
      this.#announceMs = this.#context.nowMs + announceAgainMs;
    });
    return false;
  }

  onProbed(id: string, probeFailure: ReachFailure | undefined): void {
    this.#underWay.delete(id);
    const known = registrantsOf(this.#state).get(id);
    if (known === undefined || known.state === 'inactive') return;
    const owner = registrantsOf(this.#state).addressOwner(known);
    const failure = probeFailure ?? (owner && { reason: `${known.url} belongs to the container ${owner.id}` });
    const before = this.#probings.get(id);
    const failures = failure === undefined ? 0 : (before?.failures ?? 0) + 1;
    const msMax = Math.min(intervalMsMax, known.leaseMs / 3);
    const pauseMs = failure === undefined ? msMax : delayAfter(failures, { msMin: retryMsMin, msMax });
    const probing: Probing = { dueMs: this.#context.nowMs + pauseMs, failures, reported: failure && before?.reported };
    this.#probings.set(id, probing);
    // This node's own report follows without a wait, so that no third node gets the free slot.
    const replaces = failure === undefined && this.#freeSlot(known);
    if (!replaces && !this.#differsFromLog(known, probing, failure)) return;
    probing.dueMs = Number.POSITIVE_INFINITY;
    const brief = failure && { ...failure, reason: failure.reason.slice(0, registrantLimits.reasonLengthMax) };
    this.#ask({ type: 'reportReach', registrant: id, node: this.#context.self, failure: brief }, (outcome) => {
      probing.dueMs = this.#context.nowMs + pauseMs;
      if (outcome.ok || outcome.error.code === 'commandInvalid') probing.reported = failure?.reason;
    });
  }

  #differsFromLog(
    { via, state, reason }: Registrant,
    { failures, reported }: Probing,
    failure?: ReachFailure,
  ): boolean {
    const isVia = via.includes(this.#context.self);
    if (failure === undefined) return !isVia && via.length < viaMaxOf(this.#state);
    if (failures < failuresReported) return false;
    if (isVia || state === 'active') return isVia;
    // One report for each series of failures: a reason that keeps changing must not fill the log.
    return reason === '' || (reported === undefined && failure.isOutside !== true);
  }
}
