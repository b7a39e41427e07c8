import { isAnswered } from '../../../../docker/host-port.ts';
import { ConclaveError } from '../../../../sdk/client/errors.ts';
import type { Nodes } from '../../../../sdk/client/nodes.ts';
import { loadBundle } from '../load-bundle.ts';
import type { DevCluster } from './dev-cluster.ts';
import type { DevScreen } from './dev-screen.ts';

/** What `examples/mock-provider` exports. */
interface MockBundle {
  startMockProvider(options: { pieceDelayMs: number }): Promise<{ url: string; close(): Promise<unknown> }>;
}

interface Provider {
  name: string;
  url: string;
  types: string[] | null;
}

type Undo = () => Promise<void>;
type Cluster = Pick<DevCluster, 'nodes' | 'isOwn' | 'isOnLoopback'>;

const keyName = 'OPENAI_API_KEY';
/** The port in the name keeps it apart from the providers of operators, and from that of another `dev`. */
const mockName = /^conclave-dev-(\d+)$/;
const undoWithinMs = 3_000;

/** Lets the models of `type` work, without changing what a cluster has. Returns the function that undoes it. */
export async function provideModels(
  cluster: Cluster,
  type: string,
  screen: DevScreen,
  variables: NodeJS.ProcessEnv,
): Promise<Undo | undefined> {
  const { nodes, isOwn, isOnLoopback } = cluster;
  const key = variables[keyName];
  if (key && isOwn) return giveKey(nodes, screen, key, variables['OPENAI_BASE_URL']);
  try {
    if (await hasModels(cluster, type)) return undefined;
  } catch (error) {
    // The code may call no model at all.
    if (!(error instanceof ConclaveError) || error.code === 'unreachable') throw error;
    return void screen.problem(`The providers of models cannot be read, and stay as they are: ${error.message}`);
  }
  if (!key && isOnLoopback) return startMock(nodes, type, screen);
  const why = key ? `${keyName} is not put into a cluster that "dev" has not started` : 'it cannot reach a mock here';
  return void screen.note(`The cluster has no key for models, and ${why}. Use "conclave secret put ${keyName}".`);
}

/** A `dev` that was killed has left its provider behind, which is removed here. */
async function hasModels({ nodes, isOnLoopback }: Cluster, type: string): Promise<boolean> {
  const { providers } = await nodes.json<{ providers: Provider[] }>({ method: 'GET', path: '/providers' });
  const { secrets } = await nodes.json<{ secrets: { name: string }[] }>({ method: 'GET', path: '/secrets' });
  let hasProvider = false;
  for (const provider of providers) {
    const port = mockName.exec(provider.name)?.[1];
    const isMock = isOnLoopback && port !== undefined && provider.url === `http://127.0.0.1:${port}/v1`;
    if (isMock && !(await isAnswered(Number(port), '127.0.0.1')))
      await nodes.json({ method: 'DELETE', path: `/providers/${provider.name}` });
    else if (provider.types?.includes(type) ?? true) hasProvider = true;
  }
  return hasProvider || secrets.some(({ name }) => name === keyName);
}

/** With an address beside it, the key is that of another provider and must not go to the default one. */
async function giveKey(nodes: Nodes, screen: DevScreen, value: string, url: string | undefined): Promise<Undo> {
  if (url) await nodes.json({ method: 'PUT', path: '/providers/openai', body: { url, secret: keyName } });
  await nodes.json({ method: 'PUT', path: `/secrets/${keyName}`, body: { value } });
  screen.note(`Calls of models go to ${url ? 'OPENAI_BASE_URL' : 'OpenAI'}, with the key in ${keyName}.`);
  // The cluster stays if it has got more nodes.
  return async () => {
    await remove(nodes, screen, 'secret', keyName);
    if (url) await remove(nodes, screen, 'provider', 'openai');
  };
}

async function startMock(nodes: Nodes, type: string, screen: DevScreen): Promise<Undo> {
  const { startMockProvider } = await loadBundle<MockBundle>('mock-provider.mjs');
  const mock = await startMockProvider({ pieceDelayMs: 20 });
  const name = `conclave-dev-${new URL(mock.url).port}`;
  const undo = async (): Promise<void> => {
    await remove(nodes, screen, 'provider', name);
    await mock.close();
  };
  try {
    // With a price, a budget in dollars allows the calls.
    const body = { url: mock.url, types: [type], prices: { '*': { input: 0, output: 0 } } };
    await nodes.json({ method: 'PUT', path: `/providers/${name}`, body });
  } catch (error) {
    await undo();
    throw error;
  }
  screen.note(`There is no ${keyName}, so a mock answers the calls of models.`);
  return undo;
}

async function remove(nodes: Nodes, screen: DevScreen, kind: 'provider' | 'secret', name: string): Promise<void> {
  await nodes.json({ method: 'DELETE', path: `/${kind}s/${name}`, withinMs: undoWithinMs }).catch((error) => {
    if (error.status !== 404) screen.problem(`The ${kind} may be left: "conclave ${kind} delete ${name}" removes it.`);
  });
}
