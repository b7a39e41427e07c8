import type { BuildResult } from 'esbuild';
import { partOf } from '../../../cli/client/agent-path.ts';
import type { Client } from '../../../cli/client/client.ts';
import { UsageError } from '../../../cli/output/command-error.ts';
import { badTypeName, typeOf, typePattern } from '../../../cli/packaging/bundle.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import { type Code, type FlowSpec, whatIsWrongWithManifest } from '../../flows/model/manifest.ts';
import { whatIsWrongWithSchedule } from '../../flows/model/schedule.ts';
import type { FlowsBody, FlowsDeployed } from '../http/deploy-routes.ts';
import { bundleFlows } from './flow-bundle.ts';
import type { FlowFolder } from './flow-folder.ts';
import { readFlowSpecs } from './flow-specs.ts';
import { packPythonFlows } from './python-flows.ts';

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
