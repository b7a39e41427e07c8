import type { FullAgent } from '../../http/json/views.ts';
import { CallRefused, CommandRefused } from '../output/command-error.ts';
import { plural } from '../output/output.ts';
import type { PlanJson } from '../output/plan-text.ts';
import {
  clientOf,
  commandOf,
  failed,
  type NodeJson,
  ok,
  type Phase,
  Probe,
  settled,
  skipped,
  someOf,
  type Trial,
  warning,
} from './phase.ts';

/** Limits for the sites that are checked, and for the nodes that are offered the probe in one move. */
const sitesMax = 16;
const targetsMax = 8;

const lookAtEvents = (trial: Trial): string =>
  `${commandOf(trial, 'events --level warn')} shows what went wrong, and ${commandOf(trial, 'nodes')} which nodes are unhealthy. On a slow cluster, allow more time with --timeout.`;

export const withoutProbe = (trial: Trial) => skipped(trial.readOnly ?? 'no agent was deployed');

/** Deploys the probe, and waits until it runs. */
export const deployment: Phase = {
  name: 'deployment',
  isVital: true,
  advice: lookAtEvents,
  async run(trial) {
    if (trial.readOnly !== undefined) return withoutProbe(trial);
    const probe = new Probe(clientOf(trial));
    // Noted first: a deployment whose answer is lost may have taken effect.
    trial.probe = probe;
    try {
      await probe.deploy();
    } catch (error) {
      if (!(error instanceof CallRefused) || error.body.code !== 'clusterPaused') throw error;
      delete trial.probe;
      trial.readOnly = 'the cluster is paused after a restore';
      return warning(trial.readOnly, `Verify it again after ${commandOf(trial, 'restore --resume')}.`);
    }
    const agent = await settled(
      () => probe.read(),
      ({ status, crash_loop: loop }) => status === 'active' || loop !== null,
      trial,
    );
    const { status, host_name: host, holders, holders_wanted: wanted } = agent;
    if (status !== 'active') {
      const log = host === null ? '' : `Read the log of ${host}. `;
      const text = `${probe.name} is ${status}: ${agent.crash_loop?.reason ?? agent.reason}`;
      return { ...failed(text, log + lookAtEvents(trial)), isFatal: true };
    }
    const text = `${probe.name} runs on ${host}, with ${holders.length} of ${wanted} replicas of its state`;
    return holders.length < wanted ? warning(text, `Keep ${wanted} nodes up that are not drained.`) : ok(text);
  },
};

/** Sends a task through each node within reach, and the last one twice. */
export const task: Phase = {
  name: 'task',
  isVital: true,
  advice: lookAtEvents,
  async run(trial) {
    const { probe, entries, withinMs, signal } = trial;
    if (probe === undefined) return withoutProbe(trial);
    const client = clientOf(trial);
    const clients = entries.length === 0 ? [client] : entries.map((address) => client.at([address]));
    for (const each of clients) {
      signal.throwIfAborted();
      await probe.count(each, withinMs);
    }
    await probe.repeat(client, withinMs);
    return ok(`answered through ${plural(clients.length, 'node')}; a task that was sent twice took effect once`);
  },
};

/**
 * Moves the probe to the first of these nodes that takes it, and checks its count there. Returns that node, or why
 * none is eligible. Throws when the move fails.
 */
async function moveToAny(trial: Trial, probe: Probe, nodes: readonly NodeJson[]): Promise<NodeJson | string> {
  const isThere = (node: NodeJson, { host, status, migration }: FullAgent): boolean =>
    host === node.id && status === 'active' && migration === null;
  let refusal = 'no other node is active';
  for (const node of nodes.filter(({ status }) => status === 'active').slice(0, targetsMax)) {
    trial.signal.throwIfAborted();
    const before = await probe.read();
    try {
      if (!isThere(node, before)) await probe.move(node.id);
    } catch (error) {
      if (!(error instanceof CallRefused) || error.body.code !== 'nodeNotEligible') throw error;
      refusal = `${node.name} cannot take it: ${String(error.body.details['reason'])}`;
      continue;
    }
    const endOf = ({ migration_end: end }: FullAgent) => (end?.since === before.migration_end?.since ? null : end);
    const agent = await settled(
      () => probe.read(),
      (now) => isThere(node, now) || endOf(now) !== null,
      trial,
    );
    if (!isThere(node, agent)) {
      const why = endOf(agent)?.reason ?? `it is ${agent.migration?.phase ?? agent.status} when the time is over`;
      throw new CommandRefused(`${probe.name} did not arrive on ${node.name}: ${why}`);
    }
    await probe.count(clientOf(trial), trial.withinMs);
    return node;
  }
  return refusal;
}

/** Moves the probe to another node, where it must go on counting. */
export const move: Phase = {
  name: 'move',
  advice: lookAtEvents,
  async run(trial) {
    const { probe, nodes } = trial;
    if (probe === undefined) return withoutProbe(trial);
    const { host, host_name: from } = await probe.read();
    const others = nodes.filter(({ id }) => id !== host);
    const target = await moveToAny(trial, probe, others);
    if (typeof target === 'string') return skipped(`the agent has nowhere to go: ${target}`);
    return ok(`moved from ${from} to ${target.name} with its state`);
  },
};

/** Runs the probe at every site, and asks what the loss of each site would do. */
export const sites: Phase = {
  name: 'sites',
  advice: lookAtEvents,
  async run(trial) {
    const { probe, signal } = trial;
    const all = [...Map.groupBy(trial.nodes, ({ site }) => site)];
    if (all.length < 2) return skipped(`all nodes are at the site "${all[0]?.[0]}"; CONCLAVE_SITE sets another`);
    const checked = all.slice(0, sitesMax);
    const dark = all.flatMap(([site, nodes]) => (nodes.every(({ status }) => status === 'inactive') ? site : []));
    if (dark.length > 0)
      return failed(`no node is up at ${someOf(dark)}`, 'Check the nodes there, and the network between the sites.');
    const risks: string[] = [];
    const advice = new Set<string>();
    let ran = 0;
    for (const [site, nodes] of checked) {
      signal.throwIfAborted();
      const target = probe && (await moveToAny(trial, probe, nodes));
      if (typeof target === 'object') ran += 1;
      const { voters, unplaced } = await clientOf(trial).post<PlanJson>('/plan', { kind: 'lose', sites: [site] });
      if (voters?.majority === false) {
        risks.push(`without ${site} there is no majority`);
        advice.add('A cluster survives the loss of any site only with nodes at 3 sites or more.');
      } else if (unplaced.length > 0) {
        risks.push(`without ${site}, ${plural(unplaced.length, 'agent')} would have no place`);
        advice.add(`${commandOf(trial, 'plan lose --site <site>')} shows the agents and the reasons.`);
      }
      if (typeof target === 'string') {
        risks.push(`no node at ${site} takes the agent`);
        advice.add(
          `${commandOf(trial, 'plan deploy trading')} and ${commandOf(trial, 'nodes')} show what the nodes take.`,
        );
      }
    }
    const part = checked.length < all.length ? `, of which ${checked.length} were checked` : '';
    const text = `${all.length} sites${part}${probe === undefined ? '' : `; the agent ran at ${ran}`}`;
    if (risks.length > 0) return warning(`${text}; ${someOf(risks, '; ')}`, [...advice].join(' '));
    return ok(`${text}; any one of them may be lost`);
  },
};
