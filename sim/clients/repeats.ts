import type { Observer } from '../engine/checker.ts';
import type { AcknowledgedTasks } from '../oracle/acknowledged-tasks.ts';
import { ForgottenResults } from '../oracle/forgotten-results.ts';
import type { LoweredLimits } from '../oracle/lowered-limits.ts';

/**
 * Tells the checkers of counter agents when a task runs again after its result was forgotten. Only the tasks of clients
 * may do that: messages and timers do not depend on `resultsMax`.
 */
export function excusingRepeats(
  agents: readonly string[],
  limits: LoweredLimits,
  oracle: AcknowledgedTasks,
  log: { leaveOut(agent: string): void } | undefined,
): Observer {
  const forgotten = new ForgottenResults(agents, limits.values.resultsMax);
  forgotten.onRepeated = (agent, task) => {
    const [, serial] = /^task-(\d+)$/.exec(task) ?? [];
    if (serial === undefined) return;
    for (const owner of oracle.repeated(agent, Number(serial))) log?.leaveOut(owner);
  };
  return forgotten;
}
