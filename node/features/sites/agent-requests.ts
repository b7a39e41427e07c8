import type { Serial } from '../../../consensus/sessions.ts';
import { agentErrors } from '../../agents/model/errors.ts';
import type { PinnedRows } from '../../agents/replication/replica.ts';
import type { AgentServices } from '../../agents/services.ts';
import { MailReader } from '../../agents/tasks/mail-table.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import type { AgentView } from '../../kernel/interface/views.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal } from '../../kernel/model/errors.ts';
import type { Call, Hooks } from '../../kernel/module.ts';
import { conclude } from '../../kernel/rpc/conclusion.ts';
import type { Result } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { lostIn } from '../../lib/loss-text.ts';
import { pieceAt } from '../../lib/rows/piece.ts';
import { unlessDamaged } from '../../lib/rows/rows.ts';
import { sitesErrors } from './codes.ts';
import { siteToMove } from './log/move-apply.ts';
import { directivesOf } from './log/site-apply.ts';
import { hasEnded } from './model.ts';
import type { operations } from './operations.ts';
import { atSite, isMoving, movesOf, sitesOf } from './state.ts';
import { siteAgentView } from './views.ts';

/** Answers a request if it can, and says whether it has. `isLate`: it has to answer now. */
type Waiter = (isLate: boolean) => boolean;

const waitersMax = 1_000;

/**
 * Carries out on home's leader the commands about agents at sites: move, cancel a move, delete. Refusals are logged as
 * those of all commands are, so that a repeated command gets the outcome of its first copy.
 */
export class SiteAgentRequests {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #state: ClusterState;
  readonly #views: { agent(id: string): AgentView | undefined };
  #waiters: { untilMs: number; answer: Waiter }[] = [];

  constructor(context: Context, log: ReplicatedLog, views: { agent(id: string): AgentView | undefined }) {
    this.#context = context;
    this.#log = log;
    this.#state = log.state;
    this.#views = views;
  }

  #viewOf(agent: string): Outcome<'siteMove'> {
    const view = siteAgentView(this.#state, agent) ?? this.#views.agent(agent);
    return view ? { ok: true, result: { agent: view } } : refusal(errors.outcomeUnknown({ what: 'migration' }));
  }

