import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { NodeAgent } from '../../agents/hosting/node-agent.ts';
import { nodeCodeTypes } from '../../agents/operations/node-code.ts';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import type { StartedInstance } from '../../host/runner/ports.ts';
import type { Metric } from '../../kernel/interface/metric.ts';
import { blobsHost } from '../blobs/host.ts';
import { gatewayHost } from '../gateway/host.ts';
import { observabilityHost } from '../observability/host.ts';
import type { NodeFlows, NodeFlowsInit } from './host/node-flows.ts';
import type { BeginModelCall } from './model/model-call.ts';

interface FlowsOnDemandInit extends NodeFlowsInit {
  load(): Promise<{ NodeFlows: typeof NodeFlows }>;
}

/** Loads the bundle of flows when the cluster has some, so that other clusters do not pay for it. */
class FlowsOnDemand {
  readonly #init: FlowsOnDemandInit;
  #loading: Promise<NodeFlows> | undefined;
  #flows: NodeFlows | undefined;

  constructor(init: FlowsOnDemandInit) {
    this.#init = init;
  }

  async createAgent(instance: StartedInstance, print: (line: string) => void): Promise<NodeAgent> {
    return (await this.#load()).createAgent(instance, print);
  }

  readonly beginModelCall: BeginModelCall = async (...request) => this.#flows?.beginModelCall(...request);

  metrics(): Metric[] {
    return this.#flows?.metrics() ?? [];
  }

  get isInUse(): boolean {
    return this.#loading !== undefined;
  }

  /** To be called each second. */
  follow(): void {
    if (this.#loading === undefined && this.#init.types().length === 0) return;
    this.#load()
      .then((flows) => flows.follow())
      .catch((error: Error) => this.#init.warn(`this node cannot get ready for flows: ${error.message}`));
  }

  #load(): Promise<NodeFlows> {
    this.#loading ??= this.#init.load().then((bundle) => (this.#flows = new bundle.NodeFlows(this.#init)));
    return this.#loading;
  }
}

export const flowsHost = defineHost({
  start({ environment, agentVariables, resources, host, partOf, bundleUrl, importModule, reportEvent, log }) {
    const { blobs } = partOf(blobsHost).services;
    const { gateway } = partOf(gatewayHost);
    const flows = new FlowsOnDemand({
      load: () => importModule('./flows.mjs'),
      executorPrograms: {
        node: fileURLToPath(bundleUrl('./executor.mjs')),
        python3: fileURLToPath(bundleUrl('./executor.py')),
      },
      directory: join(environment.dataDirectory, 'flows'),
      interpreters: environment.interpreters,
      confinement: resources.confinement,
      variables: agentVariables,
      tracer: partOf(observabilityHost).tracing?.runs,
      gatewayVariables: gateway.variablesOfFlows,
      variablesVersion: gateway.variablesVersion,
      mask: gateway.mask,
      blobs,
      host,
      types() {
        const { node } = host();
        return node === undefined ? [] : nodeCodeTypes(node.state, 'flows');
      },
      report: reportEvent,
      warn: (text) => log.warn(text),
    });
    partOf(gatewayHost).serve(flows);
    return {
      services: { schedules: <Bundle>(): Promise<Bundle> => importModule('./schedules.mjs') },
      nodeCode: { flows: (instance, print) => flows.createAgent(instance, print) },
      everySecond: () => flows.follow(),
      metrics: () => flows.metrics(),
    } satisfies HostPart;
  },
});
