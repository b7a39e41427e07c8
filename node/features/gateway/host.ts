import { agentSettings } from '../../config/settings.ts';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import { ClusterState } from '../../kernel/state/cluster-state.ts';
import { modules } from '../../modules.ts';
import { blobsHost } from '../blobs/host.ts';
import { observabilityHost } from '../observability/host.ts';
import { AgentAccess } from './host/agent-access.ts';
import type { NodeGateway, NodeGatewayInit } from './host/node-gateway.ts';
import type { Caller } from './host/server.ts';
import type { SealedSecret, SecretName } from './schemas.ts';
import { gatewayBypassIn } from './settings.ts';
import { gatewayOf, isVariable } from './state.ts';

export interface GatewayOnDemandInit extends Omit<NodeGatewayInit, 'runsHere'> {
  load(): Promise<{ NodeGateway: typeof NodeGateway }>;
  warn(text: string): void;
}

/** Loads the bundle of the gateway when the cluster has flows, providers or secrets, so that others do not pay for it. */
export class GatewayOnDemand {
  /** Hides the values of secrets in a text. Before the gateway is loaded, no agent of this node has got one. */
  readonly mask = (text: string): string => this.#loaded?.vault.mask(text) ?? text;
  readonly agents = new AgentAccess((caller) => (this.#isInUse() ? this.#forAgent(caller) : undefined), this.mask);
  readonly #init: GatewayOnDemandInit;
  #loading: Promise<NodeGateway> | undefined;
  #loaded: NodeGateway | undefined;

  constructor(init: GatewayOnDemandInit) {
    this.#init = init;
  }

  /** Rejects while a secret cannot be read: a run can wait, and would fail without it. */
  readonly variablesOfFlows = (agent: string, type: string): Promise<Record<string, string>> =>
    this.#forAgent({ agent, type });

  /** Changes when the secrets that are variables of a type change. */
  readonly variablesVersion = (type: string): string =>
    gatewayOf(this.#init.state())
      .secrets.filter((secret) => (secret.agentType ?? type) === type && isVariable(secret))
      .map(({ sealed }) => sealed.slice(0, 8))
      .join();

  readonly sealSecret = async (name: SecretName, value: string): Promise<SealedSecret> =>
    (await this.#load()).vault.seal(name, value);

  /** To be called each second. Every executor needs the gateway, and a run that fails over should not wait for its bundle. */
  follow(hasFlows: boolean): void {
    if (this.#loading === undefined && !hasFlows && !this.#isInUse()) return;
    this.#load()
      .then((gateway) => gateway.follow())
      .catch((error: Error) => this.#init.warn(`the model gateway does not work: ${error.message}`));
  }

  #isInUse(): boolean {
    const { providers, secrets } = gatewayOf(this.#init.state());
    return providers.length + secrets.length > 0;
  }

  /** Rejects if this node cannot read a secret of the agent, which would otherwise act without it. */
  async #forAgent(caller: Caller): Promise<Record<string, string>> {
    const { variables, problem } = await (await this.#load()).variablesOf(caller);
    if (problem !== undefined) throw new Error(problem);
    return variables;
  }

  #load(): Promise<NodeGateway> {
    const runsHere = (caller: Caller): boolean => this.agents.runsHere(caller);
    this.#loading ??= this.#init
      .load()
      .then((bundle) => (this.#loaded = new bundle.NodeGateway({ ...this.#init, runsHere })));
    return this.#loading;
  }
}

/** The runs on this node, whose budgets the gateway keeps. */
interface Runs extends Pick<NodeGatewayInit, 'beginModelCall'> {
  readonly isInUse: boolean;
}

export const gatewayHost = defineHost({
  configure({ agentVariables }) {
    const bypass = gatewayBypassIn(agentVariables);
    if (bypass !== undefined) throw agentSettings.agentVariablesFile.invalid(bypass.problem, bypass.advice);
  },
  start({ environment, agentVariables, resources, host, partOf, importModule, log }) {
    let runs: Runs | undefined;
    const gateway = new GatewayOnDemand({
      load: () => importModule('./gateway.mjs'),
      self: resources.transport.self,
      identity: resources.identity.raw,
      state: () => host().node?.state ?? new ClusterState(modules),
      ask: (operation) => host().ask(operation),
      beginModelCall: async (...request) => runs?.beginModelCall(...request),
      blobs: partOf(blobsHost).services.blobs,
      startModelSpan: partOf(observabilityHost).tracing?.startModelSpan,
      fileVariables: agentVariables,
      proxyVariables: environment.outgoingVariables,
      warn: (text) => log.warn(text),
    });
    const part = {
      services: { sealSecret: gateway.sealSecret },
      mask: gateway.mask,
      aroundRunner: (create, onReport) => gateway.agents.around(create, onReport),
      everySecond: () => gateway.follow(runs?.isInUse === true),
    } satisfies HostPart;
    return { ...part, gateway, serve: (served: Runs): void => void (runs = served) };
  },
});
