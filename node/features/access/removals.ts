import { Type } from 'typebox';
import type { Serial } from '../../../consensus/sessions.ts';
import type { Manager } from '../../agents/controllers/manager.ts';
import { isFork, isOpen } from '../../agents/model/branch.ts';
import { hasRecoveryQuorum } from '../../agents/registry/recovery.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Done, Outcome } from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { Fitness } from '../../kernel/membership/fitness.ts';
import { type ConclaveError, errors, refusal, toErrorBody } from '../../kernel/model/errors.ts';
import type { Kernel } from '../../kernel/module.ts';
import { clusterUrl, defineOperation } from '../../kernel/operation.ts';
import { flag, Id, number, optional, text } from '../../kernel/schema.ts';
import { accepted, refuse, rejected } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { isAtSamePlace } from '../../kernel/state/member-apply.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { accessErrors } from './errors.ts';
import { type Appliers, CallerName, withdrawKnownTo } from './invitations.ts';
import { requireNetworkKey } from './keys.ts';

export const removeNode = defineOperation({
  kind: 'command',
  input: {
    node: Id,
    removedBy: CallerName,
    force: optional(flag('even if agents cannot be recovered without the node')),
  },
  output: Type.Object({
    node: text('its id'),
    name: text(),
    removedBy: text('name of the token with which it was removed'),
    removedMs: number("by the leader's clock"),
  }),
  route: {
    method: 'DELETE',
    url: `${clusterUrl}/nodes/:node`,
    role: 'admin',
    summary: 'Removes a node for good',
    description:
      'The node need not answer. Its agents are recovered elsewhere, and every member refuses its id from then on. A whole ' +
      'id may also name a node that is not listed. The request can be repeated.',
    query: ['force'],
    isQueryClosed: true,
    caller: 'removedBy',
    defaults: { force: false },
    errors: ['nodeUnknown', 'removalLosesMajority', 'removalLosesState'],
  },
});

interface RemovalOrder {
  node: NodeId;
  removedBy: string;
  force?: boolean | undefined;
}

export interface RemovalCommand extends RemovalOrder {
  kind: 'memberRemove';
  /** The earlier ids of the node's host, which this entry ousts. Absent in the entries that then remove those. */
  formers?: NodeId[];
}

const agentsNamedMax = 8;

export const removalAppliers: Appliers<RemovalCommand> = {
  memberRemove(invitations, command, index, state) {
    const { node, removedBy, formers, atMs } = command;
    const { admissions } = state;
    const member = state.members.get(node);
    const name = member?.profile.name ?? admissions.grants.get(node)?.name ?? nameOf(state, node);
    if (admissions.removals.has(node)) return refuse(`${name} is removed already`);
    // A voter that nobody listens to would count against every majority.
    if (state.voters.has(node)) return refuse(`${name} is still a voter`);
    const error = whyNotRemove(state, command);
    if (error !== undefined) return rejected(error);
    const { agents, count } = agentsThatNeed(state, node);
    const withdrawn = withdrawKnownTo(invitations, state, node, formers !== undefined && member !== undefined, atMs);
    for (const former of formers ?? [])
      if (!state.isAlive(former) && !admissions.removals.has(former)) admissions.ousted.set(former, removedBy);
    admissions.remove(node, { name, removedBy, removedMs: Math.max(0, Math.floor(atMs)) });
    if (member !== undefined) {
      // The member stays listed as long as placements name it, like one that left.
      state.changeMembership(member, 'left', index);
      state.members.change(member, { drain: undefined });
    }
    requireNetworkKey(state, index, `${name} was removed`, true);
    if (state.voterNote?.node === node) state.voterNote = undefined;
    const loss =
      count === 0 ? '' : `, although it had state of ${count} ${count === 1 ? 'agent' : 'agents'} that others lack`;
    const ended = withdrawn.map((id) => `; its invitation ${id} is withdrawn`).join('');
    const more = { ...(count > 0 && { neededBy: agents }), ...(withdrawn.length > 0 && { withdrawn }) };
    const text = `${removedBy} removed ${name} for good${loss}${ended}`;
    return accepted('memberRemoved', text, { node, name, removedBy, ...more });
  },
};

/**
 * Why the removal of a node would lose acknowledged state; undefined when it would not, or the operator accepts that.
 * `isSilent`: the living members that do not answer, which only the leader knows.
 */
function whyNotRemove(
  state: ClusterState,
  { node, force, formers = [] }: Omit<RemovalCommand, 'kind'>,
  isSilent?: (node: NodeId) => boolean,
): ConclaveError | undefined {
  if (force === true) return undefined;
  // A superseded id cannot come back with its replicas, so its removal loses nothing.
  for (const id of [node, ...formers.filter((former) => !state.admissions.isSuperseded(former))]) {
    const { agents, count } = agentsThatNeed(state, id, isSilent);
    if (count > 0) return accessErrors.removalLosesState({ node: nameOf(state, id), agents, count });
  }
  return undefined;
}

