import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { ApprovalsAnswer, FlowsAnswer, RunsAnswer } from '../../features/flows/http/run-json.ts';
import { stateFolder } from '../local-cluster/home.ts';
import { ignoreStateFolder } from '../local-cluster/ignore-files.ts';
import { packageDirectory } from '../local-cluster/package-directory.ts';
import { CallRefused } from '../output/command-error.ts';
import { type Console, exitCodes, printError } from '../output/output.ts';
import { similarName } from '../output/wrong-usage.ts';
import { Client, type ClientOptions } from './client.ts';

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

/** Options of every command. */
export type Globals = ClientOptions & { json?: boolean };

/** One run of the command line: its console, its global options and its exit code. */
export class Session {
  readonly console: Console;
  exitCode: number = exitCodes.ok;
  readonly #globals: () => Globals;

  constructor(console: Console, globals: () => Globals) {
    this.console = console;
    this.#globals = globals;
  }

  get globals(): Globals {
    return this.#globals();
  }

  /** Runs a command and prints its error. */
  async run(work: (options: Globals) => Promise<void>): Promise<void> {
    const options = this.globals;
    try {
      // The project may have got a repository or a Dockerfile since the folder was made.
      for (const warning of await ignoreStateFolder(stateFolder())) this.console.err.write(`${warning}\n`);
      await work(options);
    } catch (error) {
      this.exitCode = printError(this.console, options.json, error);
    }
  }

  /** Runs a command that talks to the cluster. */
  async withClient(work: (client: Client, options: Globals) => Promise<void>): Promise<void> {
    await this.run(async (options) => {
      const client = await Client.open(options);
      try {
        await work(client, options);
      } catch (error) {
        throw await withSuggestion(client, error);
      }
    });
  }
}
