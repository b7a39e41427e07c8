import type { Registrant } from '../../../node/features/registrants/registrant.ts';
import { registrantsOf } from '../../../node/features/registrants/state.ts';
import type { Applied } from '../../../node/kernel/state/applied.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import type { Profile } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import { createAgent } from '../../kernel/create-agent.ts';

export const networks = ['10.0.0.0/24'];

/** A log with nodes that may call registrants, and with remote agents. */
export class RemoteLog {
  readonly state: ClusterState;

  constructor(state = new ClusterState(modules)) {
    this.state = state;
  }

  apply(draft: Draft): Applied {
    this.state.index += 1;
    return apply(this.state, { ...draft, atMs: 0 }, this.state.index);
  }

  join(node: string, more: Partial<Profile> = {}): void {
    const profile = { name: node, addresses: [], site: '', capabilities: [], admin: '', agentsMax: 50, ...more };
    this.apply({ kind: 'memberJoin', node, boot: 1, start: node, profile });
    this.apply({ kind: 'registrantNetworks', node, boot: 1, networks });
  }

  /** Returns the id of a new registrant that these nodes reach. */
  register(name: string, via: readonly string[]): string {
    const said = {
      protocol: 'conclave',
      source: 'registered',
      capabilities: [],
      metadata: {},
      leaseMs: 5_000,
    } as const;
    const registration = { ...said, name, url: `http://${name}:8001`, resources: { agents: 20 } };
    this.apply({ kind: 'registrantAdd', registration, owner: name });
    const registrant = (registrantsOf(this.state).named(name)[0] as Registrant).id;
    for (const node of via) this.apply({ kind: 'registrantReach', registrant, node });
    return registrant;
  }

  /** Creates an agent that is active in the registrant. */
  run(agent: string, registrant: string, host: string): void {
    this.apply(createAgent(agent, { agentType: 'remote', remote: true, source: undefined }));
    const decision = { strategy: 'least_loaded', node: host, ranked: [], rejected: [] };
    const place = { agent, after: 0, host, boot: 1, holders: [host], registrant, reason: '', decision };
    const applied = this.apply({ kind: 'agentPlace', ...place });
    if (!applied.ok) throw applied.error;
    this.apply({ kind: 'agentActive', agent, epoch: this.state.index });
  }
}
