import type { Client } from './client.ts';

const answerWithinMs = 2_000;
const askedMax = 16;

/** Asks several nodes for their own view. Returns the answers that arrive in time. */
export async function askEach<T>(client: Client, path: string): Promise<T[]> {
  const ask = async (admin: string): Promise<T> =>
    JSON.parse((await client.getOnce(admin, `/api/v1/cluster${path}`, answerWithinMs)).bytes.toString('utf8'));
  const answers = await Promise.allSettled(client.addresses.slice(0, askedMax).map(ask));
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
}
