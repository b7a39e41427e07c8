import { setTimeout as delay } from 'node:timers/promises';
import type { StatusJson } from '../../../node/cli/commands/status.ts';
import type { RemovalAnswer } from '../../../node/features/access/http.ts';
import { Impostor, keysOf } from '../../../test/cluster/harness/impostor.ts';
import { Cluster } from '../../cluster.ts';
import type { Bench, Figure } from '../../figure.ts';
import { roundTripMs, syncMs } from '../../floor.ts';
import { sized } from '../../size.ts';

const nodes = sized(5, 3);
const repetitions = sized(7, 1);
const pollMs = 20;
const withinMs = 30_000;

/**
 * Time from a removal until the last connection of the removed node is closed. A stand-in with the node's keys keeps its
 * connections open, as a thief would. The time begins when the leader proposes the removal, so it includes the commit.
 */
export const revoked: Figure = {
  name: 'revoked_ms',
  unit: 'ms',
  async measure(bench) {
    const floor = 2 * (await roundTripMs()) + syncMs(bench);
    const values: number[] = [];
    for (let i = 1; i <= repetitions; i++) {
      const ms = await removeOne(bench);
      bench.say(`${i} of ${repetitions}: ${ms} ms`);
      values.push(ms);
    }
    return { values, floor };
  },
};

async function removeOne(bench: Bench): Promise<number> {
  const cluster = await Cluster.open(bench, nodes);
  const { leader, nodes: all } = await cluster.settled();
  const name = all.find((node) => node !== leader)?.name ?? '';
  const members = async () => (JSON.parse((await cluster.send(leader, 'GET', '/status')).text) as StatusJson).nodes;
  await cluster.fleet.kill(name);
  // Members close their connections to a node once, when it is declared dead.
  await until(bench, 'the node is dead', async () => (await members()).some(({ membership }) => membership === 'dead'));
  const others = (await members()).filter((node) => node.name !== name);
  const thief = await Impostor.start(await keysOf(cluster.homeDirectory, name));
  const stop = bench.scratch.defer(() => thief.transport.stop());
  await until(bench, 'the stand-in is connected', async () => {
    thief.dial(others);
    return thief.connected.size === others.length;
  });
  const { status, text } = await cluster.send(leader, 'DELETE', `/nodes/${name}`);
  if (status !== 200) throw new Error(`the removal was answered with ${status}: ${text}`);
  await until(bench, 'all connections are closed', async () => thief.connected.size === 0);
  await stop();
  await cluster.close();
  return thief.closedMs - (JSON.parse(text) as RemovalAnswer).removed_ms;
}

async function until({ signal }: Bench, what: string, holds: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + withinMs;
  while (!(await holds())) {
    if (performance.now() > deadlineMs) throw new Error(`after ${withinMs} ms still not: ${what}`);
    await delay(pollMs, undefined, { signal });
  }
}