/**
 * The listed ids that a node's host had before: those that the node has superseded, and members that are not alive and have
 * its name and an address of it. Members are listed in the order of their first join, and a later one is the host's present
 * id, even if that is dead.
 */
function formerIdsOf(state: ClusterState, node: NodeId): NodeId[] {
  const { members, admissions } = state;
  const profile = members.get(node)?.profile;
  const ids = [...members.keys()];
  const place = ids.indexOf(node);
  const isFormer = (one: NodeId, at: number): boolean =>
    admissions.presentIdOf(one) === node || (profile !== undefined && at < place && isAtSamePlace(state, one, profile));
  return ids.filter((one, at) => one !== node && !state.isAlive(one) && !admissions.isOusted(one) && isFormer(one, at));
}

/** The agents whose state the other living members cannot recover: the first few, and their number. */
function agentsThatNeed(
  state: ClusterState,
  node: NodeId,
  isSilent: (node: NodeId) => boolean = () => false,
): { agents: string[]; count: number } {
  const stays = (other: NodeId): boolean => other !== node && state.isAlive(other) && !isSilent(other);
  // An epoch that is not active yet counts, too: its activation may follow this entry in the log.
  const needsReplica = (agent: AgentRecord): boolean =>
    [agent.active, agent.placement].some(
      (active) => active?.holders.includes(node) && !hasRecoveryQuorum({ ...agent, active }, stays),
    );
  const needsBranch = ({ branches = [] }: AgentRecord): boolean =>
    branches.some((one) => (isOpen(one) || isFork(one)) && one.keepers.includes(node) && !one.keepers.some(stays));
  const needy = [...state.agents.on([node]).filter(needsReplica), ...state.agents.autonomous().filter(needsBranch)];
  const agents = [...new Set(needy.map(({ id }) => id))].sort();
  return { agents: agents.slice(0, agentsNamedMax), count: agents.length };
}

/** A removal that this leader has been asked for and has not answered. */
interface Pending {
  order: RemovalOrder;
  by: Serial;
  done: Done<'removeNode'>;
  deadlineMs: number;
  isProposed: boolean;
  /** Set when the replicas that have to stay have answered; the node keeps its vote until then. */
  isBegun?: boolean;
  /** Set when the node itself is removed. The answer waits a moment for its former ids. */
  outcome?: Outcome<'removeNode'>;
}

/** Time for replicas to answer, and again for the node to lose its vote, ms. A late answer causes no refusal. */
const stepWithinMs = 3_000;
const pendingMax = 64;

/**
 * Removes nodes on the leader. A voter becomes a learner first, and a leader transfers the leadership before that; the
 * entry node then repeats the request at the next leader. No step waits for a follower that is being removed.
 *
 * The vote goes first because a voter that is merely ignored still counts against every majority. No agent is moved
 * away first: a stolen node must not keep its agents for the time of a drain. The steps are not stored, so after a
 * failure between them the node is a learner that may get its vote back.
 */
export class Removals {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #manager: Manager;
  readonly #fitness: Fitness;
  readonly #pending = new Set<Pending>();

  constructor({ context, log, fitness, agents }: Kernel<unknown>) {
    this.#context = context;
    this.#log = log;
    this.#manager = agents.manager;
    this.#fitness = fitness;
  }

