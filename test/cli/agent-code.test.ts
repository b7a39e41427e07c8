import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { runInNewContext } from 'node:vm';
import { describe, expect, it } from 'vitest';
import { largeCodeOf } from '../../node/agents/model/blob-references.ts';
import { readDeclaration } from '../../node/cli/commands/declaration.ts';
import { readModule } from '../../node/cli/packaging/bundle.ts';
import { agentTypeView, agentView, rolloutView } from '../http/fake-node.ts';
import { atNode } from './run.ts';

const here = atNode();
const { conclave } = here;

async function folder(name: string, files: Record<string, string>): Promise<string> {
  const path = join(here.directory, name);
  await mkdir(path);
  for (const [file, text] of Object.entries(files)) await writeFile(join(path, file), text);
  return path;
}

describe('the code of an agent', () => {
  it('code may use CommonJS packages that require modules of Node', async () => {
    const path = await folder('legacy', {
      'old.cjs': `const { sep } = require('node:path'); module.exports = { sep };`,
      'agent.js': `import old from './old.cjs'; export default { init: () => old.sep, handle() {} };`,
    });
    expect((await conclave('deploy', path)).code).toBe(0);
    const [asked] = here.node.asked;
    const file = join(here.directory, 'bundled.mjs');
    await writeFile(file, asked?.type === 'deploy' ? (asked.source ?? '') : '');
    const module = (await import(pathToFileURL(file).href)) as { default: { init(): string } };
    expect(module.default.init()).toBe('/');
  });

  it.each(['esm', 'iife'] as const)('classes and functions keep their names (%s)', async (format) => {
    const path = await folder(`shop-${format}`, {
      'agent.js': `class OutOfStock extends Error {} function refill() {}
        export default { init: () => [new OutOfStock().constructor.name, refill.name], handle() {} };`,
    });
    const { source = '' } = await readModule(path, format);
    const module =
      format === 'esm'
        ? await import(`data:text/javascript,${encodeURIComponent(source)}`)
        : runInNewContext(`${source}; conclaveAgent`);
    expect([...module.default.init()]).toEqual(['OutOfStock', 'refill']);
  });

  it('names in a file for apply stay as they are written', async () => {
    const names = ['007', '1.10', '0x1F', '1e3', 'True'];
    const file = join(here.directory, 'names.yaml');
    const groups = names.map((name) => `  ${name}: { replicas: 1, type: ${name}, topics: [${name}] }\n`);
    await writeFile(file, `types:\n  007: 2.50\ngroups:\n${groups.join('')}`);
    const declared = await readDeclaration(file);
    expect([...declared.types]).toEqual([['007', join(here.directory, '2.50')]]);
    for (const name of names)
      expect(declared.groups.get(name)).toMatchObject({ replicas: 1, type: name, topics: [name] });
    expect([...declared.groups.keys()].sort()).toEqual(names.toSorted());
  });

  it('code above 256 KiB is uploaded as a blob, and the source refers to it', async () => {
    const path = await folder('big', { 'agent.js': `export default { init: () => '${'x'.repeat(300_000)}' };` });
    expect((await conclave('plan', 'deploy', path)).code).toBe(0);
    expect(here.node.blobs.stored.size).toBe(0);
    for (const command of ['deploy', 'upgrade']) {
      here.node.blobs.stored.clear();
      expect((await conclave(command, path)).code).toBe(0);
      const asked = here.node.asked.findLast(({ type }) => type === command) as { source: string };
      expect([...here.node.blobs.stored.keys()]).toEqual([`0:${largeCodeOf(asked.source)}`]);
    }
    await expect(readModule(path, 'iife')).rejects.toThrow(/262144 bytes that the simulator takes/);
  });

  it('deploy, upgrade, apply and sim say which of several files defines the agent', async () => {
    const code = (name: string) => `export default { init: () => '${name}', handle() {} };`;
    const path = await folder('two', { 'agent.ts': code('typed'), 'agent.js': code('plain') });
    const declaration = join(here.directory, 'two.yaml');
    await writeFile(declaration, 'types:\n  two: ./two\n');
    const note = `The agent in ${path} is defined by agent.ts, not by agent.js.\n`;
    for (const command of ['deploy', 'upgrade']) {
      expect(await conclave(command, path)).toMatchObject({ code: 0, err: note });
      const asked = here.node.asked.findLast(({ type }) => type === command);
      expect(asked).toMatchObject({ source: expect.stringContaining('typed') });
    }
    expect(await conclave('apply', '-f', declaration)).toMatchObject({ code: 0, err: expect.stringContaining(note) });
    expect((await conclave('sim', '--agent', path, '--tasks', join(path, 'none.jsonl'))).err).toContain(note);
    expect(await conclave('upgrade', path, '--rollback')).toMatchObject({ code: 0, err: '' });
  });

  it('the sources of an image beside its manifest cause no note', async () => {
    const path = await folder('image', { 'agent.json': '{"container": {"image": "a"}}', 'agent.py': 'print(1)\n' });
    expect(await conclave('deploy', path)).toMatchObject({ code: 0, err: '' });
  });

  it('the byte-order mark of Windows is removed, because Python refuses it', async () => {
    expect((await conclave('deploy', await folder('marked', { 'agent.py': '\ufeffprint(1)\n' }))).code).toBe(0);
    const [asked] = here.node.asked;
    expect(asked?.type === 'deploy' && asked.source).toContain('_modules = {"agent":"print(1)\\n"}');
  });

  it('Python code is the same with other line ends, or in the encoding that it declares', async () => {
    const text = '# coding: latin-1\nname = "é"\n';
    for (const [name, saved] of [
      ['unix', text],
      ['windows', text.replaceAll('\n', '\r\n')],
      ['latin', Buffer.from(text, 'latin1')],
    ] as const) {
      const path = await folder(name, {});
      await writeFile(join(path, 'agent.py'), saved);
      await conclave('deploy', path);
      const asked = here.node.asked.findLast(({ type }) => type === 'deploy');
      expect(asked?.type === 'deploy' && asked.source).toContain(`_modules = ${JSON.stringify({ agent: text })}\n`);
    }
  });

  it('a deployment on full nodes prints the whole reason for which its agents wait', async () => {
    const reason = `no node can take it: ${'node-1 is full; '.repeat(5)}node-9 is full`;
    here.node.answers.deploy = () => ({ agents: [agentView('late', { status: 'pending', host: undefined, reason })] });
    expect((await here.conclave('deploy', 'counter')).out).toContain(`late does not run yet: ${reason}.`);
  });

  it('code that does not start is reported with the reason and exit code 1', async () => {
    const crashLoop = {
      failures: 3,
      reason: 'its module cannot be used: no',
      earlier: 0,
      placements: 0,
      epoch: 4,
      since: 4,
      sinceMs: 0,
      nextMs: 0,
    };
    here.node.answers.deploy = () => ({ agents: [agentView('bad-1', { status: 'crash_looping', crashLoop })] });
    const { code, out, err } = await conclave('deploy', 'bad');
    expect([code, out]).toEqual([1, expect.stringContaining('bad-1')]);
    expect(err).toMatch(/bad-1 does not run: its module cannot be used: no\. .*"conclave delete bad-1"/);
    const { json } = await conclave('deploy', 'bad', '--json');
    expect(json()).toMatchObject({ agents: [{ id: 'bad-1' }] });
  });

  it('upgrade --wait fails if the rollout has left an agent out, and names it', async () => {
    const left = [{ agent: 't-2', reason: 'it keeps failing' }];
    const rolloutEnd = { since: 40, from: 1, to: 2, outcome: 'complete' as const, reason: '', stays: [], left };
    here.node.answers.upgrade = () => ({ type: agentTypeView({ type: 't', rollout: rolloutView() }) });
    here.node.answers.agentType = () => agentTypeView({ type: 't', rolloutEnd });
    const { code, err } = await conclave('upgrade', 't', '--rollback', '--wait');
    expect([code, err]).toEqual([1, expect.stringContaining('has ended without t-2 (it keeps failing)')]);
  });

  it('code can be rolled back even if the folder cannot be read', async () => {
    const path = await folder('half', { 'agent.ts': 'export default {' });
    expect((await conclave('upgrade', path, '--cancel')).code).toBe(0);
    expect((await conclave('upgrade', path, '--rollback')).code).toBe(0);
    expect(here.node.asked).toMatchObject([{ agentType: 'half' }, { agentType: 'half' }]);
    expect((await conclave('upgrade', path)).code).toBe(2);
  });
});

