import type { ContainerInfo } from 'dockerode';
import { readContainer, readLogFrames } from './container.ts';
import { type Engine, engineStatus } from './engine.ts';
import type { FleetNode } from './fleet.ts';

/**
 * Reads the nodes from the engine's list of containers, in the order of their numbers. The engine restarts a node after
 * every exit, so a node that has ended for good is a running container: it counts as exited, with its code.
 */
export async function readNodes(engine: Engine, infos: readonly ContainerInfo[]): Promise<FleetNode[]> {
  const read = async (info: ContainerInfo): Promise<FleetNode[]> => {
    const node = readContainer(info);
    if (node === undefined) return [];
    const exitCode = await finalExitCode(engine, info).catch((error: unknown) => {
      // The container was removed meanwhile.
      if ([404, 409].includes(engineStatus(error) ?? 0)) return undefined;
      throw error;
    });
    return [exitCode === undefined ? node : { ...node, state: 'exited', exitCode }];
  };
  return (await Promise.all(infos.map(read))).flat().sort((a, b) => a.number - b.number);
}

async function finalExitCode(engine: Engine, { Id, State, Status }: ContainerInfo): Promise<number | undefined> {
  const container = engine.getContainer(Id);
  if (State === 'restarting') {
    // A program that ends before it can hold, as on a base image that lacks a library, fails again and again.
    const { RestartCount, State: now } = await container.inspect();
    return now.Restarting && RestartCount > 1 ? now.ExitCode : undefined;
  }
  // Each start resets the health of a container, and a held node never passes the check.
  if (State !== 'running' || Status.includes('(healthy)')) return undefined;
  const hold = holdIn(readLogFrames(await container.logs({ stdout: true, tail: 1, follow: false })));
  if (hold === undefined) return undefined;
  // The line stays the last one until the next start has logged something.
  return hold.time >= Date.parse((await container.inspect()).State.StartedAt) ? hold.held : undefined;
}

/** Reads the line that a held node logs (`node/host/failure-hold.ts`); undefined for any other line. */
function holdIn(line: string): { held: number; time: number } | undefined {
  try {
    const { held, time } = JSON.parse(line) as Record<string, unknown>;
    return typeof held === 'number' && typeof time === 'number' ? { held, time } : undefined;
  } catch {
    return undefined;
  }
}
