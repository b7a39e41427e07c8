import { setTimeout as delay } from 'node:timers/promises';
import { killNow } from '../../cluster.ts';
import type { Bench, Figure } from '../../figure.ts';
import { median, rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { FlowCluster, type RunJson } from './flow-cluster.ts';
import { Restate } from './restate.ts';

const repetitions = sized(10, 1);
/** Longer than an executor stays without work, so the next host has none with the code. */
const calmMs = sized(7_000, 0);
const pollMs = 50;
const peerRuns = 24;

/** Time from SIGKILL of a run's host, which may be the leader, until its open step begins on another node. */
export const flowResume: Figure = {
  name: 'flow_resume_ms',
  unit: 'ms',
  async measure(bench) {
    const values = await FlowCluster.with(bench, 3, async (flows) => {
      const times: number[] = [];
      for (let i = 0; i < repetitions; i++) {
        times.push(await resumeOnce(bench, flows, `resume-${i}`));
        bench.say(`${i + 1} of ${repetitions}: ${times.at(-1)} ms`);
      }
      return times;
    });
    const peer = await Restate.with(bench, 3, (restate) => resumeOfRestate(bench, restate));
    return { values, ...(peer !== undefined && { peer, extra: { peer_name: 'Restate' } }) };
  },
};

async function resumeOnce(bench: Bench, flows: FlowCluster, id: string): Promise<number> {
  const { agent } = await flows.start(0, 'resume', id, null);
  while ((await flows.ask<RunJson>(0, 'GET', `/flows/resume/runs/${id}`)).steps.length === 0) await delay(pollMs);
  await delay(calmMs, undefined, { signal: bench.signal });
  const { agents, nodes } = await flows.cluster.settled();
  const at = nodes.findIndex(({ name }) => name === agents.find((each) => each.id === agent)?.host_name);
  const host = nodes[at];
  if (host === undefined) throw new Error(`${agent} has no host`);
  const { wallMs } = killNow(host);
  const begunMs = await flows.result(at + 1, 'resume', id);
  await flows.cluster.restart(host);
  await flows.cluster.settled();
  return begunMs - wallMs;
}

/** Only the workflows whose partition the killed server led begin again; the others never answer. */
async function resumeOfRestate(bench: Bench, restate: Restate): Promise<number | undefined> {
  const runs = Array.from({ length: peerRuns }, (_, at) => restate.run(at % 2, 'resume', `resume-${at}`, null, 45_000));
  const answers = Promise.allSettled(runs);
  await delay(calmMs, undefined, { signal: bench.signal });
  const wallMs = Date.now();
  restate.servers.at(-1)?.kill('SIGKILL');
  const times = (await answers).flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value - wallMs] : []));
  bench.say(`Restate: ${times.map(rounded).join(', ')} ms`);
  return median(times);
}
