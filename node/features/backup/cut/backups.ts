import { reportLocally } from '../../../kernel/interface/context.ts';
import type { Done, Outcome } from '../../../kernel/interface/operation.ts';
import { type ErrorBody, errors, refusal } from '../../../kernel/model/errors.ts';
import type { Kernel } from '../../../kernel/module.ts';
import { nameOf } from '../../../kernel/state/member-name.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import { backupErrors } from '../codes.ts';
import { backupLimits } from '../limits.ts';
import type { Input } from '../operations.ts';
import type { BackupState } from '../state.ts';
import { type AttemptInit, type AttemptOutcome, CutAttempt } from './cut-attempt.ts';
import { cutTimes } from './cut-times.ts';
import { Pins } from './pins.ts';

/** A request for a backup that has no cut yet. */
interface Wanted {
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

const namedMax = 20;
const renewEveryMs = backupLimits.leaseMs / 6;

const failure = (reason: string): ErrorBody => refusal(backupErrors.backupFailed({ reason })).error;

/** The backups that are taken through this node, and its part in those of all nodes. */
export class Backups {
  readonly pins: Pins;
  readonly #kernel: Kernel<BackupState>;
  /** By request. */
  readonly #wanted = new Map<string, Wanted>();
  /** The backups that are being read, by id. */
  readonly #open = new Map<string, { attempt: CutAttempt; renewMs: number; untilMs: number }>();

  constructor(kernel: Kernel<BackupState>) {
    this.#kernel = kernel;
    this.pins = new Pins(kernel);
  }

  /** A request that is known is a repetition. */
  begin(request: string, { partial, hasLinkKeys, ttlMs }: Input<'backupBegin'>, done: Done<'backupBegin'>): void {
    if (this.#wanted.has(request)) return;
    const max = backupLimits.takenMax;
    if (this.#wanted.size + this.#open.size >= max)
      return done(refusal(errors.backlogFull({ what: 'backups through this node', max })));
    const { nowMs, settings } = this.#kernel.context;
    const wanted: Wanted = {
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
    this.#wanted.set(request, wanted);
    this.#attempt(request, wanted);
  }

  end(backup: string): Outcome<'backupEnd'> {
    this.#open.get(backup)?.attempt.end();
    this.#open.delete(backup);
    return { ok: true, result: {} };
  }

  /** A death makes every attempt void, so no message has to wait for the dead node's answer. */
  onDead(node: NodeId): void {
    for (const { attempt } of this.#wanted.values()) attempt?.fail(`${nameOf(this.#kernel.log.state, node)} has died`);
  }

  /** An attempt that has to fail would hold messages back for nothing. */
  #whyNotNow(): string | undefined {
    const { context, log } = this.#kernel;
    const { state } = log;
    if (!log.hearsQuorum() || state.sessionOf(context.self, context.start) === undefined)
      return `${context.profile.name} is no member that hears a leader with a majority`;
    const restoring = this.#kernel.state.whyIncomplete();
    if (restoring !== undefined) return restoring;
    const away = state.alive().find(({ node }) => !this.#kernel.hasRoute(node));
    return away && `${context.profile.name} cannot reach ${away.profile.name}`;
  }

  #attempt(request: string, wanted: Wanted): void {
    const reason = this.#whyNotNow();
    if (reason !== undefined) {
      wanted.error = failure(reason);
      return;
    }
    wanted.attempts += 1;
    const { context, log, ask } = this.#kernel;
    const init = { context, state: log.state, ask: ask as AttemptInit['ask'], hasLinkKeys: wanted.hasLinkKeys };
    const attempt: CutAttempt = new CutAttempt(`${request}-${wanted.attempts}`, init, (outcome) =>
      this.#onAttempt(request, wanted, attempt, outcome),
    );
    wanted.attempt = attempt;
    attempt.begin();
  }

  #onAttempt(request: string, wanted: Wanted, attempt: CutAttempt, outcome: AttemptOutcome): void {
    const { context } = this.#kernel;
    const { nowMs } = context;
    wanted.attempt = undefined;
    wanted.nextMs = nowMs + cutTimes(context.settings).pauseMs;
    if (!outcome.ok) {
      wanted.error = outcome.error;
      return;
    }
    const { cut, isFinal } = outcome;
    const { missing, index } = cut;
    const mayLack = wanted.partialFromMs !== undefined && (isFinal || nowMs >= wanted.partialFromMs);
    if (missing.length > 0 && !mayLack) {
      attempt.end();
      wanted.error = refusal(
        backupErrors.agentsUnreadable({ agents: missing.slice(0, namedMax), count: missing.length }),
      ).error;
      if (isFinal) this.#answer(request, { ok: false, error: wanted.error });
      return;
    }
    this.#open.set(attempt.id, { attempt, renewMs: nowMs + renewEveryMs, untilMs: nowMs + backupLimits.durationMsMax });
    reportLocally(context, 'backupBegan', `a backup of log index ${index} is read through this node`, { index });
    this.#answer(request, { ok: true, result: cut });
  }

  #answer(request: string, outcome: Outcome<'backupBegin'>): void {
    const wanted = this.#wanted.get(request);
    this.#wanted.delete(request);
    wanted?.attempt?.end();
    wanted?.done(outcome);
  }

  tick(): void {
    const { nowMs } = this.#kernel.context;
    this.pins.tick();
    for (const [request, wanted] of this.#wanted) {
      if (nowMs >= wanted.deadlineMs) this.#answer(request, { ok: false, error: wanted.error });
      else if (wanted.attempt !== undefined) wanted.attempt.tick();
      else if (nowMs >= wanted.nextMs) this.#attempt(request, wanted);
    }
    for (const [backup, open] of this.#open) {
      if (nowMs >= open.untilMs) this.end(backup);
      else if (nowMs >= open.renewMs) {
        open.renewMs = nowMs + renewEveryMs;
        open.attempt.renew();
      }
    }
  }
}
