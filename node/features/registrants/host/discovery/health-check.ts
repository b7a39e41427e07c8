import type { Registration } from '../../registrant.ts';
import type { GuardedClient } from '../guarded-client.ts';
import { askHealth } from '../health-probe.ts';
import { fieldsOf } from './candidate.ts';

/** What a healthy program can do, or why it is none. `isSilent`: no HTTP server answered. */
export type HealthCheck =
  Pick<Registration, 'protocol' | 'capabilities' | 'resources'> | { problem: string; isSilent?: boolean };

const isAmount = (entry: [string, unknown]): entry is [string, number] => typeof entry[1] === 'number' && entry[1] >= 0;

/** Asks a program what it can do. Many servers have `/health`, so only two forms of the answer count. Never rejects. */
export async function checkHealth(client: GuardedClient, url: string): Promise<HealthCheck> {
  const answer = await askHealth(client, url).catch((error: Error) => ({ reason: error.message, isSilent: true }));
  if ('reason' in answer) return { problem: answer.reason, isSilent: 'isSilent' in answer };
  const { capabilities, resources, status, agent_type: agentType } = answer.health;
  if (Array.isArray(capabilities)) {
    return {
      protocol: 'conclave',
      capabilities: capabilities.filter((name) => typeof name === 'string'),
      resources: Object.fromEntries(Object.entries(fieldsOf(resources)).filter(isAmount)),
    };
  }
  if (agentType === undefined)
    return { problem: `${url}/health lists no "capabilities", so the program runs no agents` };
  if (status !== 'healthy') return { problem: `${url}/health does not say "healthy"` };
  return { protocol: 'earlier', capabilities: ['agent_runner'], resources: {} };
}
