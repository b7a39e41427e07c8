import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { EngineUnreachable } from '../../docker/engine.ts';
import { bringUp } from '../../node/cli/local-cluster/bring-up.ts';
import { signToken } from '../../node/cli/local-cluster/token.ts';
import { Client } from '../client.ts';
import { openBenchFleet, removeFleet } from '../cluster.ts';
import type { Bench, Figure, Measured } from '../figure.ts';
import { rounded } from '../sample.ts';
import { sized } from '../size.ts';

const nodes = sized(40, 2);
const busyMs = sized(120_000, 100);
const upTimeoutMs = 180_000;

/** Keeps all cores busy with other processes for a while. They end by themselves if this run is killed. */
async function keepCoresBusy(bench: Bench): Promise<void> {
  const loop = `for (const end = Date.now() + ${busyMs}; Date.now() < end; );`;
  const start = () => spawn(process.execPath, ['-e', loop], { stdio: 'ignore' });
  const busy = Array.from({ length: availableParallelism() }, start);
  const end = bench.scratch.defer(() => {
    for (const child of busy) child.kill('SIGKILL');
  });
  await delay(busyMs, undefined, { signal: bench.signal });
  await end();
}

async function countDeaths(bench: Bench): Promise<Measured> {
  const { fleet, home } = await openBenchFleet(bench, 'docker', nodes);
  const close = bench.scratch.defer(() => removeFleet(fleet));
  const startMs = performance.now();
  const { status } = await bringUp({ fleet, home, count: nodes, signal: bench.signal, timeoutMs: upTimeoutMs });
  const upS = rounded((performance.now() - startMs) / 1_000);
  bench.say(`${nodes} containers are one cluster after ${upS} s`);
  await keepCoresBusy(bench);
  const client = new Client(bench.signal, { authorization: `Bearer ${await signToken(home)}` });
  const url = `${status.leader?.admin}/api/v1/cluster/events?follow=false`;
  const events = await client.ask<{ kind: string }[]>('GET', url);
  client.close();
  await close();
  const count = (kind: string): number => events.filter((event) => event.kind === kind).length;
  return { values: [count('memberDead')], extra: { leader_changes: count('leaderElected') - 1, up_s: upS } };
}

/** Members that are declared dead in a cluster of 40 containers while other processes keep all cores busy. */
export const falseDeaths: Figure = {
  name: 'false_deaths',
  unit: 'nodes',
  measure: (bench) =>
    countDeaths(bench).catch((error: unknown) => {
      if (!(error instanceof EngineUnreachable)) throw error;
      bench.say(error.message);
      return { values: [] };
    }),
};
