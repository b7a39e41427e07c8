import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { PullPolicy } from '../../../docker/base-image.ts';
import { createDockerFleet, type DockerFleet } from '../../../docker/docker-fleet.ts';
import { type EngineChoice, findEngineChoice } from '../../../docker/endpoint.ts';
import { connectEngine, EngineUnreachable } from '../../../docker/engine.ts';
import type { GivenEngine } from '../../../docker/engines/engine-records.ts';
import { type Layout, readLayout } from '../../../docker/engines/layout.ts';
import { openSpreadFleet, type SpreadFleet } from '../../../docker/engines/spread-fleet.ts';
import { type Fleet, FleetError } from '../../../docker/fleet.ts';
import type { AgentPrograms } from '../../../docker/upgrade/node-setup.ts';
import { unnotedEngineSetting } from '../../migrations/cli/earlier-releases.ts';
import { type Home, type HomeNote, homeDirectory, openHome } from './home.ts';
import { hasCertificate, trustHome } from './home-certificate.ts';
import { ownDistDirectory, packageDirectory } from './package-directory.ts';
import { createProcessFleet } from './process-fleet.ts';

export { type DockerFleet } from '../../../docker/docker-fleet.ts';
export { type Fleet, FleetError, type FleetNode, type OnProgress, type Progress } from '../../../docker/fleet.ts';

export interface FleetOptions {
  /** The cluster's name. */
  name: string;
  /** State directory; default: see `homeDirectory`. */
  home?: string | undefined;
  /**
   * What the nodes run in. Default: the same as the existing cluster, else Docker if there is an engine, else
   * processes.
   */
  kind?: 'docker' | 'processes' | undefined;
  portFirst?: number | undefined;
  /** Docker only: address range of the cluster's network. */
  subnet?: string;
  /** Directory of the built program; default: this package's dist/. */
  distDirectory?: string | undefined;
  dockerfile?: string;
  /** Docker only: see `ImageSource`. */
  base?: string | undefined;
  /** Docker only: whether images that the engine lacks may be pulled. */
  pull?: PullPolicy | undefined;
  /** Interpreters and images for agents on nodes that are created or started. */
  programs?: AgentPrograms;
  /** Whether existing nodes get the settings afterwards, one after the other. */
  isRolling?: boolean | undefined;
  /** Docker engines in place of the one that `docker` uses, or beside those that the cluster has. */
  hosts?: readonly GivenEngine[] | undefined;
  /** Engines of the cluster that are gone for good. */
  forgetHost?: readonly string[] | undefined;
}

export interface ChosenFleet {
  fleet: Fleet | DockerFleet | SpreadFleet;
  home: Home;
  /** Line for the user when the choice may be unexpected. */
  notice: string | undefined;
}

/** How to correct the choice of an engine that cannot be reached. */
const correctionOf: Record<EngineChoice, string> = {
  DOCKER_HOST: 'correct or unset DOCKER_HOST',
  DOCKER_CONTEXT: 'correct or unset DOCKER_CONTEXT',
  'docker context use': 'choose another one with "docker context use"',
};

/**
 * Chooses between Docker and processes for the cluster's nodes, without starting anything. Processes take the place of
 * Docker only if the user chose no engine. Throws `FleetError`.
 */
