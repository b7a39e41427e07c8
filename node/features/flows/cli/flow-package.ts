import { spawn } from 'node:child_process';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BuildResult } from 'esbuild';
import { readLines } from '../../../../sdk/flow/line-splitter.ts';
import { partOf } from '../../../cli/client/agent-path.ts';
import type { Client } from '../../../cli/client/client.ts';
import { packageDirectory } from '../../../cli/local-cluster/package-directory.ts';
import { UsageError } from '../../../cli/output/command-error.ts';
import { badTypeName, typeOf, typePattern } from '../../../cli/packaging/bundle.ts';
import { pythonFilesIn } from '../../../cli/packaging/python-pack.ts';
import type { FromExecutor, ToExecutor } from '../../flows/model/executor-protocol.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import { type Code, type FlowSpec, whatIsWrongWithManifest } from '../../flows/model/manifest.ts';
import { whatIsWrongWithSchedule } from '../../flows/model/schedule.ts';
import type { FlowsBody, FlowsDeployed } from '../http/deployment.ts';
import { bundleFlows } from './flow-bundle.ts';
import { type FlowFolder, variablesOf } from './flow-folder.ts';

/** A node gives up on an executor that is silent for as long. */
const loadedWithinMs = 30_000;
const printedLengthMax = 2_000;
/** Libraries want an address and a key when they are loaded. No program can listen on port 0. */
const nowhere = 'http://127.0.0.1:0/v1';
const placeholders = { OPENAI_BASE_URL: nowhere, OPENAI_API_BASE: nowhere, OPENAI_API_KEY: 'no-key-while-deploying' };

/**
 * Loads packed code in an executor on this machine, as a node would, and returns its flows. Throws `UsageError` with
 * the code's own error.
 */
export async function readFlowSpecs(flows: FlowFolder, code: string, withinMs = loadedWithinMs): Promise<FlowSpec[]> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'conclave-flows-'));
  const file = join(directory.path, flows.runtime === 'node' ? 'flows.mjs' : 'flows.py');
  await writeFile(file, code);
  const dist = join(packageDirectory(), 'dist');
  const command =
    flows.runtime === 'node'
      ? ([process.execPath, join(dist, 'executor.mjs')] as const)
      : ([flows.python ?? 'python3', join(dist, 'executor.py')] as const);
  const answer = await load(command, directory.path, file, withinMs);
  if (typeof answer !== 'string') return answer;
  const advice = await adviceFor(flows, answer);
  throw new UsageError(`${flows.entry} cannot be loaded: ${answer.trimEnd()}\nNothing was changed.${advice}`);
}

/** The code is loaded on the author's machine, which has neither the nodes' libraries nor their secrets. */
async function adviceFor(flows: FlowFolder, reason: string): Promise<string> {
  if (reason.startsWith('ModuleNotFoundError')) {
    const python = flows.python ?? 'the python3 of the PATH';
    return ` The flows are read with ${python}: install the library there, or activate its virtual environment.`;
  }
  const unset = (await variablesOf(flows)).filter((name) => !(name in process.env || name in placeholders));
  // The executor's own complaints all name a flow.
  if (unset.length === 0 || /\bflow\b/.test(reason)) return '';
  return ` Secrets are not set while the flows are read: use ${unset.join(', ')} only inside a function.`;
}

/** Resolves when the process has ended. A text says why there are no flows. */
function load([program, script]: readonly [string, string], cwd: string, file: string, withinMs: number) {
  const own = Object.entries(process.env).filter(([name]) => !/^(OPENAI|CONCLAVE)_/.test(name));
  const child = spawn(program, [script], { cwd, env: { ...Object.fromEntries(own), ...placeholders } });
  let answer: FlowSpec[] | string | undefined;
  let printed = '';
  const end = (result: FlowSpec[] | string): void => {
    answer ??= result;
    child.kill('SIGKILL');
  };
  const timer = setTimeout(() => {
    end(`it was not ready after ${withinMs / 1_000} s. Work that waits belongs into a step.`);
  }, withinMs);
  child.stderr.setEncoding('utf8').on('data', (text: string) => (printed = (printed + text).slice(-printedLengthMax)));
  readLines(child.stdout, (line) => {
    const report = reportIn(line);
    if (report?.type === 'loaded') end(report.flows);
    else if (report?.type === 'unloadable') end(report.reason);
  });
  child.stdin.on('error', () => {});
  const order: ToExecutor<string> = { type: 'load', protocol: 1, file, variables: placeholders };
  child.stdin.write(`${JSON.stringify(order)}\n`);
  return new Promise<FlowSpec[] | string>((resolve) => {
    const finish = (otherwise: string): void => {
      clearTimeout(timer);
      for (const stream of [child.stdin, child.stdout, child.stderr]) stream.destroy();
      const result = answer ?? otherwise;
      resolve(typeof result === 'string' && printed !== '' ? `${result}\n${printed}` : result);
    };
    const advice = program === 'python3' ? ' Reading the flows needs Python 3.9 or newer as python3 in the PATH.' : '';
    child.on('error', ({ message }) => finish(`${program} cannot be started here (${message}).${advice}`));
    // A program that the code has started may keep the pipes open.
    child.on('exit', () => Array.isArray(answer) && finish(''));
    child.on('exit', (code) => setTimeout(() => finish(`its process ended with code ${code}.`), 200).unref());
    child.on('close', (code) => finish(`its process ended with code ${code}.`));
  });
}

