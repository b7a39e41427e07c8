import { signal } from '@preact/signals';
import { ConclaveError } from '../../sdk/client/errors.ts';
import type { ClusterEvent, Tasks } from './answers.ts';
import { events } from './events.ts';
import { agentPath, request } from './request.ts';

export interface DeadLetters {
  agent: string;
  tasks: Tasks['set_aside'];
}

/** Agents that have dead-lettered tasks now, the latest first, as far as the page has events about them. */
export const deadLetters = signal<readonly DeadLetters[]>([]);

const agentsAskedMax = 10;
/** Events whose agent has had no dead-lettered task since. */
const settled = new WeakSet<ClusterEvent>();

async function deadLettersOf(agent: string, stop: AbortSignal): Promise<DeadLetters> {
  try {
    return { agent, tasks: (await request<Tasks>(agentPath(agent, '/tasks'), { signal: stop })).set_aside };
  } catch (error) {
    if (error instanceof ConclaveError && error.code === 'agentUnknown') return { agent, tasks: [] };
    throw error;
  }
}

/** An event says that a task was dead-lettered, but none that it was retried or cancelled, so the agents are asked. */
export async function refreshDeadLetters(stop: AbortSignal): Promise<void> {
  const open = events.peek().filter((event) => event.kind === 'taskSetAside' && !settled.has(event));
  const byAgent = [...Map.groupBy(open.reverse(), ({ details }) => String(details.agent))].slice(0, agentsAskedMax);
  if (byAgent.length + deadLetters.peek().length === 0) return;
  const found = byAgent.map(async ([agent, told]) => {
    // An agent that does not answer keeps what was known of it.
    const now = await deadLettersOf(agent, stop).catch(() => deadLetters.peek().find((one) => one.agent === agent));
    if (now?.tasks.length === 0) for (const event of told) settled.add(event);
    return now?.tasks.length ? [now] : [];
  });
  deadLetters.value = (await Promise.all(found)).flat();
}

/** Takes note of an agent's dead-lettered tasks that a view has just loaded. */
export function noteDeadLetters(agent: string, tasks: Tasks['set_aside']): void {
  const updated = deadLetters.peek().map((one) => (one.agent === agent ? { agent, tasks } : one));
  deadLetters.value = updated.filter((one) => one.tasks.length > 0);
}
