import type { nodeJson } from '../../api/json/views.ts';
import type { Client } from './client.ts';

type NodeJson = ReturnType<typeof nodeJson>;

const answerWithinMs = 2_000;
const askedMax = 16;

/** Asks several nodes for their own view. Returns the answers that arrive in time. */
export async function askEach<T>(client: Client, path: string): Promise<T[]> {
  const ask = async (admin: string): Promise<T> =>
    JSON.parse((await client.getOnce(admin, `/api/v1/cluster${path}`, answerWithinMs)).bytes.toString('utf8'));
  const answers = await Promise.allSettled(client.addresses.slice(0, askedMax).map(ask));
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
}

/**
 * Completes the answer of an early build, which tells no programs, with what another node knows. If no node tells any,
 * those that were asked are early builds and stay without the field; the programs of the others are unknown.
 */
export async function withPrograms<T extends { nodes: readonly NodeJson[] }>(client: Client, answer: T): Promise<T> {
  if (answer.nodes.some((node) => 'program' in node)) return answer;
  const views = await askEach<{ nodes: NodeJson[] }>(client, '/nodes');
  const told = views.flatMap(({ nodes }) => nodes).filter(({ program }) => program);
  const programs = new Map(told.map(({ id, program }) => [id, program]));
  const isEarly = ({ admin }: NodeJson): boolean =>
    programs.size === 0 && client.addresses.slice(0, askedMax).includes(admin);
  const nodes = answer.nodes.map((node) =>
    isEarly(node) ? node : { ...node, program: programs.get(node.id) ?? null },
  );
  return { ...answer, nodes };
}
