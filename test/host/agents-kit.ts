import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { everyType } from '../../node/agents/model/agent-type.ts';
import { Confinement, type ConfinementInit } from '../../node/host/confinement/confinement.ts';
import { createProcessRunner, type ProcessRunnerInit } from '../../node/host/processes/process-runner.ts';
import type { Runner } from '../../node/host/runner/ports.ts';
import { Scratch } from '../../node/host/runner/scratch.ts';
import { TypeProcesses, type TypeProcessesInit } from '../../node/host/worker-process/type-processes.ts';
import { bundlesVariable } from './bundled-agents.ts';

const bundleOf = (name: string): string => join(process.env[bundlesVariable] ?? '', `${name}.mjs`);
const program = pathToFileURL(bundleOf('program'));
export const workerUrl = pathToFileURL(bundleOf('worker'));
export const launcher = bundleOf('launcher');

/** The confinement of a node with default settings, apart from `init`. */
export const createConfinement = (init: Partial<ConfinementInit> = {}): Confinement =>
  new Confinement({ launcher, interpreters: [], shared: [], hidden: [], grants: [], ...init });

/** A confinement under which all agents can write a directory, in which they leave marks for the test. */
export const granting = (path: string): Confinement =>
  createConfinement({ grants: [{ type: everyType, path, isWritable: true }] });

type Optional<Init, Key extends keyof Init> = Omit<Init, Key> & Partial<Pick<Init, Key>>;

/** A runner of `worker` agents like that of a node. Its scratch directories are in `directory`. */
export const createAgents = ({
  directory,
  ...init
}: Optional<Omit<TypeProcessesInit, 'program' | 'workerUrl'>, 'environment' | 'confinement' | 'scratch'> & {
  directory: string;
}): Runner =>
  new TypeProcesses({
    program,
    workerUrl,
    environment: process.env,
    confinement: createConfinement(),
    ...init,
    scratch: init.scratch ?? new Scratch({ directory: join(directory, 'files'), trouble() {} }),
  });

/** A runner of `process` agents like that of a node. */
export const createProcesses = (init: Optional<ProcessRunnerInit, 'confinement'>): Runner =>
  createProcessRunner({ confinement: createConfinement({ interpreters: [...init.interpreters.values()] }), ...init });
