import type { Fields } from '../../../lib/json.ts';
import type { ReachFailure, Registrant } from '../registrant.ts';
import { CallFailed } from './address-guard.ts';
import { type GuardedClient, objectIn } from './guarded-client.ts';

const probeLimits = { timeoutMs: 2_000, bytesMax: 65_536 };

/**
 * Whether the program that answers is the one that registered. A program that a node found has claimed nothing. The
 * earlier agent container does not repeat its id, but names the same `agent_id` when it registers and when it is asked.
 * Clients that register such a container name none, and then at least the program has to be of that kind.
 */
function confirms({ id, source, protocol, metadata }: Registrant, health: Fields): boolean {
  if (source !== 'registered') return true;
  if (protocol === 'conclave') return health.id === id;
  return health.agent_id !== undefined && (metadata.agent_id ?? health.agent_id) === health.agent_id;
}

/** Reads a program's `/health`. A reason repeats nothing of the answer, which may be a neighbour's. Throws `CallFailed`. */
export async function askHealth(client: GuardedClient, base: string): Promise<{ health: Fields } | { reason: string }> {
  const url = `${base}/health`;
  const { status, body } = await client.request(url, probeLimits);
  if (status !== 200) return { reason: `${url} answers with status ${status}` };
  const health = objectIn(body);
  return health === undefined ? { reason: `${url} does not answer with a JSON object` } : { health };
}

/** Asks whether a registrant is there. Resolves with the failure, if any, and never rejects. */
export async function probe(client: GuardedClient, registrant: Registrant): Promise<ReachFailure | undefined> {
  const url = `${registrant.url}/health`;
  try {
    const answer = await askHealth(client, registrant.url);
    if ('reason' in answer) return answer;
    if (confirms(registrant, answer.health)) return undefined;
    const field = registrant.protocol === 'conclave' ? `the "id" ${registrant.id}` : 'its "agent_id"';
    return { reason: `the program at ${url} does not confirm this registration: its answer lacks ${field}` };
  } catch (error) {
    return { reason: (error as Error).message, isOutside: error instanceof CallFailed && error.kind === 'outside' };
  }
}