  remove({ node, removedBy, force }: RemovalOrder, by: Serial, done: Done<'removeNode'>): void {
    const earlier = this.#outcomeOf(node);
    if (earlier !== undefined && this.#log.state.admissions.ousted.size === 0) return done(earlier);
    if (this.#pending.size >= pendingMax)
      return done(refusal(errors.backlogFull({ what: 'removals', max: pendingMax })));
    const order = { node, removedBy, force };
    // A retry with a later deadline could begin the removal after the first attempt was refused.
    const first = this.#pending.values().find((one) => one.by.session === by.session && one.by.serial === by.serial);
    const deadlineMs = first?.deadlineMs ?? this.#context.nowMs + stepWithinMs;
    const pending = { order, by, done, deadlineMs, isProposed: false };
    if (earlier !== undefined) return this.#awaitOusted(pending, earlier);
    // The log has refused an earlier copy, and answers this one the same way.
    if (this.#log.state.isDecided(by)) return this.#refuse(pending, errors.outcomeUnknown({ what: 'removal' }));
    // A removal that cannot follow must not cost the node its vote.
    const isSilent = (other: NodeId): boolean => this.#manager.term.deadMembers.isSilent(other);
    const error = whyNotRemove(this.#log.state, this.#commandFor(order), isSilent);
    if (error !== undefined) return this.#refuse(pending, error);
    this.#pending.add(pending);
    this.#advance(pending);
  }

  tick(): void {
    this.#removeOusted();
    for (const pending of this.#pending) if (!pending.isProposed) this.#advance(pending);
  }

  #advance(pending: Pending): void {
    const { leader } = this.#log;
    if (!this.#log.mayLead()) return this.#end(pending, refusal(errors.notLeader({ leader })));
    if (pending.outcome !== undefined) {
      const isDone = this.#log.state.admissions.ousted.size === 0 || this.#context.nowMs >= pending.deadlineMs;
      return isDone ? this.#end(pending, pending.outcome) : undefined;
    }
    const obstacle = this.#begin(pending) ?? this.#prepare(pending.order.node);
    if (obstacle === undefined) this.#propose(pending, this.#commandFor(pending.order));
    else if (this.#context.nowMs >= pending.deadlineMs) this.#refuse(pending, obstacle());
  }

  /**
   * Begins a removal once no agent depends on a replica that may be silent, and returns what is in the way until then. A
   * new leader needs a heartbeat to hear even the healthy ones.
   */
  #begin(pending: Pending): (() => ConclaveError) | undefined {
    if (pending.isBegun) return undefined;
    const command = this.#commandFor(pending.order);
    const error = whyNotRemove(this.#log.state, command, (node) => this.#manager.term.deadMembers.mayBeSilent(node));
    if (error !== undefined) return () => error;
    pending.isBegun = true;
    pending.deadlineMs = this.#context.nowMs + stepWithinMs;
    this.#onChanged();
    return undefined;
  }

  /** Takes the next step towards a removal. Returns what is in its way; undefined when it can be proposed. */
  #prepare(node: NodeId): (() => ConclaveError) | undefined {
    const { state } = this.#log;
    const name = nameOf(state, node);
    if (!this.#votes(node)) return undefined;
    const silent = this.#manager.term.voters.silentWithout(node);
    if (silent !== undefined)
      return () =>
        accessErrors.removalLosesMajority({ node: name, silent: silent.map((voter) => nameOf(state, voter)) });
    if (node === this.#context.self) this.#fitness.stepDown('is being removed');
    return () => errors.commandInvalid({ reason: `${name} did not lose its vote in time` });
  }

  /** The refusal goes into the log, so that a delayed copy of the request cannot remove the node later. */
  #refuse(pending: Pending, error: ConclaveError): void {
    this.#propose(pending, { kind: 'outcome', error: toErrorBody(error) });
  }

  #propose(pending: Pending, draft: Draft): void {
    pending.isProposed = true;
    this.#log.propose({ ...draft, by: pending.by }, (result) => {
      const failure = result.ok ? refusal(errors.outcomeUnknown({ what: 'removal' })) : result;
      const removed = this.#outcomeOf(pending.order.node);
      if (removed === undefined) this.#end(pending, failure);
      else this.#awaitOusted(pending, removed);
    });
  }

  #awaitOusted(pending: Pending, outcome: Outcome<'removeNode'>): void {
    if (this.#log.state.admissions.ousted.size === 0) return this.#end(pending, outcome);
    pending.outcome = outcome;
    pending.isProposed = false;
    pending.deadlineMs = this.#context.nowMs + stepWithinMs;
    this.#pending.add(pending);
  }

  /** Removes the former ids of removed nodes once they have lost their votes. The log names them, so any leader goes on. */
  #removeOusted(): void {
    const log = this.#log;
    for (const [node, removedBy] of log.state.admissions.ousted) {
      if (!log.isReady() || this.#votes(node)) continue;
      // The entry that ousted the node has weighed the loss of its replicas.
      log.proposeOnce('ousted', node, { kind: 'memberRemove', node, removedBy, force: true });
    }
  }

  #commandFor(order: RemovalOrder): RemovalCommand {
    return { kind: 'memberRemove', ...order, formers: formerIdsOf(this.#log.state, order.node) };
  }

  #votes(node: NodeId): boolean {
    const { state, raft } = this.#log;
    return raft.configuration().voters.includes(node) || state.voters.has(node);
  }

  #end(pending: Pending, outcome: Outcome<'removeNode'>): void {
    if (this.#pending.delete(pending)) this.#onChanged();
    pending.done(outcome);
  }

  /** A node gets no vote until its removal is decided: a configuration after that entry must not have it as a voter. */
  #onChanged(): void {
    this.#manager.term.voters.beingRemoved = new Set(
      [...this.#pending].flatMap(({ order, isBegun }) => (isBegun ? order.node : [])),
    );
    this.#manager.touch();
  }

  #outcomeOf(node: NodeId): Outcome<'removeNode'> | undefined {
    const removal = this.#log.state.admissions.removals.get(node);
    return removal && { ok: true, result: { node, ...removal } };
  }
}
