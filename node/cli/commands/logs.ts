import { stripVTControlCharacters } from 'node:util';
import { type Fleet, FleetError, type FleetNode } from '../../../docker/fleet.ts';
import type { OutputJson } from '../../http/json/answers.ts';
import { readAddresses } from '../client/access.ts';
import { pathOf } from '../client/agent-path.ts';
import type { Globals, Session } from '../client/session.ts';
import { openFleet } from '../local-cluster/fleet.ts';
import { homeDirectory, openHome, othersText } from '../local-cluster/home.ts';
import { CallRefused, CommandRefused } from '../output/command-error.ts';
import { type Console, guarded, standardConsole } from '../output/output.ts';
import { printable } from '../output/terminal-text.ts';
import { type ClusterOptions, fleetOptions } from './up.ts';

export interface LogsOptions extends ClusterOptions {
  /** Number of lines, from the end of the log. */
  lines: number;
}

interface Line {
  node: string;
  /** Time of the line, ms since 1970. A line without a time gets that of the line before, if there is one. */
  atMs: number | undefined;
  /** Agent that printed the line; undefined for the node itself. */
  agent: string | undefined;
  text: string;
  /** Identifies an event about the agent that needs attention, because every node may have logged it. */
  trouble?: string | undefined;
  /** The agent whose placement or move the line tells. */
  about?: string | undefined;
}

/** Number of the log level `warn`, from which on a line needs attention. */
const warnLevel = 40;
/** Number of lines of a node's log that are searched for those of an agent. */
const searchedMax = 20_000;

/**
 * `conclave logs <agent-or-node>`: prints the output of an agent from all nodes, with the reasons for its failures, or
 * the log of a node. Returns the exit code.
 */
export async function logs(wanted: string, options: LogsOptions, console = standardConsole): Promise<number> {
  return guarded(console, options.json, async () => {
    const { fleet, home } = await openFleet(fleetOptions(options));
    const nodes = await fleet.list();
    if (nodes.length === 0) {
      throw new FleetError(
        `Cluster "${fleet.name}" has no nodes here, so there are no logs. "conclave up 5" starts some.${await othersText(home)}`,
      );
    }
    const node = nodes.find(({ name }) => name === wanted);
    const found =
      node === undefined
        ? await ofAgent(fleet, nodes, wanted, console)
        : read(node.name, await fleet.logs(wanted, options.lines));
    const lines = found.slice(-options.lines);
    if (options.json) console.out.write(`${JSON.stringify({ ok: true, lines: lines.map(asJson) })}\n`);
    else for (const line of lines) console.out.write(`${textOf(line, node === undefined)}\n`);
  });
}

/**
 * Whether the user names a cluster by addresses, and its logs are not on this machine. The logs are preferred, since
 * they also have the lines from before a move.
 */
export async function isRemote(wanted: string, { name, admin }: Globals): Promise<boolean> {
  const given = admin ?? (process.env['CONCLAVE_ADMIN'] || undefined);
  if (given === undefined) return false;
  try {
    if ((await openHome(homeDirectory(name)).note()) === undefined) return true;
    const addresses = readAddresses(given);
    const nodes = await (await openFleet({ name })).fleet.list();
    return !nodes.some((node) => node.name === wanted || addresses.includes(node.admin));
  } catch {
    // The request to the addresses needs no local cluster, and reports an invalid address itself.
    return true;
  }
}

/** `conclave logs <agent> --admin …`: prints the lines that the agent's host keeps in memory. */
export function remoteLogs(session: Session, agent: string, count: number): Promise<void> {
  return session.withClient(async (client, { json }) => {
    const answer = await client.get<OutputJson>(pathOf(agent, '/output')).catch(async (error: unknown) => {
      if (!(error instanceof CallRefused) || error.body.code !== 'agentUnknown') throw error;
      const { nodes } = await client.get<{ nodes: { name: string }[] }>('/nodes');
      if (!nodes.some(({ name }) => name === agent)) throw error;
      throw new CommandRefused(
        `"${agent}" is a node, and its log cannot be read through --admin. Read it on the machine of that node.`,
      );
    });
    const { out, err } = session.console;
    const lines = answer.lines.slice(-count).map(({ at_ms: atMs, node, text }) => ({ node, atMs, agent, text }));
    if (json)
      return void out.write(`${JSON.stringify({ ok: true, begins: answer.begins, lines: lines.map(asJson) })}\n`);
    if (answer.begins !== 'creation' && lines.length < count) err.write(`${printable(answer.note)}\n`);
    else if (lines.length === 0) err.write(`${agent} has printed nothing.\n`);
    for (const line of lines) out.write(`${textOf(line, true)}\n`);
  });
}

