/**
 * Limits what is queued at this node, per agent and in total. An agent may hold at most as much as then stays free, so
 * slow agents, however many, cannot use up the capacity of the others.
 */
export class FairQuota {
  readonly #agentMax: number;
  readonly #allMax: number;
  #all = 0;
  readonly #ofAgent = new Map<string, number>();

  constructor(agentMax: number, allMax: number) {
    this.#agentMax = agentMax;
    this.#allMax = allMax;
  }

  /** The most that an agent may hold now. */
  get max(): number {
    return Math.max(0, Math.min(this.#agentMax, this.#allMax - this.#all));
  }

  of(agent: string): number {
    return this.#ofAgent.get(agent) ?? 0;
  }

  hasCapacity(agent: string, more: number): boolean {
    return this.of(agent) + more <= Math.min(this.#agentMax, this.#allMax - this.#all - more);
  }

  add(agent: string, change: number): void {
    this.#all += change;
    const now = this.of(agent) + change;
    if (now > 0) this.#ofAgent.set(agent, now);
    else this.#ofAgent.delete(agent);
  }
}
