import { isSameCode } from '../../../agents/model/agent-type.ts';
import { originOf } from '../../../agents/model/federation.ts';
import type { TypeCode } from '../../../agents/model/rollout.ts';
import { capabilitiesAt, versionOf, versionWith } from '../../../agents/registry/type-version.ts';
import { isIndex } from '../../../kernel/interface/checks.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Operation, Outcome, Results } from '../../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../kernel/log/replicated-log.ts';
import { type ErrorBody, type ErrorCode, refusal } from '../../../kernel/model/errors.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Draft } from '../../../kernel/state/command.ts';
import { type Fields, isObject } from '../../../lib/json.ts';
import { allKeys, type RowKey } from '../../../lib/rows/rows.ts';
import { noBytes } from '../../../lib/text.ts';
import { restoreLimits } from '../../backup/limits.ts';
import { skippedIndexMax } from '../../backup/restore/restore.ts';
import { restoredAgentOf, restoredCodeOf } from '../../backup/restore/restore-plan.ts';
import { sitesErrors } from '../codes.ts';
import { siteLimits } from '../limits.ts';
import { hasLanded, sealedCopyOf, siteOfMove } from '../log/move-apply.ts';
import { directivesOf } from '../log/site-apply.ts';
import {
  type DirectiveView,
  isUndecided,
  type MoveOrder,
  type MovePhase,
  type Mover,
  type MoveSource,
  moveLimits,
  type Site,
  type SiteCall,
  type SiteMove,
} from '../model.ts';
import { operations } from '../operations.ts';
import { movesOf, sitesOf } from '../state.ts';
import { type Ask, type Preview, whyUnplaceable } from './call-scope.ts';

type Reply<T> = (outcome: { ok: true; result: T } | { ok: false; error: ErrorBody }) => void;

/** Time limit of one question or piece, ms. The controller asks again. */
const ttlMs = 10_000;
/** The same for a piece on the connection, where it may wait behind those of all other moves. */
const lineTtlMs = 30_000;
/** The first host of a copy may have to fetch the rows, which home cannot watch. It is given time for this rate. */
const landingBytesPerMs = 4_000;

const isStep = ({ epoch, sequence, receivers }: Fields): boolean =>
  isIndex(epoch) && isIndex(sequence) && Array.isArray(receivers);
const isKey = (from: unknown): boolean =>
  operations.sealedPiece.check({ agent: 'any', move: 0, sequence: 0, from, ttlMs }) === undefined;
const isStored = ({ next, copiedBytes, isStored }: Fields): boolean =>
  isKey(next) && isIndex(copiedBytes) && typeof isStored === 'boolean';
const isPiece = ({ piece }: Fields): boolean =>
  piece instanceof Uint8Array && piece.byteLength <= restoreLimits.pieceBytesMax;

/** The source and the target of a move, as home's leader reaches them: one by operations, the other by calls. */
class MoveEnds {
  readonly #ask: Ask;
  readonly #site: string;
  readonly #isOut: boolean;
  readonly #of: { agent: string; move: number };
  sentBytes = 0;

  constructor(ask: Ask, { id, agent, site, direction }: SiteMove) {
    this.#ask = ask;
    this.#site = site;
    this.#isOut = direction === 'out';
    this.#of = { agent, move: id };
  }

