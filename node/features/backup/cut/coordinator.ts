import { reportLocally } from '../../../kernel/interface/context.ts';
import type { Done, Outcome } from '../../../kernel/interface/operation.ts';
import { type ErrorBody, errors, refusal } from '../../../kernel/model/errors.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { nameOf } from '../../../kernel/state/members.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { backupErrors } from '../codes.ts';
import { backupLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import type { BackupState } from '../state.ts';
import { cutTimes } from './cut.ts';
import { type AttemptInit, type AttemptOutcome, CutAttempt } from './cut-attempt.ts';

/** A request for a backup that has no cut yet. */
interface PendingBackup {
  done: Done<'backupBegin'>;
  /** From when on a cut counts that lacks agents which may be back soon; undefined unless it may be partial. */
  partialFromMs: number | undefined;
  hasLinkKeys: boolean;
  deadlineMs: number;
  attempt: CutAttempt | undefined;
  attempts: number;
  nextMs: number;
  /** Why there is no cut so far. */
  error: ErrorBody;
}

/** A backup that is being read. */
interface OpenBackup {
  attempt: CutAttempt;
  renewMs: number;
  /** When its reader last asked for a piece. */
  readMs: number;
  untilMs: number;
}

const namedMax = 20;
const renewEveryMs = backupLimits.leaseMs / 6;

const failure = (reason: string): ErrorBody => refusal(backupErrors.backupFailed({ reason })).error;

/** Coordinates the backups that are requested at this node: retries attempts, and renews the pins while a backup is read. */
export class Coordinator {
  readonly #kernel: Kernel<BackupState>;
  /** By request. */
  readonly #pending = new Map<string, PendingBackup>();
  /** By id. */
  readonly #open = new Map<string, OpenBackup>();

  constructor(kernel: Kernel<BackupState>) {
    this.#kernel = kernel;
  }

  /** A retry of a pending request is ignored. */
  begin(request: string, { partial, hasLinkKeys, ttlMs }: Input<'backupBegin'>, done: Done<'backupBegin'>): void {
    if (this.#pending.has(request)) return;
    const max = backupLimits.takenMax;
    if (this.#pending.size + this.#open.size >= max)
      return done(refusal(errors.backlogFull({ what: 'backups through this node', max })));
    const { nowMs, settings } = this.#kernel.context;
    const pending: PendingBackup = {
      done,
      hasLinkKeys: hasLinkKeys === true,
      partialFromMs: partial ? nowMs + ttlMs / 2 : undefined,
      // Before the request's own time is up, so that its error says why.
      deadlineMs: nowMs + ttlMs - 2 * settings.tickMs,
      attempt: undefined,
      attempts: 0,
      nextMs: nowMs,
      error: failure('the nodes did not answer in time'),
    };
    this.#pending.set(request, pending);
    this.#attempt(request, pending);
  }

  end(backup: string): Outcome<'backupEnd'> {
    this.#open.get(backup)?.attempt.end();
    this.#open.delete(backup);
    return { ok: true, result: {} };
  }

  /** Returns the node that has a piece. The question shows that the reader has not stalled. */
  routePiece({ backup, node }: Input<'backupPiece'>): NodeId {
    const open = this.#open.get(backup);
    if (open !== undefined) open.readMs = this.#kernel.context.nowMs;
    return node;
  }

  /** A death makes every attempt void, so no message has to wait for the dead node's answer. */
  onDead(node: NodeId): void {
    for (const { attempt } of this.#pending.values()) attempt?.fail(`${nameOf(this.#kernel.log.state, node)} has died`);
  }

  /** An attempt that has to fail would hold messages back for nothing. */
  #whyNotNow(): string | undefined {
    const { context, log } = this.#kernel;
    const { state } = log;
    if (!log.hearsQuorum() || state.sessionOf(context.self, context.start) === undefined)
      return `${context.profile.name} is no member that hears a leader with a majority`;
    const restoring = this.#kernel.state.whyIncomplete();
    if (restoring !== undefined) return restoring;
    const away = state.alive().find(({ node }) => this.#kernel.rpc.hops.to(node) === undefined);
    return away && `${context.profile.name} cannot reach ${away.profile.name}`;
  }

  #attempt(request: string, pending: PendingBackup): void {
    const reason = this.#whyNotNow();
    if (reason !== undefined) {
      pending.error = failure(reason);
      return;
    }
    pending.attempts += 1;
    const { context, log, ask } = this.#kernel;
    const init = { context, state: log.state, ask: ask as AttemptInit['ask'], hasLinkKeys: pending.hasLinkKeys };
    const attempt: CutAttempt = new CutAttempt(`${request}-${pending.attempts}`, init, (outcome) =>
      this.#onAttempt(request, pending, attempt, outcome),
    );
    pending.attempt = attempt;
    attempt.begin();
  }

  #onAttempt(request: string, pending: PendingBackup, attempt: CutAttempt, outcome: AttemptOutcome): void {
    const { context } = this.#kernel;
    const { nowMs } = context;
    pending.attempt = undefined;
    pending.nextMs = nowMs + cutTimes(context.settings).pauseMs;
    if (!outcome.ok) {
      pending.error = outcome.error;
      return;
    }
    const { cut, isFinal } = outcome;
    const { missing, index } = cut;
    const mayLack = pending.partialFromMs !== undefined && (isFinal || nowMs >= pending.partialFromMs);
    if (missing.length > 0 && !mayLack) {
      attempt.end();
      pending.error = refusal(
        backupErrors.agentsUnreadable({ agents: missing.slice(0, namedMax), count: missing.length }),
      ).error;
      if (isFinal) this.#answer(request, { ok: false, error: pending.error });
      return;
    }
    const untilMs = nowMs + backupLimits.durationMsMax;
    this.#open.set(attempt.id, { attempt, renewMs: nowMs + renewEveryMs, readMs: nowMs, untilMs });
    reportLocally(context, 'backupBegan', `a backup of log index ${index} is read through this node`, { index });
    this.#answer(request, { ok: true, result: cut });
  }

  #answer(request: string, outcome: Outcome<'backupBegin'>): void {
    const pending = this.#pending.get(request);
    this.#pending.delete(request);
    pending?.attempt?.end();
    pending?.done(outcome);
  }

  tick(): void {
    const { nowMs } = this.#kernel.context;
    for (const [request, pending] of this.#pending) {
      if (nowMs >= pending.deadlineMs) this.#answer(request, { ok: false, error: pending.error });
      else if (pending.attempt !== undefined) pending.attempt.tick();
      else if (nowMs >= pending.nextMs) this.#attempt(request, pending);
    }
    for (const [backup, open] of this.#open) {
      if (nowMs >= Math.min(open.untilMs, open.readMs + backupLimits.idleMsMax)) this.end(backup);
      else if (nowMs >= open.renewMs) {
        open.renewMs = nowMs + renewEveryMs;
        open.attempt.renew();
      }
    }
  }
}
