import { computed, signal } from '@preact/signals';
import type { AgentSummary, ClusterEvent } from './answers.ts';
import { request } from './request.ts';

/** The most agents that the page lists. Others can still be opened by their names. */
export const agentsMax = 50_000;
/** The agents in the order of their names; undefined until the first answer. */
export const agents = signal<readonly AgentSummary[] | undefined>(undefined);

/** The number of agents on each node; undefined while the page does not have all agents. */
export const agentCounts = computed(() => {
  if (agents.value === undefined || agents.value.length >= agentsMax) return undefined;
  const counts = new Map<string | null, number>();
  for (const { host } of agents.value) counts.set(host, (counts.get(host) ?? 0) + 1);
  return counts;
});

/** The limit of the route. */
const idsMax = 100;
/** Events after which any agent may differ. */
const sweeping = new Set([
  'groupDeleted',
  'logPassedOver',
  'clusterRecovered',
  'clusterRestored',
  'restoreResumed',
  'secretPut',
  'secretDeleted',
]);
const inOrder = new Intl.Collator('en', { numeric: true }).compare;

interface Listed {
  agents: AgentSummary[];
  next: string | null;
}

/** The agents that an event is about. */
export function agentsOf({ details }: ClusterEvent): string[] {
  return [details.agent, details.agents, details.gave_way].flat().filter((id) => typeof id === 'string');
}

/** Keeps `agents` current: reads the list once, and then only the agents that events name. */
export class AgentList {
  #isWholeStale = true;
  readonly #staleAgents = new Set<string>();
  readonly #changedNodes = new Set<string>();

  outdateAll(): void {
    this.#isWholeStale = true;
  }

  /** Notes what an event has outdated. Returns whether that is anything. */
  note(event: ClusterEvent): boolean {
    const named = agentsOf(event);
    for (const id of named) this.#staleAgents.add(id);
    if (named.length === 0 && typeof event.details.node === 'string') this.#changedNodes.add(event.details.node);
    if (sweeping.has(event.kind) || this.#staleAgents.size > agentsMax) this.#isWholeStale = true;
    return this.#isWholeStale || this.#staleAgents.size + this.#changedNodes.size > 0;
  }

  async refresh(stop: AbortSignal): Promise<void> {
    const stale = this.#takeStale();
    const isWhole = this.#isWholeStale;
    this.#isWholeStale = false;
    try {
      if (isWhole) await loadAll(stop);
      else if (stale.length > 0) await loadSome(stale, stop);
    } catch (error) {
      this.#isWholeStale ||= isWhole;
      for (const id of stale) this.#staleAgents.add(id);
      throw error;
    }
  }

  #takeStale(): string[] {
    // A change of a node affects its own agents, and the reasons for which others wait.
    for (const { id, host, status } of this.#changedNodes.size > 0 ? (agents.peek() ?? []) : []) {
      if (status !== 'active' || this.#changedNodes.has(host ?? '')) this.#staleAgents.add(id);
    }
    const stale = [...this.#staleAgents];
    this.#staleAgents.clear();
    this.#changedNodes.clear();
    return stale;
  }
}

/** Reads page by page, so that no single answer keeps the node busy for long. */
async function loadAll(stop: AbortSignal): Promise<void> {
  const all: AgentSummary[] = [];
  for (let after: string | null = ''; after !== null && all.length < agentsMax;) {
    const query = new URLSearchParams({ limit: '1000', ...(after !== '' && { after }) });
    const page: Listed = await request(`/agent-summaries?${query}`, { signal: stop });
    all.push(...page.agents);
    after = page.next;
  }
  agents.value = all;
}

async function loadSome(ids: readonly string[], stop: AbortSignal): Promise<void> {
  const found: AgentSummary[] = [];
  for (let at = 0; at < ids.length; at += idsMax) {
    const some = ids.slice(at, at + idsMax).join(',');
    found.push(...(await request<Listed>(`/agent-summaries?ids=${some}`, { signal: stop })).agents);
  }
  const asked = new Set(ids);
  const others = (agents.peek() ?? []).filter(({ id }) => !asked.has(id));
  agents.value = [...others, ...found].sort((a, b) => inOrder(a.id, b.id)).slice(0, agentsMax);
}
