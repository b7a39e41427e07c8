import { RowsDamaged } from '../../../lib/rows/rows.ts';
import type { FlowPorts } from './ports.ts';

/** Does work that may read rows. Returns undefined if the agent has stopped, before or because of it. */
export type Guard = <T>(work: () => T) => T | undefined;

/**
 * A read throws when the instance has lost its rows, and the node is then about to stop it. Outside of a task nobody would
 * catch that, so it would end the node.
 */
export const guardOf =
  (isStopped: () => boolean, stop: () => void): Guard =>
  (work) => {
    try {
      return isStopped() ? undefined : work();
    } catch (error) {
      if (!(error instanceof RowsDamaged)) throw error;
      stop();
      return undefined;
    }
  };

/** The ports, with a guard around every callback that they get. */
export const guardedPorts = (ports: FlowPorts, guard: Guard): FlowPorts => ({
  ...ports,
  later: (afterMs, run) => ports.later(afterMs, () => guard(run)),
  ask: (task, done) => ports.ask(task, (outcome) => guard(() => done(outcome))),
  openExecutor: (code, events) =>
    ports.openExecutor(code, {
      report: (report) => guard(() => events.report(report)),
      broken: (reason) => guard(() => events.broken(reason)),
      worn: (stuck) => guard(() => events.worn(stuck)),
      read: (execution, value) => guard(() => events.read(execution, value)),
    }),
});
