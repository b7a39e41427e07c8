import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { NodeAgent } from '../../../agents/hosting/node-agent.ts';
import type { NodeCodeType } from '../../../agents/model/node-code.ts';
import { ModuleFiles } from '../../../host/runner/module-files.ts';
import type { StartedInstance } from '../../../host/runner/ports.ts';
import type { Metric } from '../../../kernel/interface/metric.ts';
import type { Operation, Outcome } from '../../../kernel/interface/operation.ts';
import type { TraceContext } from '../../../kernel/wire/message.ts';
import { fromBytes } from '../../../lib/text.ts';
import type { Node } from '../../../node.ts';
import type { Blobs } from '../../blobs/protocol.ts';
import { FlowAgent } from '../../flows/hosting/flow-agent.ts';
import type { FlowPorts } from '../../flows/hosting/ports.ts';
import { Directory, type FlowType } from '../../flows/model/directory.ts';
import { type Code, manifestIn } from '../../flows/model/manifest.ts';
import type { BeginModelCall } from '../../flows/model/model-call.ts';
import type { Answers } from '../../flows/model/requests.ts';
import { runStatuses } from '../../flows/model/views.ts';
import { ExecutorProcesses, type ExecutorProcessesInit } from './executor-processes.ts';
import { ProcessExecutor } from './process-executor.ts';

/** The runs of the agents on one node. A scrape sends no message, and the sums over all nodes are the cluster's. */
export function runMetrics(agents: readonly (Answers['counts'] & { type: string })[]): Metric[] {
  const types = [...Map.groupBy(agents, ({ type }) => type)];
  const sum = (all: typeof agents, key: keyof Answers['counts']) => all.reduce((total, one) => total + one[key], 0);
  return [
    {
      name: 'conclave_runs',
      help: 'Runs that the agents on this node keep, by type and status',
      type: 'gauge',
      values: types.flatMap(([type, all]) =>
        runStatuses.map((status) => ({ value: sum(all, status), labels: { type, status } })),
      ),
    },
    {
      name: 'conclave_approvals_open',
      help: 'Approvals that the runs on this node wait for, by type',
      type: 'gauge',
      values: types.map(([type, all]) => ({ value: sum(all, 'approvals'), labels: { type } })),
    },
  ];
}

export interface NodeFlowsInit extends ExecutorProcessesInit {
  host(): {
    node: Node | undefined;
    ask(operation: Operation, progress?: undefined, trace?: TraceContext): Promise<Outcome>;
  };
  /** The types of flows, as far as this node has applied the log. */
  types(): NodeCodeType[];
  blobs: Blobs;
  /** The address of the model gateway, and the agent's key for it. */
  gatewayVariables(agent: string, type: string): Promise<Record<string, string>>;
  variablesVersion?(type: string): string;
  /** Hides the values of secrets in the text of an error. */
  mask?: (text: string) => string;
  tracer?: FlowPorts['tracer'];
  /** Events that repeat reach the log counted, and ever more rarely. */
  report(kind: 'approvalAsked' | 'scheduleDelayed', text: string, details: Record<string, unknown>): void;
}

/** The context of an agent's own flushes, each of which would otherwise begin a trace that says nothing about a run. */
const unsampled: TraceContext = { traceparent: `00-${'f'.repeat(32)}-${'f'.repeat(16)}-00` };
const codeFilesMax = 64;
/** In a cluster up to this size every node is ready to take a flow agent over; in a larger one, those that have one. */
const allReadyUpTo = 16;

/** The flow agents of a live node. */
export class NodeFlows {
  readonly #init: NodeFlowsInit;
  readonly #directory = new Directory();
  readonly #processes: ExecutorProcesses;
  readonly #files: Record<Code['runtime'], ModuleFiles>;
  readonly #agents = new Map<string, FlowAgent>();
  /** The code that `follow` has fetched or is fetching. */
  #fetched = new Set<string>();
  #executionCount = 0;

