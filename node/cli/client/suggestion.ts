import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { ApprovalsAnswer, FlowsAnswer, RunsAnswer } from '../../features/flows/http/run-json.ts';
import { packageDirectory } from '../local-cluster/package-directory.ts';
import { CallRefused } from '../output/command-error.ts';
import { similarName } from '../output/similar-name.ts';
import type { Client } from './client.ts';

/** Largest number of agents that are searched: an error message must not cost the list of a million. */
const agentsMax = 1_000;

async function namesIn(client: Client, list: string, field: string): Promise<string[]> {
  const answer = await client.get<Record<string, Record<string, unknown>[]>>(`/${list}`);
  return (answer[list] ?? []).map((object) => String(object[field]));
}

async function agentNames(client: Client): Promise<string[]> {
  const { nodes } = await client.get<{ nodes: { agents: number }[] }>('/nodes');
  const hosted = nodes.reduce((sum, { agents }) => sum + agents, 0);
  return hosted > agentsMax ? [] : namesIn(client, 'agents', 'id');
}

/** The types that were deployed, and those that come with the program. */
async function typeNames(client: Client): Promise<string[]> {
  const files = await readdir(join(packageDirectory(), 'dist', 'agents'));
  return [...(await namesIn(client, 'types', 'type')), ...files.map((file) => basename(file, '.mjs'))];
}

type Details = CallRefused['body']['details'];

/** Error codes for unknown names → how to find the names that exist. */
const findNames: Readonly<Record<string, (client: Client, details: Details) => Promise<string[]>>> = {
  agentUnknown: agentNames,
  nodeUnknown: (client) => namesIn(client, 'nodes', 'name'),
  groupUnknown: (client) => namesIn(client, 'groups', 'group'),
  typeUnknown: typeNames,
  flowUnknown: async (client) =>
    (await client.api<FlowsAnswer>('GET', '/flows')).flows.flatMap(({ name, type }) => [name, type]),
  runUnknown: async (client) => (await client.api<RunsAnswer>('GET', '/runs?partial=true')).runs.map(({ id }) => id),
  approvalUnknown: async (client) =>
    (await client.api<ApprovalsAnswer>('GET', '/approvals?partial=true&values=false')).approvals.map(({ id }) => id),
  strategyUnknown: async (_, { known }) => known as string[],
};

/** Adds a similar name to the refusal of an unknown one, as for commands. Returns other errors unchanged. */
export async function withSuggestion(client: Client, error: unknown): Promise<unknown> {
  if (!(error instanceof CallRefused)) return error;
  const { code, message, details } = error.body;
  // Without the names, the refusal is still the answer of the cluster.
  const names = await findNames[code]?.(client, details).catch(() => undefined);
  if (names === undefined) return error;
  const similar = similarName(String(details[code.replace('Unknown', '')]), names);
  return similar === '' ? error : new CallRefused({ code, message: `${message} ${similar}`, details }, error.status);
}
