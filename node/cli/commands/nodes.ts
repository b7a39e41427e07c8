import { access, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Argument, type Command } from 'commander';
import { exitCodeUnusableDisk, type Fleet, FleetError, type FleetNode, isRemoved } from '../../../docker/fleet.ts';
import type { TimeoutsJson } from '../../http/json/answers.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import { partOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import { checkProtocolOf, protocolVersion } from '../client/greeting.ts';
import type { Session } from '../client/session.ts';
import { askAny, waitForMembers } from '../local-cluster/bring-up.ts';
import { openFleet } from '../local-cluster/fleet.ts';
import { type Home, othersText } from '../local-cluster/home.ts';
import { signToken } from '../local-cluster/token.ts';
import { whole } from '../options/values.ts';
import { CommandRefused, UsageError } from '../output/command-error.ts';
import { guarded, print, standardConsole } from '../output/output.ts';
import type { StatusJson } from './status.ts';
import { type ClusterOptions, fleetOptions } from './up.ts';

type DrainJson = AnswerOf<'DELETE /api/v1/cluster/nodes/:node/drain'>;

interface DrainOptions {
  deadline?: number;
  wait?: boolean;
  undo?: boolean;
}

const drainPollMs = 300;
const deadlineMaxS = 7 * 24 * 3_600;

/** Registers `conclave drain`, which moves everything away from a node, or undoes that. */
export function registerDrain(program: Command, session: Session): void {
  program
    .command('drain')
    .argument('<node>', 'name, id or end of an id')
    .description('move everything away from a node, so that it can be switched off')
    .option('--deadline <seconds>', 'report an event if the drain takes longer', whole(1, deadlineMaxS))
    .option('--wait', 'wait until the node is drained; exit code 1 if that takes longer than the deadline')
    .option('--undo', 'cancel the drain; possible at any time')
    .addHelpText('after', '\nExamples:\n  conclave drain node-3 --deadline 60 --wait\n  conclave drain node-3 --undo')
    .action((node: string, { deadline, wait, undo }: DrainOptions) =>
      session.withClient(async (client, { json }) => {
        const path = `/nodes/${partOf(node)}/drain`;
        const body = deadline === undefined ? {} : { deadline_ms: deadline * 1_000 };
        let answer = undo ? await client.delete<DrainJson>(path) : await client.post<DrainJson>(path, body);
        if (wait && !undo) answer = await untilOver(client, answer, (text) => session.console.err.write(`${text}\n`));
        print(session.console, json, answer, () => drainText(answer));
      }),
    );
}

/**
 * Waits for the drain and prints what it waits for whenever that changes. Throws `CommandRefused` when the drain is
 * overdue or was undone.
 */
async function untilOver(client: Client, first: DrainJson, tell: (text: string) => void): Promise<DrainJson> {
  let answer = first;
  let lastText = '';
  for (;;) {
    const { drain, name, status } = answer;
    if (status === 'left' || drain?.done) return answer;
    if (drain === null)
      throw new CommandRefused(
        `The drain of ${name} was cancelled in the meantime. Agents that moved stay where they are now.`,
      );
    if (drain.overdue) {
      throw new CommandRefused(
        `${name} was not drained in time; it waits for ${drain.waits_for.join('; ')}. The drain continues, and the remaining ` +
          `agents keep running there. Make room for them, or run "conclave drain ${name} --undo".`,
      );
    }
    // The final answer lists what the node keeps, so the progress leaves that out.
    const text = drainText({ ...answer, drain: { ...drain, kept: [] } });
    if (text !== lastText) tell(text);
    lastText = text;
    await delay(drainPollMs);
    answer = await client.get<DrainJson>(`/nodes/${answer.id}/drain?consistency=leader`);
  }
}

function drainText({ name, status, drain }: DrainJson): string {
  if (status === 'left') return `${name} left.`;
  if (drain === null) return `${name} is not draining: it takes agents again.`;
  const kept = drain.kept.map((what) => `\n  keeps ${what}`).join('');
  if (drain.done) return `${name} is drained: it may be switched off.${kept}`;
  const late = drain.overdue ? ', longer than it should take' : '';
  const waits = drain.waits_for.map((what) => `\n  waits for ${what}`).join('');
  const left = `remaining agents: ${drain.agents}, states of other agents: ${drain.states}`;
  return `${name} is draining${late}; ${left}${waits}${kept}`;
}

interface Begun {
  node: string;
  from: string;
}

const leadPollMs = 50;
/** Time limit for the new leader. An election that another node won instead is over by then. */
const withinMs = 3_000;

