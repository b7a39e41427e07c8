import { greet } from '../client/greeting.ts';
import type { Fleet } from '../local-cluster/fleet.ts';
import { CommandRefused } from '../output/command-error.ts';
import type { PlanJson } from '../output/plan-text.ts';
import { withoutProbe } from './agent-phases.ts';
import { readNodes } from './cluster-phases.ts';
import { clientOf, commandOf, ok, type Phase, settled, skipped, type Trial } from './phase.ts';

/** Least time that a killed node gets to come back; `up` allows as much. */
const returnWithinMs = 60_000;

/** Starts the killed node, and waits until the cluster has it again. An interruption does not end this wait. */
async function bringBack(trial: Trial, fleet: Fleet, name: string): Promise<void> {
  await fleet.start(name);
  const look = async (): Promise<'back' | 'exited' | 'starting'> => {
    const node = (await fleet.list()).find((one) => one.name === name);
    if (node === undefined || node.state === 'exited') return 'exited';
    const greeting = await greet(node.admin).catch(() => undefined);
    if (!greeting?.isReady) return 'starting';
    trial.nodes = await readNodes(trial);
    return trial.nodes.some(({ id, status }) => id === greeting.node && status !== 'inactive') ? 'back' : 'starting';
  };
  const withinMs = Math.max(trial.withinMs, returnWithinMs);
  const state = await settled(look, (seen) => seen !== 'starting', { withinMs });
  if (state === 'exited') throw new CommandRefused(`${name} was started again, and has exited`);
  if (state === 'starting') throw new CommandRefused(`${name} was started again, and has not joined in time`);
  trial.killed = undefined;
}

/** Kills the probe's host. The probe must go on counting on another node, and the host must come back. */
export const lostNode: Phase = {
  name: 'lost-node',
  advice: (trial) => `${commandOf(trial, 'events')} shows how far the recovery came.`,
  async run(trial) {
    const { fleet, probe, options, signal } = trial;
    if (!options.withFailures) return skipped('kills a node, so it needs --with-failures');
    if (fleet === undefined) return skipped('only nodes that "conclave up" made here can be killed and started again');
    if (probe === undefined) return withoutProbe(trial);
    if (trial.hasFailed) return skipped('no node is killed after a phase has failed');
    const client = clientOf(trial);
    const { host, host_name: name, holders } = await probe.read();
    const victim = (await fleet.list()).find((node) => node.name === name);
    if (victim === undefined || (await greet(victim.admin)).node !== host)
      return skipped(`the agent runs on ${name}, which "conclave up" did not make`);
    const { voters } = await client.post<PlanJson>('/plan', { kind: 'lose', nodes: [host] });
    if (voters?.majority !== true) return skipped(`without ${name} the cluster would have no majority`);
    if (holders.length < 3) return skipped(`the agent has too few replicas to do without ${name}`);
    signal.throwIfAborted();
    trial.killed = victim.name;
    const killedMs = performance.now();
    await fleet.kill(victim.name);
    await probe.count(client, trial.withinMs);
    const pauseMs = Math.round(performance.now() - killedMs);
    const { host_name: next } = await probe.read();
    await bringBack(trial, fleet, victim.name);
    return ok(`killed ${name}; ${next} answered with the state after ${pauseMs} ms; ${name} is back`);
  },
};

/** Undoes what the run has changed. Runs after failures and interruptions, too. */
export const cleanup: Phase = {
  name: 'cleanup',
  advice: leftovers,
  async run(trial) {
    const { fleet, killed, probe } = trial;
    const done: string[] = [];
    const failures: unknown[] = [];
    // The node comes first, because the deletion may need it. Neither step is left out because the other failed.
    if (fleet !== undefined && killed !== undefined) {
      await bringBack(trial, fleet, killed).then(
        () => done.push(`${killed} is back`),
        (error: unknown) => failures.push(error),
      );
    }
    if (await probe?.remove()) done.push(`${probe?.name} is deleted`);
    trial.probe = undefined;
    if (failures.length > 0) throw failures[0];
    return done.length === 0 ? skipped('nothing was changed') : ok(done.join('; '));
  },
};

/** Says how to undo by hand what the run has not undone yet; empty if there is nothing. */
export function leftovers(trial: Trial): string {
  const { killed, probe, nodes } = trial;
  const steps = [
    killed === undefined ? '' : `${commandOf(trial, `up ${nodes.length}`)} starts ${killed} again.`,
    probe === undefined ? '' : `${commandOf(trial, `delete ${probe.name}`)} removes the agent of this run.`,
  ];
  return steps.join(' ').trim();
}
