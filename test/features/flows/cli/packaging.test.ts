import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type FlowFolder, flowFolderOf } from '../../../../node/features/flows/cli/flow-folder.ts';
import { flowCodeOf, readFlowSpecs } from '../../../../node/features/flows/cli/flow-package.ts';
import { atNode } from '../../../cli/run.ts';

const here = atNode();
const { conclave } = here;
const head = `import { flow } from 'conclave/flow';\n`;
let made = 0;

async function folder(files: Record<string, string>): Promise<string> {
  const path = join(here.directory, String(++made), 'research');
  await mkdir(path, { recursive: true });
  for (const [file, text] of Object.entries(files)) await writeFile(join(path, file), text);
  return path;
}

describe('a folder of flows', () => {
  it.each([
    [{ 'flow.ts': '' }, 'node'],
    [{ 'agent.js': `export { default } from './main.js';`, 'main.js': `${head}export default flow()` }, 'node'],
    [{ 'agent.ts': `${head}export default flow(` }, 'node'],
    [{ 'agent.ts': `import type { Run } from 'conclave/flow'; export default {}`, 'flow.ts': '' }, undefined],
    [
      {
        'agent.ts': `${head}export default flow()`,
        'own.ts': 'export const flow = () => 1',
        'tsconfig.json': '{"compilerOptions":{"paths":{"conclave/flow":["./own.ts"]}}}',
      },
      'node',
    ],
    [{ 'agent.py': 'from conclave import flow' }, 'python3'],
    [{ 'agent.py': 'from conclave_agent import Agent' }, undefined],
    [{ 'agent.py': 'import conclave', 'conclave.py': '' }, undefined],
  ])('%j has flows for the runtime %s', async (files, runtime) => {
    expect((await flowFolderOf(await folder(files)))?.runtime).toBe(runtime);
  });

  it('is deployed with its flows and the given options, and a copy elsewhere changes nothing', async () => {
    const files = {
      'old.cjs': `module.exports = require('node:path').basename(__dirname) && process.env.OPENAI_BASE_URL;`,
      'agent.ts': `${head}import url from './old.cjs'; console.log('{"type":"other"}');
        flow('helper', () => 1, { description: url }); export default flow('main', () => 2);`,
    };
    const first = await conclave('deploy', await folder(files), '--count', '2', '--json');
    expect(first.json()).toMatchObject({ version: 1, changed: true, flows: ['main', 'helper'] });
    expect((await here.cluster.call('GET', '/api/v1/flows')).flows).toContainEqual(
      expect.objectContaining({ name: 'helper', description: 'http://127.0.0.1:0/v1' }),
    );
    expect((await conclave('upgrade', await folder(files))).out).toContain('on 2 agents already. Nothing was changed');
  });

  it.each([
    [{ 'agent.ts': `${head}flow(); let = ;` }, /agent\.ts:2:\d+: /],
    [{ 'agent.ts': `${head}throw new Error('SEARCH_URL is missing'); flow()` }, /loaded: SEARCH_URL is missing/],
    [{ 'agent.ts': `${head}export default flow('a', () => 1, { schedule: { cron: '61 * * * *' } })` }, /schedule/],
    [{ 'flow.ts': `new URL(process.env.UNSET_URL)` }, /Invalid URL\n.*use UNSET_URL only inside a function/],
    [{ 'flow.ts': `${head}flow('a', () => process.env.UNSET_URL)` }, /Write "export default flow.*\n[^\n]*changed\.\n/],
    [
      { 'flow.ts': `${head}export default flow('a', () => 1, { schedule: { cron: '@daily', timezone: 'UTC' } })` },
      /unknown option "timezone".*timeZone/,
    ],
    [{ 'flow.ts': `import 'left-out';`, 'package.json': '{"dependencies":{"left-out":"1"}}' }, / && npm install\n/],
    [{ 'flow.ts': `import '@a/b/c';`, 'package.json': '{}', 'pnpm-lock.yaml': '' }, / && pnpm add @a\/b\n/],
  ])('%j is refused before any request', async (files, text) => {
    const { code, err } = await conclave('deploy', await folder(files));
    expect([code, err, here.node.asked]).toEqual([2, expect.stringMatching(text), []]);
  });

  it('code that never finishes loading is ended', async () => {
    const flows = (await flowFolderOf(await folder({ 'flow.ts': 'for (;;);' }))) as FlowFolder;
    await expect(readFlowSpecs(flows, await flowCodeOf(flows), 50)).rejects.toThrow('it was not ready');
  });

  it('options and commands for ordinary agents refuse it', async () => {
    const path = await folder({ 'flow.ts': '' });
    expect((await conclave('deploy', path, '--as', 'x')).err).toContain('--as is not possible for flows');
    expect((await conclave('plan', 'deploy', path)).err).toContain('has flows');
  });
});
