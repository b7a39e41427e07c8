import type { ChildProcess } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { freePortsFrom } from './cluster.ts';
import type { Bench } from './figure.ts';
import { cpuPerMinute } from './load/cpu-time.ts';
import { isOnPath, PeerProcesses } from './peer.ts';
import { median } from './sample.ts';
import { sized } from './size.ts';

const settleMs = sized(5_000, 1000);

/** Processor time per minute of an idle serf agent in a cluster of so many, in s; undefined if serf is not installed. */
export async function idleSerf(bench: Bench, agents: number, idleMs: number): Promise<number | undefined> {
  if (!isOnPath('serf')) {
    bench.say('serf is not on the PATH: no peer');
    return undefined;
  }
  const running: ChildProcess[] = [];
  const end = bench.scratch.defer(() => {
    for (const agent of running) agent.kill('SIGKILL');
  });
  const peers = new PeerProcesses();
  const port = (await freePortsFrom(2 * agents)) - 1;
  let first: string | undefined;
  for (let number = 1; number <= agents; number++) {
    const address = `127.0.0.1:${port + number}`;
    const options = [`-node=agent-${number}`, `-bind=${address}`, `-rpc-addr=127.0.0.1:${port + agents + number}`];
    const join = first === undefined ? [] : [`-retry-join=${first}`];
    running.push(peers.start('serf', ['agent', '-profile=local', ...options, ...join]));
    first ??= address;
  }
  await delay(settleMs, undefined, { signal: bench.signal });
  const pids = running.flatMap(({ pid }) => pid ?? []);
  const perMinute = await cpuPerMinute(pids, idleMs, bench.signal);
  peers.throwIfFailed();
  await end();
  return median(perMinute);
}
