import type { Serial } from '../../../../consensus/sessions.ts';
import type { DeletionGuard } from '../../../agents/controllers/deletion-guard.ts';
import type { Manager } from '../../../agents/controllers/manager.ts';
import type { Clearance } from '../../../agents/model/branch.ts';
import { needsRoom } from '../../../agents/placement/deployment.ts';
import type { Holder } from '../../../agents/replication/holder.ts';
import type { CodeProposals } from '../../../agents/requests/code-proposals.ts';
import { isNeededByMove } from '../../../features/sites/state/site-names.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf } from '../../../kernel/interface/operation.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { conclude } from '../../../kernel/rpc/conclusion.ts';
import type { Result } from '../../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import type { RestoreStatus } from '../operations.ts';
import { contentsOf, whyNotBegin } from './cluster-restore-apply.ts';
import { indexAfterBackup } from './restore.ts';
import { awaitsState, isHeld, newAgentsOf, takenName, whyNotRestore } from './restore-apply.ts';
import { Uploads } from './uploads.ts';

type Declared = Omit<OperationOf<'restoreAgents'>, 'type'>;
type StatusDone = Done<'restoreStatus'>;
type OnResult = (result: Result) => void;

/** Maximum number of times that a step of a restore waits for proposed commands. */
const waitsMax = 16;
/** The leader's part in restoring agents and whole clusters (ADR 66). */
export class Restores {
  readonly uploads: Uploads;
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #codeProposals: CodeProposals;
  readonly #guard: DeletionGuard;
  /** Number of `restoreBegin` commands on their way to the log. */
  #beginning = 0;

  constructor(
    context: Context,
    decisions: Decisions,
    manager: Manager,
    holder: Holder,
    codeProposals: CodeProposals,
    guard: DeletionGuard,
  ) {
    this.#guard = guard;
    this.#codeProposals = codeProposals;
    this.#context = context;
    this.#decisions = decisions;
    this.uploads = new Uploads(context, decisions, holder, {
      holdersFor: (agent, unfit) => manager.term.scheduler.holdersFor(agent, unfit),
      isBeingRemoved: (node) => manager.term.voters.beingRemoved.has(node),
    });
  }

  /** Whether a command that this leader proposes now may be applied during the restore of a whole cluster. */
  get isUnderWay(): boolean {
    return this.#beginning > 0 || this.#decisions.state.restore?.isDone === false;
  }

  /** Creates the records of agents. */
  declare(restoration: Declared, by: Serial, done: Done<'restoreAgents'>): void {
    const { id, above, code, agents, replaces } = restoration;
    const { state } = this.#decisions;
    const answer = (result: Result): void => {
      const records = agents.flatMap(({ name }) => state.agents.get(name) ?? []);
      const awaited = records.filter((agent) => awaitsState(state, agent)).map((agent) => agent.id);
      done(result.ok ? { ok: true, result: { awaited } } : result);
    };
    const declare = (cleared: Clearance | undefined, then: OnResult): void =>
      this.#declare(restoration, { by, cleared }, then);
    // An agent that a move needs is refused now: the move could take it away during its review.
    if (replaces === undefined) declare(undefined, answer);
    else if (this.#movingIn(restoration) !== undefined) declare({ index: state.index, agents: [] }, answer);
    else
      this.#guard.propose(
        { kind: 'agentsRestore', id, above, code, agents, replaces, by },
        restoration,
        answer,
        declare,
      );
  }

