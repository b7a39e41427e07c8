import { computed, signal } from '@preact/signals';
import type { ClusterNode } from './answers.ts';
import { send } from './request.ts';

/** The nodes in the order of their names; undefined until the first answer. */
export const nodes = signal<readonly ClusterNode[] | undefined>(undefined);
export const nodesById = computed(() => new Map(nodes.value?.map((node) => [node.id, node])));
/** Id of the node that serves the page. */
export const self = signal('');
/** Why that node cannot decide anything; undefined while it hears a leader with a majority. */
export const notReady = signal<string | undefined>(undefined);

export const nodeName = (id: string): string => nodesById.value.get(id)?.name ?? id;

/** An election mostly takes less. */
const leaderWithinMs = 2_000;

/** Returns the log index of the answer. */
const load = (query: string, stop: AbortSignal): Promise<number> =>
  send(`/nodes${query}`, { signal: stop }, async (connection) => {
    nodes.value = (await connection.json<{ nodes: ClusterNode[] }>()).nodes;
    self.value = connection.header('x-conclave-node') ?? '';
    return Number(connection.header('conclave-log-index') ?? 0);
  });

/** Loads the nodes as the page's own node sees them, which needs no leader. Returns the log index of the answer. */
export const loadNodesHere = (stop: AbortSignal): Promise<number> => load('', stop);

/** Asks the page's node whether it hears a leader with a majority. It answers at once. */
export async function loadReadiness(stop: AbortSignal): Promise<void> {
  const health = await fetch('health/ready', { signal: stop });
  const { ready, reason } = (await health.json()) as { ready: boolean; reason: string };
  notReady.value = ready ? undefined : reason;
}

/** Loads the nodes from the leader, which alone knows their health, or else from the page's own node. */
export async function refreshNodes(stop: AbortSignal): Promise<void> {
  const soon = AbortSignal.any([stop, AbortSignal.timeout(leaderWithinMs)]);
  await load('?consistency=leader', soon).catch(() => loadNodesHere(stop));
  // A leader that has just lost its majority still answers.
  await loadReadiness(stop);
}
