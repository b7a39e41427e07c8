import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { type Migration, targetIsFull } from '../model/migration.ts';
import { windDown } from '../model/node-code.ts';
import type { Replication } from '../replication/replication.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';
import type { AgentHistory } from './agent-history.ts';
import type { InstanceEvents } from './assignment.ts';
import type { CodeHost, InstanceRunner } from './instance-runner.ts';

interface HandoverInit {
  context: Context;
  agent: string;
  replication: Pick<
    Replication,
    'prepare' | 'pump' | 'ackedBy' | 'copiedBy' | 'isRefusedBy' | 'durableSequence' | 'stateBytes'
  >;
  history: Pick<AgentHistory, 'sequence'>;
  tasks: Pick<AgentTasks, 'activity' | 'view' | 'pump'>;
  windDown: Pick<WindDown, 'want' | 'isWaiting'>;
  /** Hears that the target is prepared, or why it cannot be. */
  leader: Pick<InstanceEvents, 'prepared'>;
}

/** The first pause may begin when the target is at most this many steps behind: one message carries them. */
const behindMax = 64;
/** How often `behindMax` may double. */
const doublingsMax = 8;
/**
 * After a pause that was too short, the next one may last this many times as long, up to `pauseMsMax`, which limits how
 * long a client waits, ms.
 */
const longer = 4;
const pauseMsMax = 8_000;

/**
 * The source side of a live migration. The target gets the state as a non-voting replica while the agent keeps running.
 * Once the target has the state and a runner, and `WindDown` is done, the agent pauses: it starts no new task. When its
 * last step is durable and on the target, the leader is told to switch over. The first pause lasts at most
 * `handoverHoldMs` from when the agent is idle. If the leader does not answer, or the target does not catch up in time,
 * the agent resumes and the handover is retried.
 *
 * If the state changes faster than it can be copied, the target never catches up. So each time the target has made
 * progress and is still too far behind, the lag at which a pause may begin doubles. Only a pause in which the last
 * steps did not arrive lengthens the next one: the first is as short as possible, in case the connection is lost just
 * then.
 */
export class Handover {
  readonly #init: HandoverInit;
  #migration: Migration | undefined;
  #isTargetReady = false;
  /** The target's report for a move that this host's log does not have yet. The target would repeat it only after 500 ms. */
  #early: { from: NodeId; report: MessageOf<'prepared'> } | undefined;
  #holds = false;
  #pausedSinceMs: number | undefined;
  #behindMax = behindMax;
  /** The step that the target had when it was last too far behind. */
  #laggingStep = -1;
  #pauseMs = 0;
  #notBeforeMs = 0;
  /** The target must have this step before the next pause. */
  #notBefore = 0;
  #reportedMs = Number.NEGATIVE_INFINITY;

  constructor(init: HandoverInit) {
    this.#init = init;
  }

  /** The agent is paused: it must take no new task. */
  get holds(): boolean {
    return this.#holds;
  }

