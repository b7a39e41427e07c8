import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Testbed } from '../harness/testbed.ts';

const leak = `
  console.log('printed', process.env.SHARED);
  throw Object.assign(new Error(\`thrown \${process.env.SHARED}, early key \${process.env.EARLY_KEY}\`), { retry: false });`;
const sources = {
  worker: `export default { init: () => 0, handle() {${leak}} };`,
  flow: `import { flow } from 'conclave/flow';\nexport default flow('flow', (run) => run.step('leak', () => {${leak}}));`,
};

let directory: string;
let testbed: Testbed;

async function put(name: string, body: object): Promise<void> {
  const answer = await testbed.call(testbed.nodes[0]?.admin ?? '', `/../secrets/${name}`, body, 30_000, 'PUT');
  expect(answer.status, JSON.stringify(answer.body)).toBe(200);
}

async function said(...args: string[]): Promise<string> {
  const { out, err } = await testbed.conclave(...args);
  return out + err;
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-secrets-'));
  testbed = await Testbed.open('processes');
  await testbed.up(1);
  await put('EARLY_KEY', { value: 'hidden-key-of-a-later-provider' });
  await put('SHARED', { value: 'hidden-first', all_types: true });
  await put('SHARED', { value: 'hidden-"second"' });
});

afterAll(async () => {
  await testbed?.close();
  await rm(directory, { recursive: true, force: true });
});

test.each([
  ['worker', ['task', 'worker-1', '{}']],
  ['flow', ['run', 'flow']],
] as const)(
  'a %s gets no key that awaits its provider, and its output and errors show no secret',
  async (type, call) => {
    await mkdir(join(directory, type));
    await writeFile(join(directory, type, 'agent.ts'), sources[type]);
    expect(await testbed.conclave('deploy', join(directory, type), '--count', '1')).toMatchObject({ code: 0 });
    const failure = await said(...call);
    expect(failure).toContain('thrown [secret SHARED], early key undefined');
    await expect.poll(() => said('logs', `${type}-1`)).toContain('printed');
    const logs = [await said('logs', `${type}-1`), await said('logs', 'node-1')];
    for (const log of logs) expect(log).toContain('printed [secret SHARED]');
    expect(failure + logs.join()).not.toContain('hidden');
  },
);
