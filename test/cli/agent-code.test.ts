import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { describe, expect, it, vi } from 'vitest';
import { readDeclaration } from '../../node/cli/commands/declaration.ts';
import { readModule } from '../../node/cli/packaging/bundle.ts';
import { atNode } from './run.ts';

const here = atNode({
  variables: { CONCLAVE_CAPABILITIES: 'gpu,fpga,interpreter:python3,container:a,container:boxed:1' },
});
const { conclave } = here;

async function folder(name: string, files: Record<string, string>): Promise<string> {
  const path = join(here.directory, name);
  await mkdir(path);
  for (const [file, text] of Object.entries(files)) await writeFile(join(path, file), text);
  return path;
}

/** An agent whose state and result are the value of an expression. */
const agentOf = (value: string): string =>
  `export default { init: () => ${value}, handle: (state) => ({ state, result: state }) };`;
const resultOf = (agent: string) => here.cluster.task(agent, null);
const rolledOut = (type: string) =>
  here.cluster.until(async () => (await here.cluster.call('GET', `/types/${type}`)).rollout === null);

describe('the code of an agent', () => {
  it('code may use CommonJS packages that require modules of Node', async () => {
    const path = await folder('legacy', {
      'old.cjs': `const { sep } = require('node:path'); module.exports = { sep };`,
      'agent.js': `import old from './old.cjs'; ${agentOf('old.sep')}`,
    });
    expect((await conclave('deploy', path)).code).toBe(0);
    expect(await resultOf('legacy-1')).toBe('/');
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
    const code = (letter: string) => agentOf(`'${letter.repeat(300_000)}'.slice(-Math.sign(Date.now()))`);
    const path = await folder('big', { 'agent.js': code('x') });
    const put = vi.spyOn(here.node.services.blobs, 'put');
    expect((await conclave('plan', 'deploy', path)).code).toBe(0);
    expect(put).not.toHaveBeenCalled();
    expect((await conclave('deploy', path)).code).toBe(0);
    expect(await resultOf('big-1')).toBe('x');
    await writeFile(join(path, 'agent.js'), code('y'));
    expect((await conclave('upgrade', path)).code).toBe(0);
    await rolledOut('big');
    await here.cluster.deploy('next', { agent_type: 'big' });
    expect([await resultOf('next'), put.mock.calls.length]).toEqual(['y', 2]);
    await expect(readModule(path, 'iife')).rejects.toThrow(/262144 bytes that the simulator takes/);
  });

  it('deploy, upgrade, apply and sim say which of several files defines the agent', async () => {
    const code = (name: string) => agentOf(`'${name}'`);
    const path = await folder('two', { 'agent.ts': code('typed'), 'agent.js': code('plain') });
    const declaration = join(here.directory, 'two.yaml');
    await writeFile(declaration, 'types:\n  two: ./two\n');
    const note = `The agent in ${path} is defined by agent.ts, not by agent.js.\n`;
    expect(await conclave('deploy', path)).toMatchObject({ code: 0, err: note });
    expect(await resultOf('two-1')).toBe('typed');
    await writeFile(join(path, 'agent.ts'), code('typed again'));
    expect(await conclave('upgrade', path)).toMatchObject({ code: 0, err: note });
    await rolledOut('two');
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
    expect(here.node.askedFor('deploy')[0]?.source).toContain('_modules = {"agent":"print(1)\\n"}');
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
      expect(here.node.askedFor('deploy').at(-1)?.source).toContain(`_modules = ${JSON.stringify({ agent: text })}\n`);
    }
  });

  it('a deployment on full nodes prints the whole reason for which its agents wait', async () => {
    await here.cluster.add({}, {}, {});
    const { out } = await conclave('deploy', 'counter', ...'--count 5 --resource cpu=1.5 --as late'.split(' '));
    const { reason } = await here.cluster.agent('late-5');
    expect(reason).toMatch(/^no node can take it: .{80}/);
    expect(out).toContain(`late-5 does not run yet: ${reason}.`);
  });

  it('code that does not start is reported with the reason and exit code 1', async () => {
    const path = await folder('bad', { 'agent.js': `throw new Error('no'); ${agentOf('1')}` });
    const { code, out, err } = await conclave('deploy', path, '--as', 'bad-1');
    expect([code, out]).toEqual([1, expect.stringContaining('bad-1')]);
    expect(err).toMatch(/bad-1 does not run: its module cannot be used: no\. .*"conclave delete bad-1"/);
    const { json } = await conclave('deploy', 'bad', '--as', 'bad-2', '--json');
    expect(json()).toMatchObject({ agents: [{ id: 'bad-2' }] });
  });

  it('upgrade --wait fails if the rollout has left an agent out, and names it', async () => {
    const left = [{ agent: 't-2', reason: 'it keeps failing' }];
    await here.cluster.deploy('t-1', { agent_type: 't', source: agentOf('1') });
    here.node.intercepts.agentType = async (_, real) => {
      const type = await real();
      return { ...type, rolloutEnd: type.rolloutEnd && { ...type.rolloutEnd, left } };
    };
    const path = await folder('t', { 'agent.js': agentOf('2') });
    const { code, err } = await here.cluster.skipWhile(conclave('upgrade', path, '--wait'));
    expect([code, err]).toEqual([1, expect.stringContaining('has ended without t-2 (it keeps failing)')]);
  });

  it('code can be rolled back even if the folder cannot be read', async () => {
    const path = await folder('half', { 'agent.ts': 'export default {' });
    const upgrade = (value: string) => here.cluster.call('POST', '/types/half/upgrade', { source: agentOf(value) });
    await here.cluster.deploy('half', { agent_type: 'half', source: agentOf('1') });
    await upgrade('2');
    expect((await conclave('upgrade', path, '--cancel')).code).toBe(0);
    await rolledOut('half');
    await upgrade('3');
    await rolledOut('half');
    expect((await conclave('upgrade', path, '--rollback')).code).toBe(0);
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
    expect(await here.cluster.agent('pricing-2')).toMatchObject({
      type: 'pricing',
      capabilities: ['gpu', 'fpga'],
      holders_wanted: 3,
    });
    expect(await resultOf('pricing-1')).toBe(42_017);
  });

  it('deploy sends the name of a type with a key, so that it takes effect once', async () => {
    await conclave('deploy', 'counter', ...'--as desk --strategy round_robin --holders 1 --isolation type'.split(' '));
    expect(await here.cluster.agent('desk')).toMatchObject({ strategy: 'round_robin', holders_wanted: 1 });
    const request = expect.stringMatching(/^[0-9a-f-]{36}$/);
    expect(here.node.askedFor('deploy')).toMatchObject([{ request, isolation: 'type' }]);
  });

  it('deploy shows the status that the agents have in the end', async () => {
    await here.cluster.add({}, {});
    here.node.intercepts.deploy = async (_, real) => {
      const { agents } = await real();
      await here.cluster.pass(3_000);
      return { agents: agents.map((agent) => ({ ...agent, status: 'recovering', failures: undefined })) };
    };
    const { out } = await conclave('deploy', 'counter');
    expect(out).toMatch(/counter-1 .*active .*1 failure/);
  });

  it("deploy sends the container of a folder's manifest, and prints the refusal of a forbidden one", async () => {
    const folder = join(here.directory, 'boxed');
    await mkdir(folder);
    await writeFile(join(folder, 'agent.ts'), 'nothing that is looked at');
    const write = (manifest: unknown) => writeFile(join(folder, 'agent.json'), JSON.stringify(manifest));
    await write({ container: { image: 'boxed:1', cpus: 0.5 } });
    expect((await conclave('deploy', folder)).code).toBe(0);
    const deployed = { runtime: 'container', container: { image: 'boxed:1', cpus: 0.5, memory_mb: 256 } };
    expect(await here.cluster.call('POST', '/types/boxed/compare', deployed)).toMatchObject({ same: true });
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