describe('deploy', () => {
  it('deploy bundles a folder into one module and names the type after the folder', async () => {
    const folder = join(here.directory, 'pricing');
    await mkdir(folder);
    await writeFile(join(folder, 'rate.ts'), 'export const rate: number = 42_017;\n');
    await writeFile(
      join(folder, 'agent.ts'),
      `import { defineAgent } from 'conclave/agent';
       import { rate } from './rate.ts';
       export default defineAgent({ init: () => rate, handle: (state) => ({ state, result: state }) });`,
    );
    const { code, json } = await conclave('deploy', folder, '--count', '2', '--capability', 'gpu', 'fpga', '--json');
    expect(code).toBe(0);
    expect(json()).toMatchObject({ agents: [{ id: 'pricing-1' }, { id: 'pricing-2' }], agent: { id: 'pricing-1' } });
    const [asked] = here.node.asked;
    expect(asked).toMatchObject({ agentType: 'pricing', count: 2, capabilities: ['gpu', 'fpga'], holders: 3 });
    const source = asked?.type === 'deploy' ? (asked.source ?? '') : '';
    const module = (await import(`data:text/javascript,${encodeURIComponent(source)}`)) as {
      default: { init(): number };
    };
    expect(module.default.init()).toBe(42_017);
  });

  it('deploy sends the name of a type with a key, so that it takes effect once', async () => {
    await conclave(
      'deploy',
      'known',
      '--as',
      'desk',
      '--strategy',
      'round_robin',
      '--holders',
      '1',
      '--isolation',
      'type',
    );
    expect(here.node.asked.filter(({ type }) => type === 'deploy')).toEqual([
      {
        type: 'deploy',
        request: expect.stringMatching(/^[0-9a-f-]{36}$/),
        agentType: 'known',
        name: 'desk',
        isolation: 'type',
        count: 1,
        strategy: 'round_robin',
        capabilities: [],
        holders: 1,
        contentHash: expect.any(Number),
      },
    ]);
  });

  it('deploy shows the status that the agents have in the end', async () => {
    const failures = { holders: 2, reachable: 2, caughtUp: 2, disks: 1, unreachable: 1, text: 'well', ageMs: 0 };
    here.node.answers.deploy = () => ({ agents: [agentView('new-1', { status: 'recovering' })] });
    here.node.answers.agent = ({ agent }) => agentView(agent, { status: 'active', failures });
    expect((await conclave('deploy', 'new')).out).toMatch(/new-1 .*active .*1 failure/);
  });

  it("deploy sends the container of a folder's manifest, and prints the refusal of a forbidden one", async () => {
    const folder = join(here.directory, 'boxed');
    await mkdir(folder);
    await writeFile(join(folder, 'agent.ts'), 'nothing that is looked at');
    const write = (manifest: unknown) => writeFile(join(folder, 'agent.json'), JSON.stringify(manifest));
    await write({ container: { image: 'boxed:1', cpus: 0.5 } });
    expect((await conclave('deploy', folder)).code).toBe(0);
    const [asked] = here.node.asked;
    expect(asked).toMatchObject({ agentType: 'boxed', container: { image: 'boxed:1', cpus: 0.5, memoryMb: 256 } });
    await write({ container: { image: 'boxed:1', privileged: true } });
    const refused = await conclave('deploy', folder);
    expect([refused.code, refused.err]).toEqual([
      expect.any(Number),
      expect.stringMatching(/privileged: no such field/),
    ]);
    expect(refused.code).not.toBe(0);
    for (const [manifest, reason] of [
      ['{', /is not JSON/],
      ['{"image":"x"}', /has the unknown field "image"/],
      ['[]', /has no "container"/],
      [`{"container":"${'x'.repeat(256 * 1024)}"}`, /is larger than 262144 bytes/],
    ] as const) {
      await writeFile(join(folder, 'agent.json'), manifest);
      const { code, err } = await conclave('deploy', folder);
      expect([code, err]).toEqual([2, expect.stringMatching(reason)]);
    }
    expect(here.node.asked.filter(({ type }) => type === 'deploy')).toHaveLength(1);
  });

  it('deploy explains what is wrong with a folder, and sends nothing', async () => {
    const empty = join(here.directory, 'empty');
    const broken = join(here.directory, 'broken');
    const large = join(here.directory, 'large');
    for (const folder of [empty, broken, large]) await mkdir(folder);
    await writeFile(join(broken, 'agent.js'), 'export default {');
    await writeFile(join(large, 'agent.py'), `text = '${'x'.repeat(16 * 1024 * 1024)}'`);
    for (const [argument, reason] of [
      [empty, /has no agent\.json, agent\.ts/],
      [broken, /cannot be bundled/],
      [large, /larger than 16777216 bytes/],
      ['./nowhere/at-all', /There is no folder/],
      ['', /There is no folder ""/],
      [join(broken, 'agent.js'), /is a file\. Nothing was changed\. Give its folder: ".*broken"/],
    ] as const) {
      const { code, err } = await conclave('deploy', argument);
      expect([code, err]).toEqual([2, expect.stringMatching(reason)]);
    }
    expect(here.node.asked).toEqual([]);
  });
});
