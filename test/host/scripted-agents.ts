import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach } from 'vitest';
import type { AgentsLimits } from '../../node/host/worker-process/client.ts';
import { createAgents, granting } from './agents-kit.ts';
import { bytes, RunnerStage } from './runner-stage.ts';

/** Its state counts its tasks; a task is JavaScript. */
export const scripted = `
const AsyncFunction = (async () => {}).constructor;
export default {
  init: () => ({ tasks: 0 }),
  async handle(state, task, context) {
    state.tasks += 1;
    const result = await new AsyncFunction('context', task)(context);
    return { state, result: result ?? state.tasks };
  },
};`;
export const forever = 'context.progress(1); await new Promise(() => {})';

export let directory: string;
export let stage: RunnerStage;
export let told: { reason: string; lines: readonly string[] }[] = [];

export function create(limits: Partial<AgentsLimits> = {}): void {
  told = [];
  stage = new RunnerStage((onReport, log) =>
    createAgents({
      directory,
      confinement: granting(directory),
      log,
      onReport,
      limits: { sparesMax: 0, heapMbMax: 48, ...limits },
      trouble: (reason, lines) => told.push({ reason, lines }),
    }),
  );
}

export function begin(agent: string, epoch = 1, isolation: 'agent' | 'type' = 'agent', source = scripted) {
  stage.runner.start({ agent, agentType: 'scripted', epoch, source, isolation, state: undefined });
  return stage.first('started', (one) => one.agent === agent && one.epoch === epoch);
}

export const tell = (agent: string, script: string, epoch = 1) => stage.runner.run(agent, epoch, 'told', bytes(script));
export const failures = (): Record<string, { reason: string; innocent: boolean }> =>
  Object.fromEntries(
    stage.happened.flatMap((one) =>
      one.kind === 'failed' ? [[one.agent, { reason: one.reason, innocent: one.innocent }]] : [],
    ),
  );
export const begun = (agent: string) => stage.first('progress', (one) => one.agent === agent);
export const pidOf = async (agent: string, epoch = 1): Promise<number> =>
  Number((await stage.run(agent, `pid ${Math.random()}`, 'return process.pid', epoch)).value);

/** Gives each test of a file agents of its own. A worker loads this module once for several files, so each calls it. */
export function useScriptedAgents(): void {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'agents-'));
    create();
  });

  afterEach(async () => {
    await stage.runner.stopAll();
    await rm(directory, { recursive: true, force: true });
  });
}
