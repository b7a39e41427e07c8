import { agents } from '../../../node/agents/module.ts';
import { taskHandlers } from '../../../node/agents/operations/tasks.ts';
import { HostRoute } from '../../../node/agents/requests/host-route.ts';
import { sites } from '../../../node/features/sites/module.ts';
import { SiteRoute } from '../../../node/features/sites/site-route.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Done, Operation } from '../../../node/kernel/interface/operation.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import type { Peers } from '../../../node/kernel/membership/peers.ts';
import type { Attributed } from '../../../node/kernel/model/requester.ts';
import type { Kernel } from '../../../node/kernel/module.ts';
import { nodes } from '../../../node/kernel/nodes.ts';
import { Registry } from '../../../node/kernel/registry.ts';
import { Rpc, type RpcModules } from '../../../node/kernel/rpc/rpc.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';

export interface RpcParts {
  context: object;
  /** `state` has what differs from an empty state. */
  log: { state: object } & Record<string, unknown>;
  peers?: object;
  hosting?: object;
  submitHere?(ask: MessageOf<'taskAsk'>): void;
  command?(operation: Operation, by: Attributed, done: Done): void;
}

/** The rpc core with all three routes and the handlers of tasks, between parts that a test plays. */
export class RpcNode {
  readonly state = new ClusterState(new Registry([nodes, agents, sites]));
  readonly rpc: Rpc;
  host!: HostRoute;

  constructor({ log: stub, hosting, submitHere = () => {}, command = () => {}, ...parts }: RpcParts) {
    const { state } = this;
    for (const [name, value] of Object.entries(stub.state)) Object.defineProperty(state, name, { value });
    const [context, peers] = [parts.context as Context, parts.peers as Peers];
    const log = { freshness: { covers: () => true }, ...stub, state } as unknown as ReplicatedLog;
    context.out.transfers ??= new Outbox().transfers;
    const autonomy = { hostOf: () => undefined, instance: () => undefined };
    const service: RpcModules & { detour: SiteRoute | undefined } = {
      query: () => ({ ok: true, result: [] }),
      command,
      call: ({ type, ...input }, call, done) => handlers[type as 'task'](input as never, { ...call, done }),
      authorize: () => undefined,
      targetOf: () => undefined,
      detour: undefined,
    };
    const hooks = { onAnswered: () => {}, reasonOf: () => '', createOnUse: () => undefined };
    const init = { context, log, peers, autonomy, submitHere, ...hooks };
    this.rpc = new Rpc(context, log, peers, service, (rpc) => (this.host = new HostRoute(init, rpc)));
    service.detour = new SiteRoute(context, state, this.rpc);
    const handlers = taskHandlers({ state, agents: { hostRoute: this.host, autonomy, hosting } } as unknown as Kernel);
  }

  tick(): void {
    this.host.tick();
    this.rpc.tick();
  }
}
