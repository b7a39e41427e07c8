/** Number of agents to remember. */
const agentsMax = 1_000;

/**
 * The agents that lately broke a thread which they shared. From then on each has its own thread, whatever its type says.
 */
export class SeparatedAgents {
  readonly #agents = new Set<string>();

  has(agent: string): boolean {
    return this.#agents.has(agent);
  }

  add(agent: string): void {
    this.#agents.add(agent);
    for (const oldest of this.#agents) {
      if (this.#agents.size <= agentsMax) break;
      this.#agents.delete(oldest);
    }
  }
}