/** Registers `conclave lead`, which transfers the leadership to a given voter. */
export function registerLead(program: Command, session: Session): void {
  program
    .command('lead')
    .argument('<node>', 'name, id or end of an id')
    .description('transfer the leadership to another node')
    .addHelpText('after', '\nExample:\n  conclave lead node-2')
    .action((wanted: string) =>
      session.withClient(async (client, { json }) => {
        const { node, from } = await client.post<Begun>(`/nodes/${partOf(wanted)}/lead`, {});
        const untilMs = performance.now() + withinMs;
        let status = await client.get<StatusJson>('/status');
        while (status.leader?.id !== node && performance.now() < untilMs) {
          await delay(leadPollMs);
          status = await client.get<StatusJson>('/status');
        }
        const { leader } = status;
        const nameOf = (id: string): string => status.nodes.find((one) => one.id === id)?.name ?? id;
        if (leader?.id !== node) {
          throw new CommandRefused(
            `${nameOf(node)} did not become the leader; ${leader?.name ?? 'no node'} leads. Nothing else was changed. Try again.`,
          );
        }
        const text =
          node === from
            ? `${leader.name} is the leader already.`
            : `${leader.name} leads in place of ${nameOf(from)}, in term ${leader.term}.`;
        print(session.console, json, { leader, from }, () => text);
      }),
    );
}

/** Smallest part of an id that identifies a node, characters. */
const idPartMin = 4;

/**
 * `conclave kill <node>`: sends SIGKILL to the node with that name, or with an id that begins or ends with the text.
 * Returns the exit code.
 */
export async function kill(node: string, options: ClusterOptions = {}, console = standardConsole): Promise<number> {
  return guarded(console, options.json, async () => {
    const { fleet, home } = await openFleet(fleetOptions(options));
    const target = await resolveNode(fleet, home, node);
    if (target.state === 'exited') {
      const next = isRemoved(target) ? 'It was removed from the cluster' : '"conclave up" starts it again';
      throw new FleetError(`${target.name} is down already. Nothing was changed. ${next}.`);
    }
    await fleet.kill(target.name);
    if (options.json) console.out.write(`${JSON.stringify({ ok: true, name: fleet.name, killed: target.name })}\n`);
    else console.out.write(`${target.name} was killed. "conclave status" shows who took over.\n`);
  });
}

/** Finds a node of the fleet by its name, or by the beginning or the end of its id. Throws `FleetError`. */
export async function resolveNode(fleet: Fleet, home: Home, wanted: string): Promise<FleetNode> {
  const nodes = await fleet.list();
  const byName = nodes.find((node) => node.name === wanted);
  if (byName !== undefined) return byName;
  const byHandle = fleet.kind === 'docker' ? nodes.filter((node) => meant(node.handle, wanted)) : [];
  const status = nodes.length > 0 && byHandle.length === 0 ? await askAny(nodes, await signToken(home)) : undefined;
  const names = (status?.nodes ?? []).filter((node) => meant(node.id, wanted)).map((node) => node.name);
  const found = [...byHandle, ...nodes.filter((node) => names.includes(node.name))];
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  const known = nodes.map((node) => node.name).join(', ') || 'none; "conclave up 5" makes some';
  const others = nodes.length === 0 ? await othersText(home) : '';
  throw new FleetError(
    found.length > 1
      ? `"${wanted}" means ${found.map((node) => node.name).join(' or ')}. Nothing was changed. Give the name.`
      : `There is no node "${wanted}" in cluster "${fleet.name}". Nothing was changed. Its nodes: ${known}.${others}`,
  );
}

function meant(id: string, wanted: string): boolean {
  return wanted.length >= idPartMin && (id.startsWith(wanted) || id.endsWith(wanted));
}

const uses: Record<TimeoutsJson['profile'], string> = {
  lan: 'nodes in one data centre (the default)',
  wan: 'nodes in several regions, with round trips of up to 300 ms',
  busy: 'machines whose processors or disks are overloaded',
};

const timeoutsHelp = `
Profiles:
${Object.entries(uses)
  .map(([name, use]) => `  ${name.padEnd(6)}${use}`)
  .join('\n')}

Examples:
  conclave timeouts
  conclave timeouts wan`;

const seconds = (ms: number): string => `${ms / 1_000} s`;

function textOf(timeouts: TimeoutsJson): string {
  const { profile, patience } = timeouts;
  return [
    `The timeout profile is "${profile}".`,
    `A silent leader is replaced after ${timeouts.election_min_ms / 1_000} to ${seconds(timeouts.election_max_ms)}, ` +
      `and a silent host loses its agents after ${seconds(timeouts.host_silent_ms)} at the latest.`,
    ...(patience > 1
      ? [
          `The leader runs late or shares its machine with many nodes, so replacing it takes ${patience} times as long at present.`,
        ]
      : []),
  ].join('\n');
}