function reportIn(line: string): FromExecutor<string> | undefined {
  try {
    return JSON.parse(line) ?? undefined;
  } catch {
    return undefined;
  }
}

/**
 * Packs the modules of a folder of flows for `sdk/python/conclave/executor/loader.py`. The Python client packs the same
 * bytes, so that both deploy the same version. Throws `UsageError` when there are too many files.
 */
export async function packPythonFlows(folder: string): Promise<string> {
  return `_files = ${JSON.stringify(Object.fromEntries(await pythonFilesIn(folder)))}\n`;
}

/** The flows of a folder, ready to be deployed. */
export interface FlowPackage {
  type: string;
  runtime: Code['runtime'];
  code: string;
  flows: FlowSpec[];
}

/** `force`: fewer replicas may delete unfinished runs. */
export type FlowSettings = Omit<FlowsBody, 'code' | 'flows'> & { force?: boolean };

const mib = 1024 * 1024;
/** A node waits 25 s for the agents. */
const deployWorkMs = 30_000;

/** Packs the code of a folder into one text. `rebuild`: of an incremental bundler. Throws `UsageError`. */
export async function flowCodeOf(folder: FlowFolder, rebuild?: () => Promise<BuildResult>): Promise<string> {
  const code = await (folder.runtime === 'python3' ? packPythonFlows(folder.folder) : bundleFlows(folder, rebuild));
  const bytes = Buffer.byteLength(code);
  if (bytes <= flowLimits.valueBytesMax) return code;
  throw new UsageError(
    `The code of ${folder.folder} has ${(bytes / mib).toFixed(1)} MiB with its packages, and the limit is ` +
      `${flowLimits.valueBytesMax / mib} MiB. Nothing was changed. Import less, or load large data in a step.`,
  );
}

/** Packs a folder, and reads and checks its flows. Throws `UsageError`. */
export async function packFlows(folder: FlowFolder, packed?: string): Promise<FlowPackage> {
  const type = typeOf(folder.folder);
  if (!typePattern.test(type)) {
    throw badTypeName(type);
  }
  const { runtime } = folder;
  const code = packed ?? (await flowCodeOf(folder));
  const flows = await readFlowSpecs(folder, code);
  const wrong = whatIsWrongWithManifest({ code: { blob: '0'.repeat(64), runtime }, flows }) ?? wrongSchedule(flows);
  if (wrong !== undefined) throw new UsageError(`${folder.entry} cannot be deployed: ${wrong}. Nothing was changed.`);
  return { type, runtime, code, flows };
}

function wrongSchedule(flows: readonly FlowSpec[]): string | undefined {
  for (const { name, schedule } of flows) {
    const why = schedule && whatIsWrongWithSchedule(schedule, Date.now());
    if (why !== undefined) return `the schedule of the flow "${name}": ${why.replace(/\.$/, '')}`;
  }
  return undefined;
}

/** Resolves with the reference of the code's blob. */
export async function uploadCode(client: Pick<Client, 'api'>, code: string): Promise<string> {
  return (await client.api<{ blob: string }>('POST', '/blobs', Buffer.from(code), deployWorkMs)).blob;
}

/** Uploads the code unless `uploaded` names its blob, and resolves when all agents of the type run it. */
export async function deployPackage(
  client: Pick<Client, 'api'>,
  { type, runtime, code, flows }: FlowPackage,
  { force, ...settings }: FlowSettings = {},
  uploaded?: string,
): Promise<FlowsDeployed> {
  const blob = uploaded ?? (await uploadCode(client, code));
  const body = { code: { blob, runtime }, flows, ...settings };
  return client.api('PUT', `/flows/${partOf(type)}${force ? '?force=true' : ''}`, body, deployWorkMs);
}
