import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { ErrorBody, ErrorCode } from '../../node/kernel/model/errors.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { Plan } from '../faults/plan.ts';
import { retried } from '../world/clients.ts';

/** Much longer than a request takes in a healthy cluster, even while agents move, on machines that are not slow. */
const promptMs = 5_000;
const shortBacklogMax = 4;
const slowSyncMs = 40;

/** The factor by which a plan slows all work, by its processors and by limits far below those of real nodes. */
export function slownessOf({ settings, processor, disk }: Plan): number {
  const { copyPieceBytes, stateChunkBytes, copiesMax } = { ...defaultSettings, ...settings };
  // Rows in tiny pieces or entries take a round trip and a sync for every few of them.
  const areCopiesSlow = copyPieceBytes < 1_000 || (stateChunkBytes < 1_000 && (disk.syncMsMax ?? 0) >= slowSyncMs);
  // A replica that receives one state at a time lets the copies of other agents wait.
  const doCopiesWait = copiesMax < defaultSettings.copiesMax;
  return (areCopiesSlow ? 2 : 1) * (doCopiesWait ? 2 : 1) * (processor?.slowness ?? 1);
}

/**
 * Whether the log commits only a few entries a second: one in each message, among nodes that wait for a slow processor. The
 * moves of a drain then fill its backlog, and requests wait behind them beyond their deadlines.
 */
const isLogSlow = ({ settings, processor }: Plan): boolean =>
  settings?.consensusLimits?.entriesPerMessageMax === 1 && (processor?.slowness ?? 1) > 1;

/** The threads that a drain starts can occupy a slow processor for longer than a drawn request timeout, ms. */
function shortTimeoutMsOf({ settings, processor }: Plan): number | undefined {
  const timeoutMs = settings?.operationTimeoutMs ?? defaultSettings.operationTimeoutMs;
  return (processor?.slowness ?? 1) > 1 && timeoutMs < promptMs ? timeoutMs : undefined;
}

const overload: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['backlogFull', 'deadlineExceeded', 'outcomeUnknown']);

/** The delays and errors that a plan's settings make legitimate. */
export interface PromptAllowances {
  /** Factor by which all work takes longer. */
  slowness?: number;
  /** False if queues are so short that a healthy cluster turns tasks away, or lets them wait for their next attempt. */
  judgesTasks?: boolean;
  /** See `isLogSlow`. */
  mayBeOverloaded?: boolean;
  /** The leader may have so few uncommitted entries that the moves of one drain take them all. */
  hasShortBacklog?: boolean;
  /** Time after which a move to or from a site is answered while it waits for capacity or for a link, ms. */
  moveWaitMs?: number;
  /** See `shortTimeoutMsOf`. */
  shortTimeoutMs?: number | undefined;
}

export const allowancesOf = (plan: Plan): PromptAllowances => ({
  slowness: slownessOf(plan),
  mayBeOverloaded: isLogSlow(plan),
  hasShortBacklog: (plan.settings?.consensusLimits?.backlogEntriesMax ?? Number.POSITIVE_INFINITY) <= shortBacklogMax,
  shortTimeoutMs: shortTimeoutMsOf(plan),
});

/**
 * In a healthy cluster, every node answers every request soon, and none ends with an error that asks the client to
 * retry. Clients that retry would hide what is still broken.
 */
export class Prompt implements Checker {
  readonly name = 'eventually-prompt';
  readonly #nowMs: () => number;
  readonly #allowances: PromptAllowances;
  /** By request, when it was sent, ms. */
  readonly #askedMs = new Map<string, number>();
  #isHealthy = false;

  constructor(nowMs: () => number, allowances: PromptAllowances = {}) {
    this.#nowMs = nowMs;
    this.#allowances = { ...allowances };
  }

  /** Adds allowances that only a workload knows. */
  allow(allowances: PromptAllowances): void {
    Object.assign(this.#allowances, allowances);
  }

  /** The cluster is healthy from now on. */
  begin(): void {
    this.#isHealthy = true;
  }

  /** The cluster is disturbed again, which may also affect the requests under way. */
  end(): void {
    this.#isHealthy = false;
    this.#askedMs.clear();
  }

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (operation.type === 'task' && this.#allowances.judgesTasks === false) return;
    // Some clients have short deadlines, and a move may take longer.
    const isPatient = !('ttlMs' in operation) || operation.ttlMs >= promptMs;
    // No client waits for the webhook's sender, whose request runs into its deadline if the node no longer leads.
    if (this.#isHealthy && isPatient && operation.type !== 'webhookNext') this.#askedMs.set(request, this.#nowMs());
  }

  answered(node: NodeId, request: string, { type }: Operation, outcome: Outcome): void {
    const askedMs = this.#askedMs.get(request);
    if (askedMs === undefined) return;
    this.#askedMs.delete(request);
    const {
      slowness = 1,
      mayBeOverloaded,
      hasShortBacklog,
      moveWaitMs = 0,
      shortTimeoutMs = Infinity,
    } = this.#allowances;
    const tookMs = this.#nowMs() - askedMs;
    const text = `the cluster is healthy, and ${node} answers the request ${request} (${type})`;
    const waitsMs = type === 'siteMove' ? moveWaitMs : 0;
    // A drain may change the leader while a move waits. The new leader restarts the wait, so the request may time out.
    const isExcused = ({ code, details }: ErrorBody): boolean =>
      (hasShortBacklog === true && code === 'backlogFull' && details['what'] === 'decisions') ||
      (waitsMs > 0 && code === 'outcomeUnknown') ||
      ((mayBeOverloaded === true || tookMs >= shortTimeoutMs) && overload.has(code));
    if (!outcome.ok && retried.has(outcome.error.code) && !isExcused(outcome.error))
      throw new Violation(this.name, `${text} with ${outcome.error.code}`);
    if (tookMs > waitsMs + promptMs * slowness)
      throw new Violation(this.name, `${text} after ${Math.round(tookMs)} ms`);
  }
}