export async function openFleet(options: FleetOptions): Promise<ChosenFleet> {
  const { name, kind, portFirst, subnet, base, pull, programs, isRolling } = options;
  const home = openHome(options.home ?? homeDirectory(name));
  const distDirectory = options.distDirectory ?? ownDistDirectory();
  const dockerfile = options.dockerfile ?? join(packageDirectory(), 'docker', 'Dockerfile');
  // A command that was killed leaves no note, but processes leave their records.
  const leftOver = existsSync(join(home.directory, 'nodes')) ? 'processes' : undefined;
  const note = await home.note();
  await trustHome(home.directory);
  const used = note?.kind ?? leftOver;
  if (used !== undefined && kind !== undefined && used !== kind) {
    throw new FleetError(
      `Cluster "${name}" runs ${used === 'docker' ? 'in Docker' : 'as local processes'} already. Nothing was changed. ` +
        `Leave "--${kind}" out, or choose another cluster name with "--name".`,
    );
  }
  const layout = await readLayout(home.directory);
  if (layout !== undefined || options.hosts !== undefined || options.forgetHost !== undefined) {
    checkMaySpread(options, layout, used !== undefined);
    const isHttps = hasCertificate(home.directory);
    const fleet = await openSpreadFleet({ ...options, home, distDirectory, dockerfile, isHttps }, layout);
    return { fleet, home, notice: fleet.awayText };
  }
  const processes = (): Fleet => {
    if (base === undefined) return createProcessFleet({ name, home, distDirectory, portFirst, programs, isRolling });
    throw new FleetError(
      '"--base" is for nodes in Docker. Nothing was changed. Leave it out, or start a Docker engine.',
    );
  };
  if ((used ?? kind) === 'processes') return { fleet: processes(), home, notice: undefined };
  try {
    const engine = await connectEngine(engineVariables(note));
    const made = { dockerfile, subnet, base, pull, programs, engine, isRolling };
    const fleet = await createDockerFleet({ name, home, distDirectory, portFirst, ...made });
    await checkEngine(fleet, note);
    return { fleet, home, notice: undefined };
  } catch (error) {
    if (!(error instanceof EngineUnreachable)) throw error;
    const advice = adviceWithoutEngine(await findEngineChoice(), used === 'docker' ? name : undefined);
    if (advice !== undefined) throw new EngineUnreachable(error.reason, { cause: error, advice });
    if (kind === 'docker') throw error;
    const notice = `No Docker engine in reach: the nodes run as processes of this machine (${error.reason}).`;
    return { fleet: processes(), home, notice };
  }
}

/** Throws `FleetError` unless the cluster is new, or was started with `--host`. */
function checkMaySpread({ name, kind, hosts }: FleetOptions, layout: Layout | undefined, exists: boolean): void {
  if (kind === 'processes')
    throw new FleetError('"--host" and "--processes" exclude each other. Nothing was changed. Give one of them.');
  if (layout !== undefined || (hosts !== undefined && !exists)) return;
  throw new FleetError(
    `Cluster "${name}" was not started with "--host", so its engines cannot be changed. Nothing was changed. Choose another ` +
      'cluster name with "--name", or add machines with "conclave invite".',
  );
}

/**
 * Returns what to do when the engine that the user chose, or that runs the cluster `existing`, cannot be reached.
 * Returns `undefined` when there is neither: only then may processes take the place of Docker.
 */
function adviceWithoutEngine(choice: EngineChoice | undefined, existing: string | undefined): string | undefined {
  if (existing !== undefined) {
    // Without a variable, the engine is the one that the cluster remembers.
    const correction = choice === undefined || choice === 'docker context use' ? '' : `, or ${correctionOf[choice]}`;
    return `Cluster "${existing}" runs in Docker: start its engine${correction}.`;
  }
  if (choice === undefined) return undefined;
  return `Start that engine, ${correctionOf[choice]}, or start local processes with "conclave up --processes".`;
}

/**
 * Returns the environment that selects the cluster's engine, so that commands find it whatever Docker context is
 * current.
 */
export function engineVariables(note: HomeNote | undefined, env: NodeJS.ProcessEnv = process.env): NodeJS.ProcessEnv {
  if (env['DOCKER_HOST'] || env['DOCKER_CONTEXT'] || note?.kind !== 'docker') return env;
  const setting = note.engine?.setting ?? unnotedEngineSetting;
  const [variable = '', value = ''] = setting.split(/=(.*)/s);
  return { ...env, [variable]: value };
}

/**
 * Throws `FleetError` when the cluster is on another engine: on this one it would seem to be lost, with all its data.
 */
async function checkEngine(fleet: DockerFleet, note: HomeNote | undefined): Promise<void> {
  const noted = note?.engine;
  if (noted === undefined || noted.host === fleet.engine.endpoint.host) return;
  const { id, host } = await fleet.place();
  if (id === noted.id) return;
  throw new FleetError(
    `Cluster "${fleet.name}" is on the Docker engine at ${noted.host}, and this command would use the one at ${host}. Nothing was ` +
      `changed. Run it with ${noted.setting}, or choose another cluster name with "--name".`,
  );
}