/** Registers `conclave timeouts`, which shows and changes the timeout profile. */
export function registerTimeouts(program: Command, session: Session): void {
  program
    .command('timeouts')
    .addArgument(new Argument('[profile]', 'the new profile').choices(Object.keys(uses)))
    .description('show or change the timeouts of elections and failure detection')
    .addHelpText('after', timeoutsHelp)
    .action((profile: string | undefined) =>
      session.withClient(async (client, { json }) => {
        const timeouts = await (profile === undefined
          ? client.get<TimeoutsJson>('/timeouts')
          : client.put<TimeoutsJson>('/timeouts', { profile }));
        print(session.console, json, timeouts, () => textOf(timeouts));
      }),
    );
}

/** Files in a data directory; see node/store/quarantine.ts. */
const files = { refused: 'refused', rejoinRequest: 'rejoin' };

const rejoinHelp = `
For a node that exited with code 65 because its disk is an older copy, as after
its machine was restored from a snapshot. The node sets that copy aside, joins
as a new member and gets its state from the others. If most machines were
restored, use "conclave recover --snapshots" instead.

Examples:
  conclave rejoin node-2
  conclave rejoin --data /var/lib/conclave`;

/** Registers `conclave rejoin`, which makes a node whose disk was refused a member again. */
export function registerRejoin(program: Command, session: Session): void {
  program
    .command('rejoin')
    .argument('[node]', 'a node that "up" or "join" started')
    .description('make a node with an outdated disk a member again')
    .option('--data <directory>', 'data directory of a node that you start yourself')
    .addHelpText('after', rejoinHelp)
    .action((node: string | undefined, { data }: { data?: string }) =>
      session.run(async ({ name, json }) => {
        if (node !== undefined && data === undefined) {
          const member = await rejoinFleetNode(node, { name });
          const text = `${member} is a member again, under a new id, and gets its state from the others.`;
          print(session.console, json, { ok: true, node: member }, () => text);
        } else if (data !== undefined && node === undefined) {
          await requestRejoin(resolve(data));
          const text = 'Start the node now: it sets its store aside and joins as a new member.';
          print(session.console, json, { ok: true, directory: resolve(data) }, () => text);
        } else throw new UsageError('Give either a node or "--data". Nothing was changed. See "conclave help rejoin".');
      }),
    );
}

async function rejoinFleetNode(wanted: string, options: ClusterOptions): Promise<string> {
  const { fleet, home } = await openFleet(fleetOptions(options));
  const { name, state, exitCode } = await resolveNode(fleet, home, wanted);
  if (state !== 'exited' || exitCode !== exitCodeUnusableDisk) {
    const next = state === 'exited' ? ' "conclave up" starts it with its data.' : '';
    throw new FleetError(`The cluster has not refused the disk of ${name}. Nothing was changed.${next}`);
  }
  await checkProtocolOf(fleet, protocolVersion);
  const others = (await fleet.list()).filter((node) => node.name !== name);
  // The other members of a host that joined by invitation are out of this fleet's sight.
  const isWholeCluster = others.length > 0 && others.every(({ joinAddress }) => joinAddress === undefined);
  if (isWholeCluster && !(await askAny(others, await signToken(home)))?.leader) {
    throw new FleetError(
      `The other nodes have no leader, so none could admit ${name}. Nothing was changed. Start those that are down ` +
        'first. If they were restored from snapshots too, see "conclave help recover".',
    );
  }
  await fleet.putDataFile(name, files.rejoinRequest, '');
  await fleet.start(name);
  await waitForMembers({ fleet, home, only: name });
  return name;
}

async function requestRejoin(directory: string): Promise<void> {
  const has = (name: string): Promise<boolean> =>
    access(join(directory, name)).then(
      () => true,
      (error: NodeJS.ErrnoException) => (error.code === 'EACCES' ? Promise.reject(error) : false),
    );
  try {
    if (await has(files.refused)) return await writeFile(join(directory, files.rejoinRequest), '', { flush: true });
  } catch (error) {
    throw new CommandRefused(`${(error as Error).message}. Nothing was changed. Run this as the user of the node.`);
  }
  throw new CommandRefused(
    (await has('identity.key'))
      ? `The cluster has not refused the disk in ${directory}. Nothing was changed. Start the node as it is.`
      : `${directory} is no data directory of a node. Nothing was changed. Give the directory that CONCLAVE_DATA names.`,
  );
}