async function ofAgent(fleet: Fleet, nodes: readonly FleetNode[], agent: string, console: Console): Promise<Line[]> {
  const readLog = async ({ name }: FleetNode): Promise<Line[]> => {
    try {
      return read(name, await fleet.logs(name, searchedMax));
    } catch (error) {
      console.err.write(`The log of ${name} is missing here, as it cannot be read: ${(error as Error).message}\n`);
      return [];
    }
  };
  const all = await Promise.all(nodes.map(readLog));
  const lines = once(all.flat().filter((line) => line.agent === agent));
  if (lines.length > 0) return lines.sort((one, other) => (one.atMs ?? 0) - (other.atMs ?? 0));
  if (all.flat().some(({ about }) => about === agent)) {
    console.err.write(`${printable(agent)} has printed nothing in the last ${searchedMax} lines of the nodes' logs.\n`);
    return [];
  }
  const names = nodes.map(({ name }) => name).join(', ');
  throw new FleetError(
    `The last ${searchedMax} lines of the logs of ${names} have no output of an agent "${agent}". It may have printed ` +
      'nothing; "conclave agents" lists the names of agents.',
  );
}

/** Removes duplicates: each node that was up has logged the event, with the same time. */
function once(lines: readonly Line[]): Line[] {
  const seen = new Set<string>();
  return lines.filter(({ trouble }) => {
    if (trouble === undefined) return true;
    const isNew = !seen.has(trouble);
    seen.add(trouble);
    return isNew;
  });
}

/** Parses the log of a node. Nodes write one JSON object per line, but a crash may write any text. */
function read(node: string, text: string): Line[] {
  let atMs: number | undefined;
  return text.split('\n').flatMap((line): Line[] => {
    if (line === '') return [];
    try {
      const entry = JSON.parse(line) as {
        time: number;
        level?: number;
        at_ms?: number | null;
        agent?: string;
        kind?: string;
        reason?: string;
        msg: string;
      };
      const { time, level = 0, at_ms: happenedMs, agent, kind, msg } = entry;
      if (typeof time !== 'number') throw new TypeError('no line of a node');
      atMs = time;
      if (msg === 'ending' && entry.reason) return [{ node, atMs, agent, text: `${msg}: ${entry.reason}` }];
      if (kind === undefined) return [{ node, atMs, agent, text: msg }];
      // The placement and the moves of an agent are left to "conclave events".
      if (agent === undefined || level < warnLevel) return [{ node, atMs, agent: undefined, text: msg, about: agent }];
      return [{ node, atMs: happenedMs ?? time, agent, text: msg, trouble: `${kind} ${happenedMs ?? time}` }];
    } catch {
      return [{ node, atMs, agent: undefined, text: line }];
    }
  });
}

const timeOf = (atMs: number | undefined): string | undefined =>
  atMs === undefined ? undefined : new Date(atMs).toISOString();

const asJson = ({ node, atMs, agent, text }: Line): object => ({
  at: timeOf(atMs) ?? null,
  node,
  agent: agent ?? null,
  text,
});

function textOf({ node, atMs, agent, text }: Line, isOfAgent: boolean): string {
  const who = isOfAgent ? `${node}  ` : agent === undefined ? '' : `${agent}: `;
  const lines = stripVTControlCharacters(who + text).split('\n');
  return [timeOf(atMs), lines.map(printable).join('\n')].filter((part) => part !== undefined).join('  ');
}
