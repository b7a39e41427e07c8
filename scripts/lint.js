// The lint steps, each with its time: format, rules, types, and imports.
import { spawn } from 'node:child_process';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { generateWire } from './wire.js';

const self = fileURLToPath(import.meta.url);
const root = dirname(dirname(self));
const tools = join(root, 'node_modules', '.bin');

const folders = [
  'consensus',
  'strategies',
  'node',
  'sdk',
  'sim',
  'docker',
  'timeline',
  'web',
  'examples',
  'bench',
  'test',
];

export const lintSteps = [
  { name: 'format', command: ['biome', 'check', '.'] },
  { name: 'rules', command: ['oxlint', '--deny-warnings'] },
  { name: 'types', command: ['tsc', '--noEmit'] },
  { name: 'imports', command: ['depcruise', '--config', '.dependency-cruiser.cjs', ...folders] },
];

/** Runs a step and prints its name and time, and the output of the tool if it found something. Returns its failures. */
async function runStep({ name, command: [tool, ...args] }) {
  const startMs = performance.now();
  const env = { ...process.env, PATH: `${tools}${delimiter}${process.env.PATH ?? ''}` };
  const child = spawn(join(tools, tool), args, { cwd: root, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const said = [];
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => said.push(chunk));
  const code = await new Promise((resolve, reject) => child.on('error', reject).on('close', resolve));
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  console.log(`${code === 0 ? '  ok  ' : 'FAILED'} lint: ${name} (${seconds} s)`);
  if (code !== 0) process.stdout.write(Buffer.concat(said));
  return code === 0 ? [] : [`lint: ${name}: ${Buffer.concat(said)}`];
}

/** Runs all steps at the same time, since most of them use one core, and counts the results. */
export async function lint() {
  generateWire();
  const failures = (await Promise.all(lintSteps.map(runStep))).flat();
  return { passed: lintSteps.length - failures.length, failed: failures.length, failures };
}

if (process.argv[1] === self) {
  const { failed } = await lint();
  process.exitCode = failed === 0 ? 0 : 1;
}
