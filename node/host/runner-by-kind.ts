import { nodeCodeOf } from '../agents/model/node-code.ts';
import type { RunnableCode } from '../agents/model/rollout.ts';
import type { OnReport, OrderOf, Runner } from './runner/ports.ts';
import { InstanceMap } from './runner/runner-instances.ts';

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

/** Combines the runners into one, which passes each order to the runner for the agent's kind of code. */
export function createRunnerByKind(onReport: OnReport, create: (onReport: OnReport) => Runners): Runner {
  /** The runner of each instance that was started and has neither been stopped nor failed. */
  const runnerOf = new InstanceMap<Runner>();
  const runners = create((report) => {
    if (report.type === 'agentFailed') runnerOf.take(report);
    onReport(report);
  });
  const all = (Object.values(runners) as (Runner | undefined)[]).filter((runner) => runner !== undefined);

  const start = (order: OrderOf<'startAgent'>): void => {
    const { agent, epoch } = order;
    runnerOf.take(order)?.send({ type: 'stopAgent', agent, epoch });
    const runner = runnerFor(runners, order);
    if (runner === undefined) {
      const reason = 'it cannot be started: this node runs no containers';
      setImmediate(() => onReport({ type: 'agentFailed', agent, epoch, reason, innocent: false, atRest: true }));
      return;
    }
    runnerOf.set(order, runner);
    runner.send(order);
  };

  return {
    send(order) {
      switch (order.type) {
        case 'startAgent':
          return start(order);
        case 'stopAgent':
          return runnerOf.take(order)?.send(order);
        case 'renewAgent':
          return runnerOf.renew(order)?.send(order);
        case 'prepareAgent':
          return runnerFor(runners, order)?.send(order);
        case 'releaseAgent':
        case 'keepThreads':
          for (const runner of all) runner.send(order);
          return;
        default:
          return runnerOf.get(order)?.send(order);
      }
    },
    async stopAll() {
      await Promise.all(all.map((runner) => runner.stopAll()));
    },
  };
}
