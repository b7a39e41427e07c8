import { type EventCode } from '../../../node/kernel/model/event-codes.ts';
import { modules } from '../../../node/modules.ts';
import type { ClusterEvent, ClusterNode } from '../../../web/client/answers.ts';

export const idOf = (number: number): string => `peer-id-${number}`;

/** A node as the API lists it, with the fields that the view Time reads. */
export const listed = (number: number, more: Partial<ClusterNode> = {}): ClusterNode =>
  ({
    id: idOf(number),
    name: `node-${number}`,
    membership: 'alive',
    leader: false,
    drain: null,
    health: null,
    ...more,
  }) as ClusterNode;

/** Writes the events that a cluster has for what happens to it, in the form and order of a real one. */
export class ScriptedCluster {
  readonly nodes: ClusterNode[];
  readonly events: ClusterEvent[] = [];
  atMs: number;
  #term = 1;

  constructor(size: number, atMs = 1_000_000) {
    this.atMs = atMs;
    this.nodes = Array.from({ length: size }, (_, at) => listed(at + 1));
    this.elect(1);
    for (const { id, name } of this.nodes) this.add('memberJoined', `${name} joined`, { node: id, name, boot: 1 });
  }

  add(kind: EventCode, text: string, details: Record<string, unknown>, index = this.events.length + 1): void {
    this.atMs += 10;
    this.events.push({ index, at_ms: this.atMs, level: modules.levelOf(kind), kind, text, details });
  }

  about(kind: EventCode, number: number, details: Record<string, unknown> = {}): void {
    const name = `node-${number}`;
    const index = kind === 'nodeSuspected' ? 0 : undefined;
    this.add(kind, `${name}: ${kind}`, { node: idOf(number), name, ...details }, index);
  }

  elect(number: number): void {
    this.#term += 1;
    this.add('leaderElected', `node-${number} leads`, { leader: idOf(number), term: this.#term });
  }

  /** `holders` begin with the host. */
  place(agent: string, holders: readonly number[], reason = 'deployed'): void {
    const [host = ''] = holders.map(idOf);
    this.add('agentPlaced', `${agent} on node-${holders[0]}: ${reason}`, {
      agent,
      host,
      holders: holders.map(idOf),
      reason,
    });
    this.add('agentActive', `${agent} answers on node-${holders[0]}`, { agent, host });
  }

  /** Places the agents on the nodes in turn. */
  deploy(...agents: string[]): void {
    this.add('agentsCreated', `${agents.length} agents deployed`, { agents });
    const { length } = this.nodes;
    for (const [at, agent] of agents.entries()) this.place(agent, [(at % length) + 1, ((at + 1) % length) + 1]);
  }

  move(agent: string, from: number, to: number, drains = false): void {
    this.add('migrationBegun', `${agent} moves to node-${to}`, { agent, host: idOf(from), target: idOf(to), drains });
    this.place(agent, [to, from], 'moved');
  }
}
