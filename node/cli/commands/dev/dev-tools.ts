import type { Nodes } from '../../../../sdk/client/nodes.ts';
import { loadBundle } from '../load-bundle.ts';
import type { DevScreen } from './dev-screen.ts';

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
