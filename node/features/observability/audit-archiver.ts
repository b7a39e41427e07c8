import { nodeCodeSource } from '../../agents/model/node-code.ts';
import { commandTaskId, kindOf } from '../../agents/model/task.ts';
import { createSystemAgent } from '../../agents/requests/system-agents.ts';
import type { Operation } from '../../kernel/interface/operation.ts';
import { type ConclaveError } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Kernel } from '../../kernel/module.ts';
import type { Result } from '../../kernel/state/applied.ts';
import { toBytes } from '../../lib/text.ts';
import { archiveName } from './audit-archive.ts';
import { type AuditTrail, type ChangeId, idOf, type StoredChange } from './audit-trail.ts';

/** The archive has these changes on a majority of its replicas. */
export interface ArchivedCommand {
  kind: 'auditArchived';
  ids: ChangeId[];
}

const batchMax = 500;
/** In characters, each of which takes at most six bytes of a payload. */
const batchLengthMax = 100_000;
const ttlMs = 10_000;

/**
 * Stores changes in the archive: first a task, then a command that takes them out of the state. Both may be repeated, so a
 * new leader simply begins again.
 */
export function archive(
  { context, log, ask }: Pick<Kernel<unknown>, 'context' | 'log' | 'ask'>,
  changes: readonly StoredChange[],
  done: (result: Result) => void,
): void {
  // The index alone would repeat after a failed attempt, whose batch may have been another.
  const task = commandTaskId(`${log.state.index}-${Math.floor(context.random() * 2 ** 48)}`);
  ask({ type: 'task', agent: archiveName, task, payload: toBytes(JSON.stringify(changes)), ttlMs }, (stored) => {
    if (stored.ok) log.propose({ kind: 'auditArchived', ids: changes.map(idOf) }, done);
    else done(stored);
  });
}

/** The leader's loop that moves the oldest changes of the audit trail into the archive. */
export class AuditArchiver {
  readonly #kernel: Pick<Kernel<AuditTrail>, 'state' | 'context' | 'log' | 'ask'>;
  #isBusy = false;

  constructor(kernel: Pick<Kernel<AuditTrail>, 'state' | 'context' | 'log' | 'ask'>) {
    this.#kernel = kernel;
  }

  /** Moves a batch if the state has too many changes. After a failure, the next call tries again. */
  look(): void {
    const { state: trail, context, log } = this.#kernel;
    if (this.#isBusy || trail.size <= context.settings.auditBufferMax || !log.mayLead()) return;
    this.#isBusy = true;
    const batch = this.#oldest(Math.min(batchMax, trail.size - Math.floor(context.settings.auditBufferMax / 2)));
    archive(this.#kernel, batch, ({ ok }) => {
      this.#isBusy = false;
      if (ok) this.look();
    });
  }

  #oldest(count: number): StoredChange[] {
    const batch: StoredChange[] = [];
    let length = 0;
    for (const change of this.#kernel.state.stored().take(count)) {
      const [, , kind, text, requester] = change;
      batch.push(change);
      length += kind.length + text.length + requester.length;
      if (length >= batchLengthMax) break;
    }
    return batch;
  }

  /**
   * Has the leader create the archive for the first batch, so that a cluster with few changes has none. Returns the answer
   * to the task, which is then sent again; undefined if the operation creates no archive here.
   */
  create(agent: string, operation: Operation): ConclaveError | undefined {
    const { log } = this.#kernel;
    const isBatch = agent === archiveName && operation.type === 'task' && kindOf(operation.task).type === 'command';
    if (!isBatch || !log.mayLead()) return undefined;
    const source = nodeCodeSource('observability', {});
    // The state of every node grows while the archive does not run, so it is never preempted.
    return createSystemAgent(log, { agent, agentType: archiveName, source, priority: limits.agentPriorityMax });
  }
}