  /** Calls the site, and passes its answer on if that has the right form. */
  call<T = Fields>(call: SiteCall, isRight: (value: Fields) => boolean, done: Reply<T>): void {
    const site = this.#site;
    const limit = { ttlMs: 'piece' in call || 'from' in call ? lineTtlMs : ttlMs };
    this.#ask({ type: 'siteCall', site, call: { ...this.#of, ...limit, ...call }, ...limit }, (answer) => {
      const outcome = answer as Outcome<'siteCall'>;
      if (!outcome.ok) return done(outcome);
      const { value } = outcome.result;
      done(isRight(value) ? { ok: true, result: value as T } : refusal(sitesErrors.siteAnswerInvalid({ site })));
    });
  }

  #atHome<T>(operation: Operation, done: Reply<T>): void {
    this.#ask(operation, done as (outcome: Outcome) => void);
  }

  /** Answered once the source is sealed. A site adds the code that the agent has run there. */
  readStep(done: Reply<Results['sealedStep'] & { code?: unknown }>): void {
    if (this.#isOut) this.#atHome({ type: 'sealedStep', ...this.#of, ttlMs }, done);
    else this.call({ kind: 'sealedStep' }, isStep, done);
  }

  /**
   * Copies the piece at the key `from` from the source to the target, which says where to go on. Nothing is kept in between,
   * so a new leader on either side only has to ask. After the last piece, only the target is asked.
   */
  copyPiece(sequence: number, from: RowKey, done: Reply<Results['restoreState']>): void {
    const store: Reply<Results['sealedPiece']> = (read) => {
      if (!read.ok) return done(read);
      const { piece } = read.result;
      const { agent, move } = this.#of;
      this.sentBytes += piece.length;
      if (this.#isOut) this.call({ kind: 'storePiece', piece }, isStored, done);
      else this.#atHome({ type: 'restoreState', agent, id: originOf(move), piece }, done);
    };
    if (from >= allKeys.to) store({ ok: true, result: { piece: noBytes } });
    else if (this.#isOut) this.#atHome({ type: 'sealedPiece', ...this.#of, sequence, from, ttlMs }, store);
    else this.call({ kind: 'sealedPiece', sequence, from }, isPiece, store);
  }
}

/** What this leader knows of a move in its current phase, beyond the log. */
interface Work {
  move: SiteMove;
  ends: MoveEnds;
  /** A question or a proposal is under way. */
  isBusy: boolean;
  notBeforeMs: number;
  /** When the phase began here, or the copy last got further, ms. */
  progressMs: number;
  /** What the target has answered last. */
  next: RowKey;
  copiedBytes: number;
  isStored: boolean;
  /** The number of the site's last event when the site was asked for the landing. A later event ends the pause. */
  askedAtEvent?: number | undefined;
  /** What has become of the phase's directive; the site's history may drop it. */
  intent?: DirectiveView | undefined;
}

/** Errors that another attempt would meet again. */
const final: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'siteRefuses',
  'siteAnswerInvalid',
  'restoreRefused',
  'diskFull',
  'bodyMalformed',
  'commandInvalid',
  'agentExists',
  'agentsTooMany',
]);

const overdue: Partial<Record<MovePhase, string>> = {
  asking: 'the site did not answer',
  sealing: 'the agent did not stop in time: a task still runs, or it has no host',
  copying: 'its copy did not become durable at the target in time',
};

const reasonOf = ({ details: { reason }, message }: ErrorBody): string =>
  typeof reason === 'string' ? reason : (message.split('. Nothing was changed')[0] ?? message);

/**
 * Why an agent cannot take along its open messages to these names; undefined if it can. They are sent again after the
 * move, and would take effect a second time at a namesake of the receiver. An agent at a site has one if
 * it is a member of a group, or if home was restored with an older copy of it, which may have moved to another site.
 */
export function whyMisaddressed(
  state: ClusterState,
  { site }: SiteMove,
  receivers: readonly string[],
): string | undefined {
  const { agents } = state;
  const sites = sitesOf(state);
  const names = new Set(receivers);
  const runsAtHome = (id: string): boolean => agents.has(id) && agents.get(id)?.sealedFor === undefined;
  const hasCopy = (id: string): boolean =>
    (runsAtHome(id) || sites.ofAgent(id) !== undefined) && movesOf(state).openOf(id).length === 0;
  const namesake = sites
    .get(site)
    ?.status?.agents.find(
      ({ id, group }) => names.has(id) && (group !== undefined || hasCopy(id)) && sites.ofAgent(id)?.site.name !== site,
    );
  if (namesake === undefined) return undefined;
  const why = `which means different agents at home and at ${site}`;
  return `it has an unanswered message to ${namesake.id}, ${why}; move it once that message has its outcome`;
}

/**
 * MoveController takes each move between home and a site through its phases, on home's leader (docs/design/sites.md).
 * Every step can be repeated, so the next leader goes on from the log alone.
 */
