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

function runnerFor(runners: Runners, { interpreter, container, remote, source }: RunnableCode): Runner | undefined {
  if (remote) return runners.remote;
  if (container !== undefined) return runners.containers;
  if (interpreter !== undefined) return runners.processes;
  return nodeCodeOf(source) === undefined ? runners.workers : runners.nodeCode;
}

/**
 * Combines the runners into one: for remote agents, for agents with a container, for agents with an interpreter, and
 * for all others. `create` makes them with the events that they have to report to.
 */
export function createRunnerByKind(events: RunnerEvents, create: (events: RunnerEvents) => Runners): Runner {
  /** The runner of each instance that was started and has neither been stopped nor failed. */
  const runnerOf = new Map<string, Runner>();
  const runners = create({
    ...events,
    failed(agent, epoch, ...rest) {
      runnerOf.delete(instanceKey(agent, epoch));
      events.failed(agent, epoch, ...rest);
    },
  });
  const all = (Object.values(runners) as (Runner | undefined)[]).filter((runner) => runner !== undefined);

  const stop = (agent: string, epoch: number): void => {
    const key = instanceKey(agent, epoch);
    runnerOf.get(key)?.stop(agent, epoch);
    runnerOf.delete(key);
  };

  return {
    start(instance) {
      const { agent, epoch } = instance;
      stop(agent, epoch);
      const runner = runnerFor(runners, instance);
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
      runnerFor(runners, what)?.prepare(what);
    },
    // The runners that prepared nothing ignore this.
    release(agent, migration) {
      for (const runner of all) runner.release(agent, migration);
    },
    keep(threads, weights) {
      runners.workers.keep?.(threads, weights);
    },
    async stopAll() {
      await Promise.all(all.map((runner) => runner.stopAll()));
    },
  };
}