  get #isIdle(): boolean {
    return this.#init.tasks.activity === 'idle';
  }

  /** Follows the log: a move has begun, has ended, or was replaced by another. */
  follow(migration: Migration | undefined): void {
    if (this.#migration?.since === migration?.since) return;
    this.#migration = migration;
    this.#isTargetReady = false;
    this.#behindMax = behindMax;
    this.#laggingStep = -1;
    this.#pauseMs = this.#init.context.settings.handoverHoldMs;
    this.#notBeforeMs = 0;
    this.#notBefore = 0;
    const { replication } = this.#init;
    replication.prepare(migration?.target);
    replication.pump();
    this.#resume();
    const early = this.#early;
    this.#early = undefined;
    if (early !== undefined) this.onPrepared(early.from, early.report);
  }

  /** The task that has to end before the agent can be switched over; undefined when the handover waits for no task. */
  get waitsForTask(): string | undefined {
    if (this.#migration !== undefined && !this.#holds && this.#init.windDown.isWaiting) return windDown.task;
    return this.#holds && !this.#isIdle ? this.#init.tasks.view().running?.task : undefined;
  }

  /** How many bytes of the state the target has, of `bytes` in total; undefined when no move is in progress. */
  progress(): { copied: number; bytes: number; task: string | undefined } | undefined {
    if (this.#migration === undefined) return undefined;
    const bytes = this.#init.replication.stateBytes;
    const { replication } = this.#init;
    const { target } = this.#migration;
    const copied = replication.ackedBy(target) >= 0 ? bytes : replication.copiedBy(target);
    return { copied: Math.min(copied, bytes), bytes, task: this.waitsForTask };
  }

  /** The target reports that its runner for the agent is ready, or why it is not. */
  onPrepared(from: NodeId, report: MessageOf<'prepared'>): void {
    const { since, reason } = report;
    const { target, since: mine } = this.#migration ?? {};
    if (since > (mine ?? 0)) this.#early = { from, report };
    if (from !== target || since !== mine) return;
    if (reason === '') this.#isTargetReady = true;
    else this.#report(since, 0, reason);
    this.look();
  }

  /** Checks whether the handover can continue. Called after every event that may allow it. */
  look(): void {
    if (this.#migration === undefined) return;
    const { target, since } = this.#migration;
    const { context, replication } = this.#init;
    const { nowMs } = context;
    const { sequence } = this.#init.history;
    // An agent that stays on this node waits for capacity: the failure of an upgrade would be blamed on the new
    // version.
    if (target !== context.self && replication.isRefusedBy(target))
      return this.#reportIfDue(since, replication.stateBytes, targetIsFull);
    if (!this.#isTargetReady) return;
    const acked = replication.ackedBy(target);
    if (acked < 0) return;
    this.#init.windDown.want();
    if (!this.#holds) {
      if (this.#init.windDown.isWaiting) return;
      if (nowMs < this.#notBeforeMs || acked < this.#notBefore) return;
      if (sequence - acked > this.#behindMax) return this.#allowMoreLag(acked);
      this.#holds = true;
    }
    if (!this.#isIdle) return;
    this.#pausedSinceMs ??= nowMs;
    if (acked < sequence || replication.durableSequence() < sequence || this.#init.windDown.isWaiting) return;
    this.#reportIfDue(since, replication.stateBytes, '');
  }

  /** Doubles the distance at which a pause may begin, once each time that the target has made progress. */
  #allowMoreLag(acked: number): void {
    if (acked === this.#laggingStep) return;
    this.#laggingStep = acked;
    this.#behindMax = Math.min(2 * this.#behindMax, behindMax * 2 ** doublingsMax);
  }

  /** A new leader has not heard that the target is prepared. */
  repeatReport(): void {
    this.#reportedMs = Number.NEGATIVE_INFINITY;
    this.look();
  }

  #reportIfDue(since: number, bytes: number, reason: string): void {
    const { nowMs, settings } = this.#init.context;
    if (nowMs - this.#reportedMs >= settings.retryIntervalMs) this.#report(since, bytes, reason);
  }

  #report(since: number, bytes: number, reason: string): void {
    const { context, agent, leader } = this.#init;
    this.#reportedMs = context.nowMs;
    leader.prepared({ agent, since, bytes, reason });
  }

  tick(): void {
    const { nowMs } = this.#init.context;
    if (this.#pausedSinceMs !== undefined && nowMs - this.#pausedSinceMs >= this.#pauseMs) this.#postpone();
    this.look();
  }

  /** Ends a pause that lasted too long. */
  #postpone(): void {
    const { context, agent, replication } = this.#init;
    const { target = '' } = this.#migration ?? {};
    const { sequence } = this.#init.history;
    const lacks = Math.max(0, sequence - replication.ackedBy(target));
    const why = whyPostponed(lacks, replication.durableSequence() >= sequence);
    const text = `${agent} stays on its host, because ${why}; the move is tried again`;
    reportLocally(context, 'handoverPutOff', text, { agent, target, lacks });
    this.#notBeforeMs = context.nowMs + context.settings.handoverHoldMs;
    this.#notBefore = sequence;
    if (lacks > 0) this.#pauseMs = Math.min(longer * this.#pauseMs, pauseMsMax);
    this.#resume();
  }

  #resume(): void {
    const held = this.#holds;
    this.#holds = false;
    this.#pausedSinceMs = undefined;
    this.#reportedMs = Number.NEGATIVE_INFINITY;
    if (held) this.#init.tasks.pump();
  }
}

/** `lacks`: the number of steps that the target does not have. */
function whyPostponed(lacks: number, isDurable: boolean): string {
  if (lacks > 0) return 'its target did not receive its last changes';
  return isDurable ? 'the leader did not confirm the switch' : 'too few of its holders received its last changes';
}

const requestPrefix = 'wind-down ';
/** After the limit, new calls are held for this much longer. A move that has not happened by then no longer holds them up. */
const holdAfterLimitMs = 10_000;

/** The agent whose code has answered, if the request of a query is that of a wind-down. */
export const agentWindingDown = (request: string): string | undefined =>
  request.startsWith(requestPrefix) ? request.split(' ')[1] : undefined;

/**
 * Lets the model calls of a flow agent finish before the agent leaves this process, which would pay for them again. They
 * run outside of tasks, so the core asks the code by a query, which the code answers once no call is open. The query
 * is also a lease during which the code sends no new call. So nothing has to be undone when a move is given up.
 */
export class WindDown {
  readonly #context: Context;
  readonly #instance: Pick<CodeHost, 'name' | 'assignment'>;
  readonly #runner: Pick<InstanceRunner, 'epoch' | 'isReady' | 'starts'>;
  #sinceMs = 0;
  #wantedMs = Number.NEGATIVE_INFINITY;
  #askedMs = Number.NEGATIVE_INFINITY;
  #deadlineMs = 0;
  /** The latest request that was sent, and the latest that the code has answered. */
  #asked = '';
  #answered = '';

  constructor(
    context: Context,
    instance: Pick<CodeHost, 'name' | 'assignment'>,
    runner: Pick<InstanceRunner, 'epoch' | 'isReady' | 'starts'>,
  ) {
    this.#context = context;
    this.#instance = instance;
    this.#runner = runner;
  }

  /** Whether a wind-down is in progress, and has neither found the code without open calls nor reached its limit. */
  get isWaiting(): boolean {
    return (
      this.#isWanted &&
      this.#answered !== this.#request &&
      this.#runner.isReady &&
      this.#context.nowMs < this.#deadlineMs
    );
  }

  get #isWanted(): boolean {
    return this.#context.nowMs - this.#wantedMs < windDown.leaseMs / 2;
  }

  /** An answer to an earlier wind-down, or of code that has started again, says nothing about the calls that have begun since. */
  get #request(): string {
    return `${requestPrefix}${this.#instance.name} ${this.#sinceMs} ${this.#runner.starts}`;
  }

  /** Begins or continues the wind-down. Call it at each tick while the agent is about to leave. */
  want(deadlineMs = Number.POSITIVE_INFINITY): void {
    const { name: agent, assignment } = this.#instance;
    if (!this.#context.modules.nodeCodeIn(assignment.source)?.windsDown) return;
    const { nowMs, out } = this.#context;
    if (!this.#isWanted) {
      this.#sinceMs = nowMs;
      this.#deadlineMs = nowMs + windDown.waitMsMax;
    }
    this.#wantedMs = nowMs;
    this.#deadlineMs = Math.min(this.#deadlineMs, deadlineMs);
    const isDue = this.#asked !== this.#request || nowMs - this.#askedMs >= windDown.leaseMs / 4;
    if (!isDue || !this.#runner.isReady || nowMs > this.#deadlineMs + holdAfterLimitMs) return;
    this.#asked = this.#request;
    this.#askedMs = nowMs;
    const { question } = windDown;
    out.push({ type: 'queryAgent', agent, epoch: this.#runner.epoch, request: this.#request, question });
  }

  onAnswered(request: string): void {
    if (request === this.#request) this.#answered = request;
  }
}