export class MoveController {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #state: ClusterState;
  readonly #ask: Ask;
  readonly #preview: Preview;
  readonly #works = new Map<number, Work>();

  constructor(init: { context: Context; log: ReplicatedLog; ask: Ask; preview: Preview }) {
    this.#context = init.context;
    this.#log = init.log;
    this.#state = init.log.state;
    this.#ask = init.ask;
    this.#preview = init.preview;
  }

  /** Does what follows from the state and the time. Called after every event. */
  reconcile(): void {
    const { open } = movesOf(this.#state);
    if (open.length === 0 && this.#works.size === 0) return;
    if (!this.#log.mayLead()) return this.#works.clear();
    for (const [id, { move }] of this.#works) if (!open.includes(move)) this.#works.delete(id);
    let undecided = 0;
    for (const move of open) {
      if (isUndecided(move)) undecided += 1;
      if (!isUndecided(move) || undecided <= moveLimits.sealedMax) this.#advance(this.#workOf(move));
    }
  }

  #workOf(move: SiteMove): Work {
    let work = this.#works.get(move.id);
    if (work !== undefined) return work;
    const ends = new MoveEnds(this.#ask, move);
    const progressMs = this.#context.nowMs;
    work = {
      move,
      ends,
      isBusy: false,
      notBeforeMs: 0,
      progressMs,
      next: allKeys.from,
      copiedBytes: 0,
      isStored: false,
    };
    this.#works.set(move.id, work);
    return work;
  }

  #advance(work: Work): void {
    const { move } = work;
    const site = siteOfMove(this.#state, move);
    const reason = isUndecided(move) ? this.#whyGivenUp(work, site) : undefined;
    if (reason !== undefined) return this.#abort(work, reason);
    const hasNews = work.askedAtEvent !== undefined && work.askedAtEvent !== site?.eventsSettled;
    if (work.isBusy || (this.#context.nowMs < work.notBeforeMs && !hasNews)) return;
    work.askedAtEvent = undefined;
    if (site === undefined || !isUndecided(move)) return this.#end(work, site);
    if (move.phase === 'asking') this.#askSite(work);
    else if (move.source === undefined) this.#seal(work, site);
    else if (move.direction === 'out') this.#copyOut(work, site, move.source);
    else this.#copyIn(work, move.source);
  }

  #whyGivenUp({ move, progressMs, isStored }: Work, site: Site | undefined): string | undefined {
    if (site === undefined) return 'the site has left, or was removed';
    // Home needs nothing more of the site once it has the checkpoint.
    const isAtHome = move.direction === 'in' && (isStored || sealedCopyOf(this.#state, move)?.active !== undefined);
    if (site.link === undefined && !isAtHome) return 'the line to the site is cut';
    const { nowMs, settings } = this.#context;
    return nowMs - progressMs >= settings.migrationTimeoutMs ? overdue[move.phase] : undefined;
  }

  // ---- the phases ----

  #askSite(work: Work): void {
    const { move, ends } = work;
    const seal = (): void => this.#propose(work, { kind: 'siteMoveSeal', move: move.id });
    if (move.direction === 'out') {
      const mover = this.#moverOut(work, undefined);
      return mover && ends.call({ kind: 'mayArrive', ...mover }, isObject, this.#then(work, seal));
    }
    const onAgreed = this.#then<{ code?: unknown }>(work, ({ code }) => {
      const versions = this.#versionsOf(work, code);
      const mover = versions && this.#moverIn(work, versions);
      const reason = mover && whyUnplaceable(this.#state, this.#preview, mover, 'home');
      if (reason !== undefined) this.#abort(work, reason);
      else if (mover !== undefined) seal();
    });
    ends.call({ kind: 'mayLeave' }, isObject, onAgreed);
  }

  #seal(work: Work, site: Site): void {
    const { id: move, agent: name, direction } = work.move;
    if (direction === 'in' && !this.#isApplied(work, site, () => ({ kind: 'moveSeal', name, move }))) return;
    work.ends.readStep(
      this.#then(work, ({ epoch, sequence, code, receivers }) => {
        // A site could otherwise use up home's log indexes.
        if (epoch >= skippedIndexMax(this.#context.wallMs)) return this.#abort(work, `epoch ${epoch} is too high`);
        const reason = whyMisaddressed(this.#state, work.move, receivers);
        if (reason !== undefined) return this.#abort(work, reason);
        const version = versionOf(this.#state.agents.get(name) ?? {});
        const versions = direction === 'out' ? { version, homeVersion: version } : this.#versionsOf(work, code);
        const source = versions && { step: { epoch, sequence }, ...versions };
        if (source !== undefined) this.#propose(work, { kind: 'siteMoveCopy', move, source });
      }),
    );
  }

  #copyOut(work: Work, site: Site, { step }: MoveSource): void {
    const { id: move } = work.move;
    const arrive = (): MoveOrder | undefined => {
      const mover = this.#moverOut(work, step);
      return mover && { kind: 'moveArrive', move, ...mover };
    };
    if (!this.#isApplied(work, site, arrive)) return;
    if (!work.isStored) return this.#copy(work, step.sequence);
    const onAnswer = this.#then<{ hasLanded?: unknown }>(work, (answer) => {
      if (answer.hasLanded === true) this.#propose(work, { kind: 'siteMoveCommit', move });
      else this.#pause(work);
    });
    work.askedAtEvent = site.eventsSettled;
    work.ends.call({ kind: 'hasLanded' }, isObject, onAnswer);
  }

  #copyIn(work: Work, source: MoveSource): void {
    const { id: move } = work.move;
    const { step } = source;
    const copy = sealedCopyOf(this.#state, work.move);
    if (hasLanded(copy)) return this.#propose(work, { kind: 'siteMoveCommit', move });
    if (copy?.arrival !== undefined) return this.#copy(work, step.sequence);
    // The replicas of an earlier copy, of an aborted move, are still being fenced.
    if (copy !== undefined || this.#state.deletedAgents.has(work.move.agent)) return;
    const mover = this.#moverIn(work, source);
    if (mover === undefined) return;
    const above = step.epoch;
    if (above > this.#state.index) this.#log.propose({ kind: 'indexRaise', above });
    const agents = [{ ...mover.agent, step, marks: { sealedFor: move } }];
    this.#propose(work, { kind: 'agentsRestore', id: originOf(move), above, code: mover.code, agents });
  }

  #copy(work: Work, sequence: number): void {
    const onStored = this.#then<Results['restoreState']>(work, ({ next, copiedBytes, isStored }) => {
      const { nowMs } = this.#context;
      if (isStored) work.progressMs = nowMs + work.ends.sentBytes / landingBytesPerMs;
      else if (next > work.next || copiedBytes > work.copiedBytes) work.progressMs = nowMs;
      if (next === work.next) this.#pause(work);
      Object.assign(work, { next, copiedBytes, isStored });
    });
    work.ends.copyPiece(sequence, work.next, onStored);
  }

  /** Tells the site how the move was decided, and deletes home's copy if it is the spare one. */
  #end(work: Work, site: Site | undefined): void {
    const { id: move, agent: name, phase, direction } = work.move;
    const runs = (phase === 'switching') === (direction === 'out');
    const intent = site && this.#intentOf(work, site, () => ({ kind: 'moveEnd', name, move, runs }));
    const isOpen = site !== undefined && (intent?.outcome ?? 'pending') === 'pending';
    // After a commit, home's copy stays until the site confirms that the agent runs there.
    const isSpare = phase === 'aborting' || intent?.outcome === 'applied';
    if (work.isBusy) return;
    if (isSpare && sealedCopyOf(this.#state, work.move) !== undefined)
      return this.#propose(work, { kind: 'agentDelete', agent: name });
    if (isOpen) return;
    const doubt = intent?.outcome === 'applied' ? undefined : (intent?.reason ?? 'the site has left, or was removed');
    this.#propose(work, { kind: 'siteMoveEnd', move, doubt });
  }

  // ---- what moves ----

  /** Aborts the move if the agent is gone. */
  #moverOut(work: Work, step: MoveSource['step'] | undefined): Mover | undefined {
    const record = this.#state.agents.get(work.move.agent);
    const code = record && restoredCodeOf(this.#state, record);
    if (record === undefined || code === undefined) return void this.#abort(work, 'the agent is gone');
    return { agent: { ...restoredAgentOf(record, step), together: undefined }, code };
  }

  /**
   * The agent as it left home, with home's own code under the number that the checkpoint has for it. After an upgrade at
   * the site, the agent requires the image of that code.
   */
  #moverIn(work: Work, { version, homeVersion }: Omit<MoveSource, 'step'>): Mover | undefined {
    const { type: name = '', moved } = sitesOf(this.#state).ofAgent(work.move.agent)?.agent ?? {};
    const type = this.#state.types.get(name);
    const code = restoredCodeOf(this.#state, { type: name, version: homeVersion });
    if (moved === undefined || type === undefined || code === undefined)
      return void this.#abort(work, 'home no longer has its code');
    const left = { version: moved.version, capabilities: moved.agent.capabilities };
    const capabilities = capabilitiesAt(type, left, homeVersion);
    return { agent: { ...moved.agent, capabilities }, code: { ...code, version } };
  }

  /** Finds home's version of the code that the site reports. Home runs no code of a site, so it aborts without one. */
  #versionsOf(work: Work, code: unknown): Omit<MoveSource, 'step'> | undefined {
    const type = this.#state.types.get(sitesOf(this.#state).ofAgent(work.move.agent)?.agent.type ?? '');
    const theirs = code as TypeCode;
    const isSame = (own: TypeCode): boolean => isSameCode(own, theirs) && own.interpreter === theirs.interpreter;
    const version = isObject(code) && isIndex(code.version) ? Number(code.version) : 0;
    const homeVersion = type !== undefined && version > 0 ? versionWith(type, isSame) : undefined;
    if (homeVersion !== undefined) return { version, homeVersion };
    return void this.#abort(work, 'it runs other code at the site than home has; upgrade its type at home first');
  }

  // ---- single steps ----

  /** The directive of the current phase, which is queued if home's log does not have it yet. */
  #intentOf(work: Work, site: Site, orderOf: () => MoveOrder | undefined): DirectiveView | undefined {
    // No user's key has this form.
    const request = `~move:${work.move.id}:${work.move.phase}`;
    work.intent = directivesOf(site).find((intent) => intent.request === request) ?? work.intent;
    // The log would refuse the directive again and again while the queue of a cut connection is full.
    const order = work.intent === undefined && site.pending.length < siteLimits.pendingMax ? orderOf() : undefined;
    const origin = this.#context.start;
    if (order !== undefined) this.#propose(work, { kind: 'intentAccept', site: site.name, order, origin, request });
    return work.intent;
  }

  /** Aborts the move if the site has refused the directive. */
  #isApplied(work: Work, site: Site, orderOf: () => MoveOrder | undefined): boolean {
    const { outcome = 'pending', reason = '' } = this.#intentOf(work, site, orderOf) ?? {};
    if (outcome !== 'pending' && outcome !== 'applied') this.#abort(work, reason);
    return outcome === 'applied';
  }

  /** Makes the work wait for an outcome. An error aborts the move, or leads to another attempt. */
  #then<T>(work: Work, onResult: (result: T) => void): Reply<T> {
    work.isBusy = true;
    return (outcome) => {
      if (this.#works.get(work.move.id) !== work) return;
      work.isBusy = false;
      if (outcome.ok) return onResult(outcome.result);
      this.#pause(work);
      if (final.has(outcome.error.code)) this.#abort(work, reasonOf(outcome.error));
    };
  }

  #pause(work: Work): void {
    work.notBeforeMs = this.#context.nowMs + this.#context.settings.tickMs;
  }

  #propose(work: Work, draft: Draft): void {
    const done = this.#then<undefined>(work, () => {});
    this.#log.propose(draft, (result) => done(result.ok ? { ok: true, result: undefined } : result));
  }

  #abort({ move }: Work, reason: string): void {
    if (!isUndecided(move)) return;
    this.#log.proposeOnce('siteMoveAbort', String(move.id), { kind: 'siteMoveAbort', move: move.id, reason });
  }
}
