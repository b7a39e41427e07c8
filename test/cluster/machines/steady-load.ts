import { randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { expect } from 'vitest';
import { openRequest, readText } from '../../../node/cli/local-cluster/http-request.ts';

const pauseMs = 100;

/**
 * Sends tasks to agents of the type `trading` through one address, until the returned function is called. That function
 * fails if a task was refused, lost or doubled, and returns their number. A broken connection is tried again under the
 * same id, as the node behind the address may have ended.
 */
export function startLoad(admin: string, token: string, agents: readonly string[]): () => Promise<number> {
  const problems: string[] = [];
  let isOver = false;
  const client = async (agent: string): Promise<number> => {
    let [count, id] = [0, randomUUID()];
    while (!isOver) {
      const answer = await openRequest(`${admin}/api/v1/cluster/agents/${agent}/tasks`, {
        method: 'POST',
        headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', 'idempotency-key': id },
        body: JSON.stringify({ payload: { symbol: 'LOAD', price: 1 }, ttl_ms: 60_000 }),
      })
        .then(async (response) => JSON.parse(await readText(response)) as { result?: { count: number } })
        .catch(() => undefined);
      if (answer?.result?.count === count + 1) [count, id] = [count + 1, randomUUID()];
      else if (answer !== undefined) problems.push(`${agent} after ${count}: ${JSON.stringify(answer)}`);
      await delay(pauseMs);
    }
    return count;
  };
  const clients = Promise.all(agents.map(client));
  return async () => {
    isOver = true;
    const counts = await clients;
    expect(problems.slice(0, 5)).toEqual([]);
    return counts.reduce((sum, count) => sum + count, 0);
  };
}
