import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePort, isPortTaken } from '../../../../docker/host-port.ts';
import { Nodes } from '../../../../sdk/client/nodes.ts';
import { Client, givenAddresses } from '../../client/client.ts';
import type { Globals } from '../../client/session.ts';
import { bringUp } from '../../local-cluster/bring-up.ts';
import { type ChosenFleet, openFleet } from '../../local-cluster/fleet.ts';
import { homeDirectory, openHome } from '../../local-cluster/home.ts';
import { claimHome } from '../../local-cluster/home-claim.ts';
import { checkedTransport, keptConnections } from '../../local-cluster/http-request.ts';
import { signer } from '../../local-cluster/token.ts';
import { CommandRefused, UsageError } from '../../output/command-error.ts';
import { loadBundle } from '../load-bundle.ts';
import type { DevScreen } from './dev-screen.ts';

export interface DevCluster {
  nodes: Nodes;
  /** Whether this command has started the cluster. */
  isOwn: boolean;
  /** Whether all nodes are processes of this machine, which reach its loopback. */
  isOnLoopback: boolean;
  /** Removes the cluster if this command has started it. */
  close(): Promise<void>;
}

const portDefault = 8_000;
const retriesMs = 10_000;

/** Finds the cluster as every command does, or starts one node under the same name, so that other commands find it. */
export async function openDevCluster(
  globals: Globals,
  { port, needsPython }: { port: number | undefined; needsPython: boolean },
  screen: DevScreen,
): Promise<DevCluster> {
  const { name } = globals;
  const home = openHome(homeDirectory(name));
  const isGiven = givenAddresses(globals) !== undefined;
  const exists = isGiven || (await home.note()) !== undefined || existsSync(join(home.directory, 'nodes'));
  const chosen = isGiven ? undefined : exists ? await running(name) : await prepare(name, port, needsPython);
  const isOwn = !exists && chosen !== undefined && (await bringUp({ ...chosen, count: 1 })).created.length > 0;
  const close = async (): Promise<void> => {
    if (isOwn) await remove(chosen, screen);
    else screen.note('The cluster keeps what was deployed.');
  };
  try {
    const client = await Client.open(globals);
    // A token in the environment is that of another cluster than the new one.
    const token = isOwn ? await signer(home) : () => client.token();
    const timeoutMs = globals.timeout === undefined ? retriesMs : globals.timeout * 1_000;
    const nodes = new Nodes({
      nodes: client.addresses,
      token,
      timeoutMs,
      fetch: checkedTransport({ agent: keptConnections }),
    });
    screen.note(`${isOwn ? 'Started a cluster of one node' : 'Using the cluster'} at ${client.addresses[0]}.`);
    const { joinAddress } = await home.hostSettings();
    return { nodes, isOwn, isOnLoopback: chosen?.fleet.kind === 'processes' && joinAddress === undefined, close };
  } catch (error) {
    if (isOwn) await close();
    throw error;
  }
}

async function running(name: string): Promise<ChosenFleet> {
  const chosen = await openFleet({ name });
  if ((await chosen.fleet.list()).some(({ state }) => state === 'running')) return chosen;
  throw new CommandRefused(
    `Cluster "${name}" exists here, but none of its nodes runs. Nothing was changed. Start it with "conclave up", remove ` +
      'it with "conclave down --volumes", or give "dev" another cluster with "--name".',
  );
}

async function prepare(name: string, port: number | undefined, needsPython: boolean): Promise<ChosenFleet> {
  const portFirst = port ?? ((await isPortTaken(portDefault)) ? await freePort() : portDefault);
  const programs = needsPython ? { interpreters: [`python3=${await pythonPath()}`] } : {};
  return openFleet({ name, kind: 'processes', portFirst, programs });
}

/** The interpreter itself, also of a virtual environment. The shims of version managers are slow, and need a shell's variables. */
export async function pythonPath(): Promise<string> {
  const asked = promisify(execFile)('python3', ['-c', 'import sys; print(sys.executable)'], { timeout: retriesMs });
  const { stdout } = await asked.catch(({ message }: Error) => {
    throw new UsageError(`python3 cannot be started here (${message}). Nothing was changed. Install Python 3.`);
  });
  return stdout.trim();
}

async function remove({ fleet, home }: ChosenFleet, screen: DevScreen): Promise<void> {
  await using _claim = await claimHome(home);
  let text = `The cluster has got more nodes meanwhile, so it stays. "conclave down --volumes --name ${fleet.name}" removes it.`;
  if ((await fleet.list()).length <= 1) {
    await fleet.down({ images: false });
    text = 'Removed the node that "dev" had started, with its data.';
  }
  screen.note(text);
}

/** What `examples/mock-provider` exports. */
interface MockBundle {
  startMockProvider(): Promise<{ searchUrl: string; publishUrl: string; close(): Promise<unknown> }>;
}

interface Secret {
  name: string;
  type: string | null;
  changed_at: string;
}

const tools = { SEARCH_URL: 'searchUrl', PUBLISH_URL: 'publishUrl' } as const;
const undoWithinMs = 3_000;

/**
 * Points the variables of the examples' tools at the mock, if the code reads them and the cluster lacks them. Returns
 * the function that undoes it, which leaves a secret that the author has replaced meanwhile.
 */
export async function provideTools(
  nodes: Nodes,
  { type, variables }: { type: string; variables: readonly string[] },
  screen: DevScreen,
): Promise<(() => Promise<void>) | undefined> {
  const read = (Object.keys(tools) as (keyof typeof tools)[]).filter((name) => variables.includes(name));
  if (read.length === 0) return undefined;
  const list = async (): Promise<Secret[]> => {
    const call = { method: 'GET', path: '/secrets', withinMs: undoWithinMs } as const;
    return (await nodes.json<{ secrets: Secret[] }>(call)).secrets.filter((one) => (one.type ?? type) === type);
  };
  const had = await list();
  const missing = read.filter((name) => !had.some((secret) => secret.name === name));
  if (missing.length === 0) return undefined;
  const mock = await (await loadBundle<MockBundle>('mock-provider.mjs')).startMockProvider();
  const pathOf = (name: string): string => `/secrets/${name}?type=${encodeURIComponent(type)}`;
  const lent: Secret[] = [];
  const undo = async (): Promise<void> => {
    try {
      for (const { name, type: owner, changed_at: at } of await list()) {
        const isLent = owner === type && lent.some((one) => one.name === name && one.changed_at === at);
        if (isLent) await nodes.json({ method: 'DELETE', path: pathOf(name), withinMs: undoWithinMs });
      }
    } catch {
      screen.problem(`${missing.join(' and ')} may be left: see "conclave secret list".`);
    }
    await mock.close();
  };
  try {
    for (const name of missing) {
      await nodes.json({ method: 'PUT', path: `/secrets/${name}`, body: { value: mock[tools[name]], type } });
      lent.push(...(await list()).filter((secret) => secret.name === name && secret.type === type));
    }
  } catch (error) {
    await undo();
    throw error;
  }
  screen.note(
    `A mock stands in for ${missing.join(' and ')}. "conclave secret put <name> --type ${type}" replaces it.`,
  );
  return undo;
}
