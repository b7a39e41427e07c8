import type { NodeAgent } from '../../../agents/hosting/node-agent.ts';
import type { StartedInstance } from '../../../host/runner/ports.ts';
import type { Metric } from '../../../kernel/interface/metric.ts';
import type { BeginModelCall } from '../../flows/model/model-call.ts';
import type { NodeFlows, NodeFlowsInit } from './node-flows.ts';

export interface FlowsOnDemandInit extends NodeFlowsInit {
  load(): Promise<{ NodeFlows: typeof NodeFlows }>;
}

/** Loads the bundle of flows when the cluster has some, so that other clusters do not pay for it. */
export class FlowsOnDemand {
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
    if (this.#loading === undefined && !this.#init.host().node?.nodeCodeTypes('flows').length) return;
    this.#load()
      .then((flows) => flows.follow())
      .catch((error: Error) => this.#init.warn(`this node cannot get ready for flows: ${error.message}`));
  }

  #load(): Promise<NodeFlows> {
    this.#loading ??= this.#init.load().then((bundle) => (this.#flows = new bundle.NodeFlows(this.#init)));
    return this.#loading;
  }
}