  #declare(
    restoration: Declared,
    { by, cleared }: { by: Serial; cleared: Clearance | undefined },
    answer: OnResult,
  ): void {
    const { id, above, code, agents, replaces } = restoration;
    const { state } = this.#decisions;
    const taken = takenName(state, restoration);
    if (taken !== undefined) return conclude(this.#decisions, errors.agentExists({ agent: taken }), by, answer);
    const moving = this.#movingIn(restoration);
    if (moving !== undefined) return conclude(this.#decisions, errors.agentSealed({ agent: moving }), by, answer);
    const added = newAgentsOf(state, restoration);
    const isNew = added.length > 0;
    // No type is forgotten for a command that the log will refuse.
    const needsType = isNew && whyNotRestore(state, restoration, added) === undefined;
    if (needsType) this.#makeRoom([code.type]);
    if (isNew) this.#raiseIndex(above);
    const draft = { kind: 'agentsRestore', id, above, code, agents, replaces, pauses: true, by, cleared } as const;
    this.#codeProposals.proposeWithCode(code.type, draft, answer);
  }

  /**
   * The replaced agent, if a move needs it. Its replacement would not be sealed, and would run beside the agent on the
   * other side.
   */
  #movingIn(restoration: Declared): string | undefined {
    const { state } = this.#decisions;
    const replaced = replacedBy(state, restoration);
    return replaced && (isNeededByMove(state, replaced) || this.#isSealProposed(replaced.id)) ? replaced.id : undefined;
  }

  /** Whether home's order to seal an agent for its move is on its way to the log of this site. */
  #isSealProposed(agent: string): boolean {
    const seals = (draft: Draft): boolean =>
      draft.kind === 'homeIntent' && draft.intent.order.kind === 'moveSeal' && draft.intent.order.name === agent;
    return this.#decisions.proposedDrafts().some(seals);
  }

  begin({ source, types = [] }: OperationOf<'restoreBegin'>, by: Serial, done: StatusDone): void {
    const { state } = this.#decisions;
    const isNew = !isHeld(state, source.id);
    const refused = isNew ? whyNotBegin(state) : undefined;
    if (refused !== undefined) return conclude(this.#decisions, refused, by, this.#withStatus(done));
    this.#makeRoom(types);
    if (isNew) this.#raiseIndex(indexAfterBackup(source, this.#context.wallMs));
    this.#beginning += 1;
    this.#propose({ kind: 'restoreBegin', source, by }, (outcome) => {
      this.#beginning -= 1;
      done(outcome);
    });
  }

  addRecords({ id, batch, records }: OperationOf<'restoreRecords'>, by: Serial, done: StatusDone): void {
    this.#propose({ kind: 'restoreRecords', id, batch, records, by }, done);
  }

  end({ id }: OperationOf<'restoreEnd'>, by: Serial, done: StatusDone): void {
    // All agents start at once (ADR 47).
    this.#decisions.raft.expectLoad(this.#context.nowMs);
    this.#propose({ kind: 'restoreEnd', id, by }, done);
  }

  addAccess({ id, records, keys }: OperationOf<'restoreAccess'>, inUse: string[], by: Serial, done: StatusDone): void {
    this.#propose({ kind: 'restoreAccess', id, records, keys, inUse, by }, done);
  }

  endPause(operation: OperationOf<'restoreResume' | 'restoreAbandon'>, by: Serial, done: StatusDone): void {
    const { type: kind, id, name, created } = operation;
    // The code of all agents starts at once (ADR 47).
    if (name === undefined) this.#decisions.raft.expectLoad(this.#context.nowMs);
    this.#propose({ kind, id, name, created, by }, done);
  }

  status(name?: string): RestoreStatus {
    const { state } = this.#decisions;
    const record = name === undefined ? undefined : state.agents.get(name);
    const agent = record && {
      created: record.created,
      origin: record.origin?.id,
      isArriving: !!record.arrival,
      isPaused: record.pause !== undefined,
    };
    const restore = state.restore && { ...state.restore, brought: undefined };
    return { cluster: this.#context.out.cluster, restore, contents: contentsOf(state), agent };
  }

  /**
   * Runs `step` once no proposed command interferes with its checks, which read the applied state. Waits by committing an
   * empty entry, and refuses after `waitsMax` waits.
   */
  afterProposed(interferes: (draft: Draft) => boolean, by: Serial, done: OnResult, step: () => void): void {
    const attempt = (waits: number): void => {
      if (!this.#decisions.proposedDrafts().some(interferes)) return step();
      const reason = 'other commands that change agents or their types arrive without a pause';
      if (waits === waitsMax) return conclude(this.#decisions, errors.restoreRefused({ reason }), by, done);
      conclude(this.#decisions, undefined, undefined, (result) => (result.ok ? attempt(waits + 1) : done(result)));
    };
    attempt(0);
  }

  /** Proposes to forget unused types if the wanted ones would exceed the limit. */
  #makeRoom(wanted: string[]): void {
    if (needsRoom(this.#decisions, { wanted })) this.#decisions.propose({ kind: 'typesForget', wanted });
  }

  /** Proposes to skip log indexes, so that the next command has an index above `above`. */
  #raiseIndex(above: number): void {
    if (above > this.#decisions.state.index) this.#decisions.propose({ kind: 'indexRaise', above });
  }

  #propose(draft: Draft, done: StatusDone): void {
    this.#decisions.propose(draft, this.#withStatus(done));
  }

  #withStatus(done: StatusDone): OnResult {
    return (result) => done(result.ok ? { ok: true, result: this.status() } : result);
  }
}

const replacedBy = (state: ClusterState, { agents, replaces }: Declared): AgentRecord | undefined =>
  agents.map(({ name }) => state.agents.get(name)).find((agent) => agent?.created === replaces);
