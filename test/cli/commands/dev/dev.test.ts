import { mkdir, mkdtemp, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startMockProvider } from '../../../../examples/mock-provider/provider.ts';
import { provideTools } from '../../../../node/cli/commands/dev/dev-cluster.ts';
import { provideModels } from '../../../../node/cli/commands/dev/dev-models.ts';
import { DevScreen } from '../../../../node/cli/commands/dev/dev-screen.ts';
import { FolderWatch } from '../../../../node/cli/commands/dev/folder-watch.ts';
import { variablesOf } from '../../../../node/features/flows/cli/flow-folder.ts';
import { scripted } from '../../../sdk/client/scripted.ts';
import { Printed } from '../../run.ts';

describe('the models of "dev"', () => {
  /** The requests that change the cluster, from the start of "dev" to its end. */
  async function changes(has: { providers?: object[]; secrets?: object[] }, cluster: object, variables = {}) {
    const { nodes, sent } = scripted(() => Response.json({ providers: [], secrets: [], ...has }));
    const out = new Printed();
    await (
      await provideModels(
        { nodes, isOwn: false, isOnLoopback: true, ...cluster },
        'mine',
        new DevScreen(out),
        variables,
      )
    )?.();
    expect(out.text).not.toContain('sk-1');
    return sent.map(({ request }) => request.replace(/\d+$/, 'N')).filter((request) => !request.startsWith('GET'));
  }

  const mock = ['PUT /providers/conclave-dev-N', 'DELETE /providers/conclave-dev-N'];
  const key = { OPENAI_API_KEY: 'sk-1' };

  it('a cluster without any gets the mock for as long as "dev" runs', async () => {
    expect(await changes({}, {})).toEqual(mock);
  });

  it('the mock serves only the type of "dev", at no cost, and beside the mock of another type', async () => {
    const other = await startMockProvider({});
    onTestFinished(() => other.close());
    const providers = [{ name: `conclave-dev-${new URL(other.url).port}`, url: other.url, types: ['other'] }];
    const { nodes, sent } = scripted(() => Response.json({ providers, secrets: [] }));
    const cluster = { nodes, isOwn: false, isOnLoopback: true };
    await (await provideModels(cluster, 'mine', new DevScreen(new Printed()), {}))?.();
    const body = { types: ['mine'], prices: { '*': { input: 0, output: 0 } } };
    expect(sent.filter(({ request }) => request.startsWith('PUT'))).toMatchObject([{ body }]);
  });

  it('the provider of a "dev" that was killed is removed', async () => {
    const providers = [{ name: 'conclave-dev-0', url: 'http://127.0.0.1:0/v1' }];
    expect(await changes({ providers }, {})).toEqual([mock[1], ...mock]);
  });

  it.each([
    ['has a provider', { providers: [{ name: 'local', url: 'http://127.0.0.1:0/v1' }] }, {}, {}],
    ['has a key', { secrets: [{ name: 'OPENAI_API_KEY' }] }, {}, {}],
    ['cannot reach the mock', {}, { isOnLoopback: false }, {}],
    ['is not that of "dev", which has a key', {}, {}, key],
  ])('a cluster that %s is not changed', async (_, has, cluster, variables) => {
    expect(await changes(has, cluster, variables)).toEqual([]);
  });

  it('its own cluster gets the address of a key before the key', async () => {
    const variables = { ...key, OPENAI_BASE_URL: 'http://127.0.0.1:0/v1' };
    expect((await changes({}, { isOwn: true }, variables)).slice(0, 2)).toEqual([
      'PUT /providers/openai',
      'PUT /secrets/OPENAI_API_KEY',
    ]);
  });
});

describe('the tools of "dev"', () => {
  const secret = (name: string, type: string | null, at = 'first') => ({ name, type, changed_at: at });
  const both = [secret('SEARCH_URL', 'research'), secret('PUBLISH_URL', 'research')];
  const [search, publish] = both.map(({ name }) => `/secrets/${name}`);

  /** The changes for the example of the README, while the cluster lists these secrets at the start, later and at the end. */
  async function changes(before: object[], during: object[], after: object[]) {
    let lists = [before, during];
    const { nodes, sent } = scripted(() => Response.json({ secrets: lists.length > 1 ? lists.shift() : lists[0] }));
    const variables = await variablesOf({ folder: '', entry: 'examples/research/agent.ts', runtime: 'node' });
    const undo = await provideTools(nodes, { type: 'research', variables }, new DevScreen(new Printed()));
    lists = [after];
    await undo?.();
    return sent.map(({ request }) => request).filter((request) => !request.startsWith('GET'));
  }

  it('the mock stands in for as long as "dev" runs', async () => {
    const made = await changes([secret('SEARCH_URL', 'other')], both, both);
    expect(made).toEqual([
      `PUT ${search}`,
      `PUT ${publish}`,
      `DELETE ${search}?type=research`,
      `DELETE ${publish}?type=research`,
    ]);
  });

  it('a secret that the cluster had, or that the author replaced, stays', async () => {
    const had = secret('SEARCH_URL', null);
    const [lent, replaced] = ['first', 'later'].map((at) => [had, secret('PUBLISH_URL', 'research', at)]);
    expect(await changes([had], lent as object[], replaced as object[])).toEqual([`PUT ${publish}`]);
  });
});

it('saves by rename are noticed again and again, in the folder, below it and beside an import', async () => {
  const root = await mkdtemp(join(tmpdir(), 'conclave-dev-'));
  const watch = new FolderWatch(join(root, 'own'), (text) => expect.fail(text));
  onTestFinished(() => rm(root, { recursive: true }));
  onTestFinished(() => watch.close());
  for (const directory of ['own/tools', 'shared']) await mkdir(join(root, directory), { recursive: true });
  for (const file of ['own/agent.ts', 'own/agent.ts', 'own/tools/a.ts', 'shared/b.ts']) {
    await writeFile(join(root, 'new'), '');
    watch.renew([join(root, 'shared/b.ts')]);
    await rename(join(root, 'new'), join(root, file));
    await expect(watch.saved(AbortSignal.timeout(30_000))).resolves.toBeTypeOf('number');
  }
});

it('streams that mix get lines of their own, and cannot control the terminal', () => {
  const out = new Printed();
  const screen = new DevScreen(out);
  screen.piece('a', '1', 'one');
  screen.piece('a', '1', '\u001b[2J\ntwo');
  screen.piece('b', '2', 'three');
  screen.of('a', 'ended');
  expect(out.lines).toEqual(['a  │ one [2J', 'a  │ two', 'b  │ three', 'a  ended']);
});
