import { existsSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { BuildContext, BuildFailure, BuildResult } from 'esbuild';
import { newId, pause } from '../../../../sdk/client/connection.ts';
import { ConclaveError } from '../../../../sdk/client/errors.ts';
import type { Deployed } from '../../../../sdk/client/wire.ts';
import { flowBuildOptions } from '../../../features/flows/cli/flow-bundle.ts';
import { type FlowFolder, flowFolderOf, variablesOf } from '../../../features/flows/cli/flow-folder.ts';
import { deployPackage, flowCodeOf, packFlows, uploadCode } from '../../../features/flows/cli/flow-package.ts';
import type { FullAgent } from '../../../http/json/views.ts';
import { partOf } from '../../client/agent-path.ts';
import type { Client } from '../../client/client.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { agentBuildOptions, agentFileOf, codeBody, type Module, readModule, typeOf } from '../../packaging/bundle.ts';
import { uploadLargeCode } from '../../packaging/large-code.ts';
import type { TypeJson } from '../upgrade.ts';
import { type DevCluster, pythonPath } from './dev-cluster.ts';

type Api = Pick<Client, 'api'>['api'];

const pollMs = 25;
const rolloutWithinMs = 60_000;

/** The code of a folder, which is built incrementally and replaces what the cluster runs. */
export class DevCode {
  readonly folder: string;
  readonly type: string;
  /** The files that the last builds have read. */
  inputs: string[] = [];
  readonly #flows: FlowFolder | undefined;
  readonly #entry: string;
  #context: BuildContext | undefined;
  /** The code that the cluster runs. */
  #running: string | undefined;

  private constructor(folder: string, entry: string, flows: FlowFolder | undefined) {
    this.folder = folder;
    this.type = typeOf(folder);
    this.#entry = entry;
    this.#flows = flows;
  }

  /** Throws `UsageError` unless the folder has the file of an agent or of flows. */
  static async open(folder: string): Promise<DevCode> {
    const flows = await flowFolderOf(folder);
    const entry = flows?.entry ?? agentFileOf(folder);
    if (flows?.runtime === 'python3') flows.python = await pythonPath();
    if (entry !== undefined) return new DevCode(folder, entry, flows);
    const problem = existsSync(join(folder, '.')) ? `${folder} has no code` : `There is no folder "${folder}"`;
    throw new UsageError(`${problem}. Nothing was changed. Give a folder with an agent.ts, flow.ts or agent.py in it.`);
  }

  get isPython(): boolean {
    return this.#entry.endsWith('.py');
  }

  get hasFlows(): boolean {
    return this.#flows !== undefined;
  }

  /** The environment variables that the entry of the flows reads. */
  async variables(): Promise<string[]> {
    return this.#flows ? variablesOf(this.#flows) : [];
  }

  /** A command that makes the code do something. */
  hint({ type, agents }: Deployed): string {
    return this.#flows ? `conclave run ${type} '<json>'` : `conclave task ${agents[0]} '<json>'`;
  }

  /** Builds the code and has the cluster run it. Undefined if it is what the last call has deployed. */
  async replace({ nodes, isOwn }: Pick<DevCluster, 'nodes' | 'isOwn'>, signal: AbortSignal) {
    const api: Api = (method, path, body, waitMs) => nodes.json({ method, path, body, id: newId(), waitMs, signal });
    const flows = this.#flows;
    const rebuild = () => this.#rebuild();
    const built = await (flows ? flowCodeOf(flows, rebuild) : readModule(resolve(this.folder), 'esm', rebuild)).catch(
      (error: NodeJS.ErrnoException) => {
        // An editor may have taken a file away for a moment.
        throw error.code === 'ENOENT' ? new UsageError(error.message) : error;
      },
    );
    const text = typeof built === 'string' ? built : JSON.stringify(built);
    if (text === this.#running) return undefined;
    // Loading the code takes about as long as uploading it.
    const [packed, blob] = flows ? await Promise.all([packFlows(flows, text), uploadCode({ api }, text)]) : [];
    // A request that fails may have changed the cluster.
    this.#running = undefined;
    const deployed = packed
      ? await deployPackage({ api }, packed, isOwn && (await isNew(api, this.type)) ? { replicas: 1 } : {}, blob)
      : await replaceAgents(api, built as Module, signal);
    this.#running = text;
    return deployed;
  }

  async close(): Promise<void> {
    await this.#context?.dispose();
  }

  async #rebuild(): Promise<BuildResult> {
    const options = this.#flows ? flowBuildOptions(this.#flows) : agentBuildOptions(this.#entry);
    const base = this.#flows ? realpathSync(this.folder) : '.';
    this.#context ??= await (await import('esbuild')).context({ ...options, metafile: true });
    try {
      const result = await this.#context.rebuild();
      this.inputs = Object.keys(result.metafile?.inputs ?? {}).map((file) => resolve(base, file));
      return result;
    } catch (error) {
      const broken = (error as BuildFailure).errors?.flatMap(({ location }) => location?.file ?? []) ?? [];
      this.inputs = [...new Set([...this.inputs, ...broken.map((file) => resolve(base, file))])];
      throw error;
    }
  }
}

const unless = (code: string) => (error: unknown) => {
  if (error instanceof ConclaveError && error.code === code) return undefined;
  throw error;
};

const pathOf = (type: string): string => `/cluster/types/${partOf(type)}`;
const typeAt = (api: Api, type: string) => api<TypeJson>('GET', `${pathOf(type)}?consistency=leader`);
const isNew = async (api: Api, type: string) => (await typeAt(api, type).catch(unless('typeUnknown'))) === undefined;

/** Upgrades the agents of a type of ordinary code with their states, or deploys the first one. */
async function replaceAgents(api: Api, { type, ...code }: Module, signal: AbortSignal): Promise<Deployed> {
  await uploadLargeCode({ api }, code);
  const all = await api<{ agents: FullAgent[] }>('GET', '/cluster/agents?consistency=leader');
  const agents = all.agents.filter((agent) => agent.type === type).map(({ id }) => id);
  if (agents.length === 0) {
    const body = { agent_type: type, ...codeBody(code) };
    const [agent] = (await api<{ agents: [FullAgent] }>('POST', '/cluster/agents/deploy', body)).agents;
    if (agent.crash_loop !== null) throw new CommandRefused(`${agent.id} does not run: ${agent.crash_loop.reason}`);
    return { type, version: agent.version, changed: true, agents: [agent.id] };
  }
  const body = { ...codeBody(code), settle_ms: 1, max_failures: 0 };
  const begun = await api<TypeJson>('POST', `${pathOf(type)}/upgrade`, body).catch(unless('typeUnchanged'));
  let view = begun ?? (await typeAt(api, type));
  for (const endMs = performance.now() + rolloutWithinMs; view.rollout !== null; view = await typeAt(api, type)) {
    if (performance.now() > endMs) throw new CommandRefused(`The rollout goes on: see "conclave type ${type}".`);
    await pause(pollMs, signal);
  }
  const end = view.rollout_end;
  if (end?.outcome === 'rolledBack' && end.since === begun?.rollout?.since) {
    throw new CommandRefused(`The new code of ${type} was rolled back: ${end.reason}`);
  }
  return { type, version: view.version, changed: begun !== undefined, agents };
}