  constructor(init: NodeFlowsInit) {
    this.#init = init;
    this.#processes = new ExecutorProcesses(init);
    this.#files = {
      node: new ModuleFiles(join(init.directory, 'node'), codeFilesMax),
      python3: new ModuleFiles(join(init.directory, 'python'), codeFilesMax, 'code'),
    };
  }

  /** Throws if the type's manifest is invalid. */
  createAgent({ agent, agentType: type, source, rows }: StartedInstance, print: (line: string) => void): NodeAgent {
    const manifest = manifestIn(source);
    if (typeof manifest === 'string') throw new TypeError(`its flows are invalid: ${manifest}`);
    if (rows === undefined) throw new TypeError('the node has given it no rows');
    const code = new FlowAgent({ agent, type, manifest, rows, ports: this.#portsOf(agent, type, print) });
    return {
      restore: (bytes) => code.restore(bytes),
      start: (isPaused) => {
        this.#agents.set(agent, code);
        code.start(isPaused);
      },
      run: (task, payload) => code.run(task, payload),
      stepped: () => code.stepped(),
      query: (question, answer) => code.query(question, answer),
      stop: () => {
        this.#agents.delete(agent);
        code.stop();
      },
    };
  }

  readonly beginModelCall: BeginModelCall = async (agent, step, request) => {
    const code = this.#agents.get(agent);
    // The agent of a flow may have stopped while the gateway read the request.
    if (step === undefined) return code !== undefined || this.#isFlowAgent(agent) ? 'unattributed' : undefined;
    if (code === undefined) return 'over';
    await new Promise<void>((resolve) => code.whenStepKnown(step, resolve));
    return code.beginModelCall(step, request);
  };

  /** Gets ready for the agents that a failure may bring here: fetches their code, and keeps a process. */
  follow(): void {
    const isSmall = (this.#init.host().node?.profiles().length ?? 0) <= allReadyUpTo;
    const types = this.#types().filter(({ agents }) => isSmall || agents.some(({ id }) => this.#agents.has(id)));
    const codes = types.map(({ manifest }) => manifest.code);
    const before = this.#fetched;
    this.#fetched = new Set(codes.map(({ blob }) => blob));
    for (const { blob } of codes)
      if (!before.has(blob)) this.#init.blobs.get(blob).catch(() => this.#fetched.delete(blob));
    this.#processes.keepSpare(codes.some(({ runtime }) => runtime === 'node'));
  }

  metrics(): Metric[] {
    return runMetrics([...this.#agents.values()].map((agent) => agent.counts()));
  }

  #isFlowAgent(agent: string): boolean {
    return this.#types().some(({ agents }) => agents.some(({ id }) => id === agent));
  }

  #types(): FlowType[] {
    return this.#directory.read(this.#init.types());
  }

  #portsOf(agent: string, type: string, print: (line: string) => void): FlowPorts {
    const { host, blobs, gatewayVariables, tracer } = this.#init;
    return {
      nowMs: Date.now,
      later(afterMs, run) {
        const timer = setTimeout(run, afterMs).unref();
        return () => clearTimeout(timer);
      },
      unique: () => randomBytes(12).toString('hex'),
      ask: (task, answer) =>
        void (host().ask(task, undefined, tracer && unsampled) as Promise<Outcome<'task'>>).then(answer),
      nextExecution: () => ++this.#executionCount,
      types: () => this.#types(),
      variablesVersion: () => this.#init.variablesVersion?.(type) ?? '',
      openExecutor: ({ blob, runtime }, events) =>
        new ProcessExecutor({
          prepare: async () => {
            const [code, variables] = await Promise.all([blobs.get(blob), gatewayVariables(agent, type)]);
            return { file: this.#files[runtime].fileOf(fromBytes(code)), variables };
          },
          start: (processEvents, file) => this.#processes.start({ type, runtime, file }, processEvents),
          blobs,
          events,
          print,
          mask: this.#init.mask,
        }),
      print,
      tracer,
      fullDisk: () => host().node?.fullDiskOf(agent),
      delayed: ({ node, ...about }) => {
        const text = `the scheduled run ${about.run} is not started while the disk of ${node} is nearly full`;
        this.#init.report('scheduleDelayed', text, { agent, type, ...about, disk: node });
      },
      asked: (about) =>
        this.#init.report('approvalAsked', `the run ${about.run} of ${about.flow} waits for ${about.approval}`, {
          agent,
          type,
          ...about,
        }),
    };
  }
}
