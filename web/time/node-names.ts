import type { ClusterEvent, ClusterNode } from '../client/answers.ts';

/** The end of an id, by which the nodes, too, name a node that has not joined. */
const tailOf = (id: string): string => id.slice(-8);

/** The name of each node's lane. Events name nodes by id, also those that the cluster has forgotten since. */
export class NodeNames {
  readonly #names = new Map<string, string>();
  readonly #taken = new Set<string>();

  /** Of several members with one name, a living one keeps the name, and the others get the end of their id added. */
  constructor(nodes: readonly ClusterNode[]) {
    for (const { id, name, membership } of nodes) if (membership === 'alive') this.#add(id, name);
    for (const { id, name } of nodes) this.#add(id, name);
  }

  /** Takes the name of a node from an event about it. */
  learn({ details: { node, name } }: ClusterEvent): void {
    if (typeof node === 'string' && typeof name === 'string') this.#add(node, name);
  }

  of(id: string): string {
    return this.#names.get(id) ?? this.#add(id, tailOf(id));
  }

  known(id: string): string | undefined {
    return this.#names.get(id);
  }

  /** Adds new members. Returns false if a lane would need another name, or a new member the name of a lane. */
  admit(nodes: readonly ClusterNode[]): boolean {
    const listed = new NodeNames(nodes);
    return nodes.every(({ id, name }) => this.#add(id, name) === listed.of(id));
  }

  #add(id: string, wanted: string): string {
    let name = this.#names.get(id);
    if (name === undefined) {
      name = this.#taken.has(wanted) ? `${wanted} (${tailOf(id)})` : wanted;
      this.#names.set(id, name);
      this.#taken.add(name);
    }
    return name;
  }
}
