import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ExecutorProcesses } from '../../../../node/features/flows/host/executor-processes.ts';
import { createConfinement } from '../../../host/agents-kit.ts';

/** A flow whose description is the hour that its executor's clock shows at noon in UTC. */
const code = `const description = String(new Date('2027-01-04T12:00Z').getHours());
const main = { name: 'clock', body() {}, options: { description } };
globalThis[Symbol.for('conclave.flows')].push(main);
export default main;`;

test.each([
  ['UTC', undefined, '12'],
  ['the zone that the operator set', { TZ: 'America/New_York' }, '7'],
])('an executor has %s, whatever the zone of its node is', async (_zone, variables, hour) => {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-executor-'));
  const file = join(directory, 'flow.mjs');
  writeFileSync(file, code);
  vi.stubEnv('TZ', 'Asia/Tokyo');
  const executorPrograms = { node: join(import.meta.dirname, '../../../../dist/executor.mjs'), python3: '' };
  const processes = new ExecutorProcesses({
    directory,
    executorPrograms,
    interpreters: new Map(),
    confinement: createConfinement(),
    variables,
    warn() {},
  });
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const executor = processes.start(
    { type: 'clock', runtime: 'node', file },
    { line: resolve, printed() {}, broken: reject },
  );
  onTestFinished(() => {
    vi.unstubAllEnvs();
    executor.end();
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  });
  executor.send(JSON.stringify({ type: 'load', protocol: 1, file: executor.file, variables: {} }));
  expect(JSON.parse(await promise)).toEqual({ type: 'loaded', flows: [{ name: 'clock', description: hour }] });
});
