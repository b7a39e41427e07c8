import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Runner } from '../../node/runtime/runner/ports.ts';
import { createWorkerProcessRunner, type WorkerProcessRunnerInit } from '../../node/runtime/worker-process/client.ts';
import { bundlesVariable } from './bundled-agents.ts';

const bundleOf = (name: string): URL => pathToFileURL(join(process.env[bundlesVariable] ?? '', `${name}.mjs`));
const program = bundleOf('program');
export const workerUrl = bundleOf('worker');

/** A runner of `worker` agents like that of a node, with its threads in a separate process. */
export const createAgents = (
  init: Omit<WorkerProcessRunnerInit, 'program' | 'workerUrl' | 'environment'> &
    Partial<Pick<WorkerProcessRunnerInit, 'environment'>>,
): Runner => createWorkerProcessRunner({ program, workerUrl, environment: process.env, ...init });