  /** Asking for a move that is under way, or for the place where the agent is, begins no move. */
  move({ agent, site, wait = true }: Omit<OperationOf<'siteMove'>, 'type'>, by: Serial, done: Done<'siteMove'>): void {
    const { agents } = this.#state;
    const moves = movesOf(this.#state);
    const same = moves
      .openOf(agent)
      .find((move) => move.phase !== 'aborting' && (move.direction === 'out' ? move.site : undefined) === site);
    const onResult = (result: Result): void => {
      if (!result.ok) return done(result);
      this.#await((isLate) => {
        const move = moves.get(same?.id ?? result.index);
        const reason = move?.reason;
        if (reason !== undefined) done(refusal(agentErrors.migrationFailed({ agent, reason })));
        else if (move === undefined || hasEnded(move) || isLate || !wait) done(this.#viewOf(agent));
        else return false;
        return true;
      });
    };
    const away = atSite(this.#state, agent);
    const isAtHome = agents.has(agent) && agents.get(agent)?.sealedFor === undefined;
    const isThere = site === undefined ? away === undefined && isAtHome : away?.site.name === site;
    if (same !== undefined || (isThere && !isMoving(this.#state, agent)))
      return conclude(this.#log, undefined, by, onResult);
    const found = siteToMove(this.#state, agent, site);
    if ('code' in found) return conclude(this.#log, found, by, onResult);
    this.#log.propose({ kind: 'siteMoveBegin', agent, site, by }, onResult);
  }

  /** Cancels a move, or unseals a copy whose move can no longer end. Returns false if there is neither. */
  cancel({ agent, unseal = true }: OperationOf<'cancelMigration'>, by: Serial, done: Done<'cancelMigration'>): boolean {
    const onResult = (result: Result): void => done(result.ok ? this.#viewOf(agent) : result);
    const move = movesOf(this.#state)
      .openOf(agent)
      .find(({ phase }) => phase !== 'aborting');
    const isSealed = this.#state.agents.get(agent)?.sealedFor !== undefined;
    if (move !== undefined)
      this.#log.propose({ kind: 'siteMoveAbort', move: move.id, reason: 'an operator cancelled it', by }, onResult);
    else if (isSealed && unseal) this.#log.propose({ kind: 'agentUnseal', agent, by }, onResult);
    // A parting may have overtaken this request. Its sender has not made sure that the agent runs nowhere else.
    else if (isSealed) conclude(this.#log, agentErrors.agentSealed({ agent }), by, onResult);
    else if (atSite(this.#state, agent) !== undefined)
      conclude(this.#log, agentErrors.migrationUnknown({ agent }), by, onResult);
    else return false;
    return true;
  }

  /** Deletes an agent at a site, by a directive. Returns false for any other agent. */
  delete(agent: string, force: boolean | undefined, by: Serial, done: Done<'delete'>): boolean {
    const away = atSite(this.#state, agent);
    if (away === undefined) return false;
    const { name: site, link, sinceMs } = away.site;
    const onResult = (result: Result): void =>
      result.ok ? this.#await((isLate) => this.#answerDelete(agent, site, result.index, isLate, done)) : done(result);
    const order = { kind: 'delete', name: away.agent.id, isAgent: true, ...(force && { force }) } as const;
    const isBusy = movesOf(this.#state)
      .openOf(away.agent.id)
      .some((move) => move.site === site);
    if (isBusy) conclude(this.#log, agentErrors.agentSealed({ agent }), by, onResult);
    else if (link === undefined) conclude(this.#log, sitesErrors.siteUnreachable({ site, sinceMs }), by, onResult);
    else this.#log.propose({ kind: 'intentAccept', site, order, origin: this.#context.start, by }, onResult);
    return true;
  }

  #answerDelete(agent: string, name: string, index: number, isLate: boolean, done: Done<'delete'>): boolean {
    const site = sitesOf(this.#state).get(name);
    const { outcome = 'unknown', reason = '' } =
      (site && directivesOf(site).find((each) => each.index === index)) ?? {};
    const lost = outcome === 'refused' ? lostIn(reason) : undefined;
    if (outcome === 'applied') done({ ok: true, result: { agent } });
    else if (lost !== undefined) done(refusal(agentErrors.workUnfinished({ lost })));
    else if (outcome === 'refused') done(refusal(sitesErrors.siteRefuses({ site: name, reason })));
    else if (site !== undefined && site.link === undefined)
      done(refusal(sitesErrors.siteUnreachable({ site: name, sinceMs: site.sinceMs, mayHaveHappened: true })));
    else if (outcome === 'unknown' || isLate) done(refusal(errors.outcomeUnknown({ what: 'delete command' })));
    else return false;
    return true;
  }

  #await(answer: Waiter): void {
    const { nowMs, settings } = this.#context;
    // The node that asked gives up after its own time limit, which began with its first attempt.
    const untilMs = nowMs + (2 * settings.operationTimeoutMs) / 3;
    if (!answer(this.#waiters.length >= waitersMax)) this.#waiters.push({ untilMs, answer });
  }

  /** Answers the requests whose outcome the log has by now, or whose time is up. */
  tick(): void {
    if (this.#waiters.length === 0) return;
    for (const waiter of this.#waiters.splice(0))
      if (!waiter.answer(this.#context.nowMs >= waiter.untilMs)) this.#waiters.push(waiter);
  }
}

/** The handlers by which the host of a sealed agent gives out its last step. */
export function sealedReads(
  { settings }: Context,
  hosting: AgentServices['hosting'],
): Pick<Hooks<typeof operations>['handle'], 'sealedStep' | 'sealedPiece'> {
  /** The replicas confirm the epoch, and every later epoch is sealed from its start. So the step is the last one. */
  function read<T>(
    agent: string,
    move: number,
    done: Call<T>['done'],
    outcomeOf: (pinned: PinnedRows) => Parameters<Call<T>['done']>[0],
  ) {
    const instance = hosting.get(agent);
    const notReady = () => refusal(errors.agentNotReady({ agent }));
    const refuse = (): void => done(notReady());
    if (instance?.seal.sealedFor !== move) return refuse();
    const answer = (pinned: PinnedRows | undefined): void => {
      // After damage, the agent is recovered from another replica.
      const outcome = pinned && instance.seal.sealedFor === move && unlessDamaged(() => outcomeOf(pinned));
      pinned?.release();
      done(outcome || notReady());
    };
    if (!instance.readRows(answer)) refuse();
  }

  return {
    sealedStep({ agent, move }, { done }) {
      const readStep = (): void =>
        read(agent, move, done, ({ position: { epoch, sequence }, rows }) => {
          const receivers = [...new MailReader(rows).receivers()];
          return { ok: true, result: { epoch, sequence, receivers } };
        });
      if (hosting.get(agent)?.seal.awaitDrain(move, readStep) !== true) readStep();
    },
    sealedPiece: ({ agent, move, sequence, from }, { done }) =>
      read(agent, move, done, ({ position, rows }) => {
        // Only the acceptance of a loss changes the rows of a sealed agent. Pieces from before and after must not be mixed.
        if (position.sequence !== sequence)
          return refusal(errors.restoreRefused({ reason: `${agent} is no longer at step ${sequence}` }));
        return { ok: true, result: { piece: pieceAt(rows, from, settings.copyPieceBytes) } };
      }),
  };
}
