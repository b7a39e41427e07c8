import { nodeCodeOf } from '../core/model/flows/node-code.ts';
import type { RunnableCode } from '../core/model/version-change.ts';
import type { Runner, RunnerEvents } from './runner/ports.ts';
import { instanceKey } from './runner/runner-instances.ts';

export interface Runners {
  workers: Runner;
  processes: Runner;
  /** Undefined if the operator allows no containers. */
  containers: Runner | undefined;
  remote?: Runner;
  /** Runs the agents whose code is part of the node's program. */
  nodeCode?: Runner;
}

/**
 * Combines the runners into one: for remote agents, for agents with a container, for agents with an interpreter, and
 * for all others. `create` makes them with the events that they have to report to.
 */
export function createRunnerByKind(events: RunnerEvents, create: (events: RunnerEvents) => Runners): Runner {
  /** The runner of each instance that was started and has neither been stopped nor failed. */
  const runnerOf = new Map<string, Runner>();
  const { workers, processes, containers, remote, nodeCode } = create({
    ...events,
    failed(agent, epoch, ...rest) {
      runnerOf.delete(instanceKey(agent, epoch));
      events.failed(agent, epoch, ...rest);
    },
  });
  const all = [workers, processes, containers, remote, nodeCode].filter((runner) => runner !== undefined);

  const runnerFor = ({ interpreter, container, remote: isRemote, source }: RunnableCode) => {
    if (isRemote) return remote;
    if (container !== undefined) return containers;
    if (interpreter !== undefined) return processes;
    return nodeCodeOf(source) === undefined ? workers : nodeCode;
  };

  const stop = (agent: string, epoch: number): void => {
    const key = instanceKey(agent, epoch);
    runnerOf.get(key)?.stop(agent, epoch);
    runnerOf.delete(key);
  };

  return {
    start(instance) {
      const { agent, epoch } = instance;
      stop(agent, epoch);
      const runner = runnerFor(instance);
      if (runner === undefined) {
        const reason = 'it cannot be started: this node runs no containers';
        setImmediate(() => events.failed(agent, epoch, reason, false, true));
        return;
      }
      runnerOf.set(instanceKey(agent, epoch), runner);
      runner.start(instance);
    },
    run(agent, epoch, ...task) {
      runnerOf.get(instanceKey(agent, epoch))?.run(agent, epoch, ...task);
    },
    query(agent, epoch, ...query) {
      runnerOf.get(instanceKey(agent, epoch))?.query?.(agent, epoch, ...query);
    },
    recall(agent, epoch) {
      runnerOf.get(instanceKey(agent, epoch))?.recall(agent, epoch);
    },
    cancel(agent, epoch, task) {
      runnerOf.get(instanceKey(agent, epoch))?.cancel(agent, epoch, task);
    },
    stop,
    renew(agent, from, epoch) {
      const runner = runnerOf.get(instanceKey(agent, from));
      if (runner === undefined) return;
      runnerOf.delete(instanceKey(agent, from));
      runnerOf.set(instanceKey(agent, epoch), runner);
      runner.renew(agent, from, epoch);
    },
    prepare(what) {
      runnerFor(what)?.prepare(what);
    },
    // The runners that prepared nothing ignore this.
    release(agent, migration) {
      for (const runner of all) runner.release(agent, migration);
    },
    keep(threads) {
      workers.keep?.(threads);
    },
    async stopAll() {
      await Promise.all(all.map((runner) => runner.stopAll()));
    },
  };
}
