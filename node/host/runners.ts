import { join } from 'node:path';
import { nodeCodeOf } from '../agents/model/node-code.ts';
import { createContainerRunner } from './containers/container-runner.ts';
import type { HostParts } from './features.ts';
import type { CreateRunner, HostKernel, RunnerHooks } from './host-part.ts';
import { NodeCodeRunner } from './node-code-runner.ts';
import { createProcessRunner } from './processes/process-runner.ts';
import type { HostSetup } from './resources.ts';
import type { OnReport, Runner } from './runner/ports.ts';
import { isFirstToGo, ProcessTable } from './runner/process-table.ts';
import { Scratch } from './runner/scratch.ts';
import { createRunnerByKind, type Runners } from './runner-by-kind.ts';
import type { WorkerProcessUse } from './worker-process/client.ts';
import { TypeProcesses } from './worker-process/type-processes.ts';

export interface RunnersInit extends HostSetup, Pick<HostKernel, 'resources' | 'log' | 'reportEvent'> {
  features: HostParts;
  /** Resolves when the cluster has admitted this start of the node. */
  admitted: Promise<void>;
  /** Take the place of the runners that start threads, processes and containers. */
  standIns?: ((hooks: RunnerHooks) => Runners) | undefined;
}

/** Puts together the runners of a live node, and keeps what they tell about themselves. */
export class NodeRunners {
  /** The last reported resource usage of the processes that run the `worker` agents. */
  workersUse: WorkerProcessUse | undefined;
  /** Whether the container engine has not answered for a while. */
  isEngineDown = false;
  readonly #init: RunnersInit;
  #runner: Runner | undefined;

  constructor(init: RunnersInit) {
    this.#init = init;
  }

  create(onReport: OnReport, printed: (agent: string, line: string) => void): Runner {
    const { features } = this.#init;
    const log: RunnerHooks['log'] = (agent, text) => {
      const line = features.mask(text);
      this.#init.log.info({ agent }, line);
      if (agent !== undefined) printed(agent, line);
    };
    const byKind: CreateRunner = (outer) =>
      createRunnerByKind(outer, (onReport) => ({
        ...(this.#init.standIns?.({ onReport, log }) ?? {
          ...this.#localRunners({ onReport, log }),
          containers: this.#containerRunner({ onReport, log }),
        }),
        nodeCode: this.#nodeCodeRunner({ onReport, log }),
        ...features.runners({ onReport, log }),
      }));
    this.#runner = features.aroundRunner(byKind)(onReport);
    return this.#runner;
  }

  async stopAll(): Promise<void> {
    await this.#runner?.stopAll();
  }

  #nodeCodeRunner({ onReport, log }: RunnerHooks): Runner {
    const factories = new Map(Object.entries(this.#init.features.merged('nodeCode')));
    return new NodeCodeRunner(onReport, async (instance) => {
      const code = nodeCodeOf(instance.source) ?? '';
      const create = factories.get(code);
      if (create === undefined) throw new TypeError(`this node has no code named "${code}"`);
      return create(instance, (line) => log(instance.agent, line));
    });
  }

  #localRunners(hooks: RunnerHooks): Pick<Runners, 'workers' | 'processes'> {
    const { environment, resources, agentVariables, processVariables, bundleUrl, features, log } = this.#init;
    const directory = join(environment.dataDirectory, 'processes');
    const shared = { ...hooks, confinement: resources.confinement, variables: agentVariables };
    const onLeftFiles = (reason: string): void =>
      log.warn({ reason }, 'files that agents left cannot be removed: tried again at the next start');
    return {
      workers: new TypeProcesses({
        ...shared,
        program: bundleUrl('./agents-program.mjs'),
        workerUrl: bundleUrl('./worker.mjs'),
        environment: processVariables,
        table: new ProcessTable(join(directory, 'threads'), isFirstToGo),
        scratch: new Scratch({ directory: join(directory, 'files'), trouble: onLeftFiles }),
        trouble: (reason, lines) => log.warn({ lines: lines.map(features.mask) }, features.mask(reason)),
        used: (use) => {
          this.workersUse = use;
        },
      }),
      processes: createProcessRunner({
        ...shared,
        directory,
        interpreters: environment.interpreters,
        trouble: onLeftFiles,
      }),
    };
  }

  #containerRunner(hooks: RunnerHooks): Runner | undefined {
    const { environment, resources, admitted, log } = this.#init;
    if (environment.containers === undefined) return undefined;
    return createContainerRunner({
      ...hooks,
      ...environment.containers,
      directory: join(environment.dataDirectory, 'containers'),
      node: resources.transport.self,
      admitted,
      trouble: (reason) =>
        log.warn({ reason }, 'containers of agents that are not needed cannot be removed: tried again later'),
      warned: (warning) => log.warn({ warning }, `the container engine warns: ${warning}`),
      engineChanged: (reason) => this.#onEngineChanged(reason),
    });
  }

  /** `reason`: why the engine is down; undefined when it answers again. */
  #onEngineChanged(reason: string | undefined): void {
    const { reportEvent } = this.#init;
    this.isEngineDown = reason !== undefined;
    if (reason === undefined) return reportEvent('engineFound', 'its container engine answers again', {});
    const next = 'Start or restart it, or give this node access to it';
    reportEvent('engineLost', `${reason}. ${next}. Until then agents in containers wait, or run on other nodes`, {
      reason,
    });
  }
}
