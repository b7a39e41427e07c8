import { apply } from '../../node/kernel/state/apply.ts';
import { ClusterState } from '../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../node/kernel/state/command.ts';
import { createAgent } from './create-agent.ts';

const nodes = ['n1', 'n2', 'n3'];

/** A log in which the agent `a` runs on n1, and all three nodes hold its state. */
export class ThreeReplicas {
  readonly state = new ClusterState();

  constructor() {
    for (const node of nodes) this.join(node, 1);
    this.commit(createAgent('a', { holders: nodes.length }));
    this.runOn('n1');
  }

  /** Returns the index of the entry; throws if the command is refused. */
  commit(draft: Draft): number {
    this.state.index += 1;
    const applied = apply(this.state, { ...draft, atMs: 0 }, this.state.index);
    if (!applied.ok) throw new Error(applied.error.message);
    return this.state.index;
  }

  join(node: string, boot: number): void {
    const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 9 };
    this.commit({ kind: 'memberJoin', node, boot, start: `${node}/${boot}`, profile });
  }

  /** Places the agent with the living nodes as its replicas, and returns the epoch in which it is active. */
  runOn(host: string): number {
    const after = this.state.agents.get('a')?.placement?.epoch ?? 0;
    const holders = [host, ...nodes.filter((node) => node !== host && this.state.isAlive(node))];
    const decision = { strategy: 'least_loaded', node: host, ranked: [], rejected: [] };
    const epoch = this.commit({
      kind: 'agentPlace',
      agent: 'a',
      after,
      host,
      boot: 1,
      holders,
      reason: 'why',
      decision,
    });
    this.commit({ kind: 'agentActive', agent: 'a', epoch });
    return epoch;
  }
}
