import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import {
  type FindLeader,
  type Fleet,
  FleetError,
  type FleetNode,
  type HealthCheck,
  isRemoved,
  type JoinAddress,
  type OnProgress,
} from '../../../docker/fleet.ts';
import { agentVariablesName } from '../../../docker/node-settings.ts';
import { gatewayBypassIn } from '../../features/gateway/settings.ts';
import type { StatusView } from '../../kernel/interface/views.ts';
import { fileText, withLineFeeds } from '../../lib/file-text.ts';
import type { Home, HomeNote } from './home.ts';
import { claimHome } from './home-claim.ts';
import { checkJoinKey, refreshNetworkKey } from './home-keys.ts';
import { openRequest, probe, readText } from './http-request.ts';
import { describeUnmoved, takeJoinAddress } from './join-settings.ts';
import { signToken } from './token.ts';
import { restoreInterrupted } from './upgrade-journal.ts';

/** Polling interval per node: it grows with the cluster, because each answer describes all nodes. */
const pollMsPerNode = 10;
const pollMsMin = 50;
/** Number of nodes that are asked for the status at the same time. */
const askedTogether = 3;
/** Number of nodes that are asked for the status. Further ones would load their routes, on a machine that is already busy. */
const askedMax = 9;
const fleetPollMs = 400;
/** A list of the fleet costs a container engine a request for each node. */
const fleetPollMsPerNode = 80;
const requestTimeoutMs = 1_000;
/** After this time without all nodes being ready, the status is read again, ms per node. */
const readyWithinMsPerNode = 75;
const dismissedWithinMs = 10_000;
export const timeoutMsDefault = 60_000;
const logLinesShown = 15;

/** The fields of `GET /api/v1/cluster/status` that are needed here. */
export type StatusNode = Pick<StatusView['nodes'][number], 'id' | 'name' | 'admin' | 'status' | 'membership'> &
  Pick<StatusView['nodes'][number], 'reachable' | 'voter' | 'leader' | 'agents' | 'removed'> & {
    plain_api?: boolean;
    drain?: { stopping: boolean } | null;
  };
export interface Status {
  cluster: string;
  mode: StatusView['mode'];
  leader: StatusView['leader'] | null;
  nodes: StatusNode[];
}

export interface BringUpOptions {
  fleet: Fleet;
  home: Home;
  count: number;
  /** Makes the nodes reachable from other hosts. Default: the one that the fleet has, if any. */
  joinAddress?: JoinAddress | undefined;
  /** Time limit for the cluster to form after the nodes were started; default 60 s. */
  timeoutMs?: number;
  onProgress?: OnProgress;
  signal?: AbortSignal;
}

export interface BroughtUp {
  nodes: FleetNode[];
  created: string[];
  revived: string[];
  notices: string[];
  status: Status;
}

/** Throws `FleetError` for a file of variables that each node would refuse too, but only after it has been created. */
export function checkAgentVariables(bytes: Uint8Array | undefined): void {
  const bypass = bytes && gatewayBypassIn(parseEnv(withLineFeeds(fileText(bytes))));
  if (bypass) throw new FleetError(`${agentVariablesName} ${bypass.problem}. Nothing was changed. ${bypass.advice}`);
}

/** Starts the fleet and waits until all its nodes are members and one leads. Throws `FleetError`. */
export async function bringUp(options: BringUpOptions): Promise<BroughtUp> {
  const { fleet, home, count, signal } = options;
  const variables = process.env[agentVariablesName];
  // Fleets report a file that is missing.
  if (variables) checkAgentVariables(await readFile(variables).catch(() => undefined));
  await using _claim = await claimHome(home);
  let founded = false;
  let nodes: FleetNode[] | undefined;
  try {
    founded = (await readNote(fleet, home))?.founded === true;
    await restoreInterrupted(fleet, home);
    // A lost signing key does not keep existing nodes from starting, but a new cluster could not be used without the
    // key.
    if ((await fleet.list()).length === 0) {
      await home.checkKeys();
      await home.checkKeysAreOwn();
    }
    await home.addJoinKey();
    const woken = founded ? await fetchNetworkKey(options) : [];
    const findLeader: FindLeader = async (asked) => {
      const token = await signToken(home).catch(() => undefined);
      return token === undefined ? undefined : (await askAny(asked, token))?.leader?.name;
    };
    const up = () => fleet.up(count, options.onProgress, signal, isHealthy, findLeader);
    const { created, revived, notices } = await takeJoinAddress(options, up);
    notices.push(...(await describeUnmoved(options)));
    const status = await waitForMembers(options);
    founded = true;
    nodes = await fleet.list();
    checkAllKnown(fleet, nodes);
    for (const { name } of nodes.filter(isRemoved)) notices.push(removedText(fleet, name, nodes.length));
    return {
      nodes: nodes.filter((node) => !isRemoved(node)),
      created,
      revived: [...woken, ...revived],
      notices,
      status,
    };
  } finally {
    const left = nodes ?? (await fleet.list().catch(() => []));
    if (left.length > 0) {
      const engine = await fleet.place().catch(() => undefined);
      await home.writeNote({ kind: fleet.kind, name: fleet.name, founded, engine });
    }
  }
}

/** Throws `FleetError` when an engine of the cluster is away: `up` has done what it could, but not all that was asked. */
function checkAllKnown(fleet: Fleet, nodes: readonly FleetNode[]): void {
  const unknown = nodes.filter(({ state }) => state === 'unknown').map(({ name }) => name);
  if (unknown.length === 0) return;
  throw new FleetError(
    `The engine of ${unknown.join(', ')} cannot be reached. All other nodes run, and are members. Start that engine. If it ` +
      `is gone for good, remove its nodes with "conclave nodes remove <node> --name ${fleet.name}", and run this again with ` +
      '"--forget-host".',
    69,
  );
}

const removedText = (fleet: Fleet, name: string, count: number): string =>
  `${name} was removed from the cluster and stays out. "conclave up ${count + 1} --name ${fleet.name}" adds a new node.`;

/**
 * Gives the home the network key that the cluster has now, if a node is about to start. Where all nodes are down and more
 * are wanted, the existing ones start first, since only they know the key. Returns their names.
 */
async function fetchNetworkKey({ fleet, home, count, signal }: BringUpOptions): Promise<string[]> {
  const nodes = await fleet.list();
  const running = nodes.filter(({ state }) => state === 'running').length;
  if (running >= count) return [];
  const highest = Math.max(0, ...nodes.map(({ number }) => number));
  const mustWake = running === 0 && nodes.length > 0 && nodes.length === highest && count > highest;
  const revived = mustWake ? (await fleet.up(highest, undefined, signal, isHealthy)).revived : [];
  if (mustWake) await waitForMembers({ fleet, home, ...(signal && { signal }) });
  await dismissRemoved(fleet, home);
  const listed = await fleet.list();
  await refreshNetworkKey(home, listed);
  if (count > nodes.length) await checkJoinKey(home, listed);
  return revived;
}

/** Starts the nodes that were removed while they were down with the key that they have, so that they learn it and end. */
async function dismissRemoved(fleet: Fleet, home: Home): Promise<void> {
  const nodes = await fleet.list();
  const unaware = nodes.filter((node) => node.state === 'exited' && !isRemoved(node));
  if (unaware.length === 0 || (await home.tokenPrivateKey()) === undefined) return;
  const members = (await askAny(nodes, await signToken(home)))?.nodes ?? [];
  const isOut = (name: string): boolean => {
    const namesakes = members.filter((member) => member.name === name);
    return namesakes.some(({ removed }) => removed) && !namesakes.some(({ membership }) => membership === 'alive');
  };
  const names = unaware.map(({ name }) => name).filter(isOut);
  for (const name of names) await fleet.start(name);
  const deadline = performance.now() + dismissedWithinMs;
  const isRunning = ({ name, state }: FleetNode): boolean => names.includes(name) && state === 'running';
  while (performance.now() < deadline && (await fleet.list()).some(isRunning)) await delay(fleetPollMs);
}

/**
 * Reads the note about the cluster. Throws `FleetError` when it is about another cluster, which needs the keys there.
 */
async function readNote(fleet: Fleet, home: Home): Promise<HomeNote | undefined> {
  const note = await home.note();
  if (note === undefined || note.name === fleet.name || (await fleet.list()).length > 0) return note;
  throw new FleetError(
    `The state directory ${home.directory} has the keys of cluster "${note.name}". Nothing was changed. Name that cluster with ` +
      `"--name ${note.name}", or run this in another directory, or with CONCLAVE_HOME set to one.`,
  );
}

/**
 * Waits until every node of the fleet is an active, reachable and ready member, and one of them leads. Throws
 * `FleetError` when a node exits, with the end of its log, or when the time is over, with the missing nodes. `only`:
 * the one node to wait for.
 */
export async function waitForMembers(options: Omit<BringUpOptions, 'count'> & { only?: string }): Promise<Status> {
  const { fleet, home, timeoutMs = timeoutMsDefault, onProgress = () => {}, signal } = options;
  const token = await signToken(home);
  const deadline = performance.now() + timeoutMs;
  // A node that was off when it was removed learns that only now, and ends.
  const staying = async (): Promise<FleetNode[]> =>
    (await fleet.list()).filter(
      (node) => !isRemoved(node) && node.state !== 'unknown' && (options.only ?? node.name) === node.name,
    );
  let nodes = await staying();
  const checkFleetMs = Math.max(fleetPollMs, fleetPollMsPerNode * nodes.length);
  let checkFleetAt = performance.now() + checkFleetMs;
  let lastText = '';
  for (;;) {
    signal?.throwIfAborted();
    const status = await askAny(nodes.filter(({ state }) => state === 'running').slice(0, askedMax), token);
    const missing = namesMissing(nodes, status);
    if (status?.leader?.name && missing.length === 0 && (await allReady(nodes))) {
      // Other machines may have further members.
      const count = Math.max(nodes.length, status.nodes.filter((node) => node.status === 'active').length);
      const text = `${count} ${count === 1 ? 'member' : 'members'}, ${status.leader.name} leads${drainedText(nodes, status)}`;
      onProgress({ phase: 'cluster', text, done: true });
      return status;
    }
    const leads = status?.leader?.name ? `${status.leader.name} leads` : 'no leader yet';
    const text = `${nodes.length - missing.length} of ${nodes.length} are members, ${leads}`;
    if (text !== lastText) onProgress({ phase: 'cluster', text });
    lastText = text;
    if (performance.now() > deadline) throw outOfTime(fleet, nodes, missing, timeoutMs, text);
    if (performance.now() > checkFleetAt) {
      nodes = await staying();
      checkFleetAt = performance.now() + checkFleetMs;
      const ended = nodes.find((node) => node.state === 'exited');
      if (ended !== undefined) throw await exitedEarly(fleet, ended);
      const outOfReach = status === undefined ? await fleet.whyOutOfReach() : undefined;
      if (outOfReach !== undefined) throw unreachable(fleet, outOfReach);
    }
    await delay(Math.max(pollMsMin, pollMsPerNode * nodes.length), undefined, signal === undefined ? {} : { signal });
  }
}

function namesMissing(nodes: readonly FleetNode[], status: Status | undefined): string[] {
  // After `down`, the log lists each node as stopping until it has admitted the node's new start.
  const members = (status?.nodes ?? []).filter(
    ({ membership, reachable, status: shown, drain }) =>
      membership === 'alive' && reachable && drain?.stopping !== true && (shown === 'active' || shown === 'draining'),
  );
  const names = new Set(members.map((member) => member.name));
  return nodes.map((node) => node.name).filter((name) => !names.has(name));
}

/** Mentions drained nodes: after a restart they stay drained, and take no agents until the drain is undone. */
function drainedText(nodes: readonly FleetNode[], status: Status): string {
  const drained = nodes.filter(({ name }) =>
    status.nodes.some((one) => one.name === name && one.status === 'draining'),
  );
  const [first] = drained;
  if (first === undefined) return '';
  const names = drained.map(({ name }) => name).join(', ');
  return `; ${names} ${drained.length === 1 ? 'is' : 'are'} drained: "conclave drain ${first.name} --undo" lets it take agents again`;
}

export const isHealthy: HealthCheck = async (admin, check) =>
  (await probe(`${admin}/health/${check}`, requestTimeoutMs).catch(() => 0)) === 200;

/** Waits a moment for each node in turn to be ready. Asking all of them again and again would slow a large cluster down. */
async function allReady(nodes: readonly FleetNode[]): Promise<boolean> {
  const untilMs = performance.now() + readyWithinMsPerNode * nodes.length;
  for (const { admin } of nodes) {
    while (!(await isHealthy(admin, 'ready'))) {
      if (performance.now() > untilMs) return false;
      await delay(pollMsMin);
    }
  }
  return true;
}

/** Returns the status from the first of a few nodes that answers, else from any other node. */
export async function askAny(nodes: readonly FleetNode[], token: string): Promise<Status | undefined> {
  const ask = async ({ admin }: FleetNode): Promise<Status> => {
    const answer = await openRequest(`${admin}/api/v1/cluster/status`, {
      headers: { authorization: `Bearer ${token}` },
      signal: AbortSignal.timeout(requestTimeoutMs),
    });
    const status = JSON.parse(await readText(answer)) as Status;
    if (!Array.isArray(status.nodes)) throw new Error(`${admin} does not answer as a Conclave node does`);
    return status;
  };
  const running = nodes.filter((node) => node.state === 'running');
  for (let from = 0; from < running.length; from += askedTogether) {
    const status = await Promise.any(running.slice(from, from + askedTogether).map(ask)).catch(() => undefined);
    if (status !== undefined) return status;
  }
  return undefined;
}

/** The end of a node's log, indented for a message. The log of a process also has its earlier runs, which are left out. */
export async function lastOutputOf(fleet: Fleet, node: string): Promise<string> {
  const all = await fleet.logs(node, logLinesShown).catch(() => '');
  const log = plainLines(all.replace(/^.*"code":0,[^\n]*"msg":"ending"\}\n(?=.)/s, ''));
  return log.trim() === '' ? '(none)' : log.trimEnd().replaceAll(/^/gm, '  ');
}

export async function exitedEarly(fleet: Fleet, node: FleetNode): Promise<FleetError> {
  const code = node.exitCode === undefined ? '' : ` with code ${node.exitCode}`;
  return new FleetError(
    `${node.name} ended${code} while the cluster was coming up. The other nodes are left as they are. Its last output:\n` +
      `${await lastOutputOf(fleet, node.name)}\n` +
      `Correct the cause and run "conclave up" again, or remove everything with "conclave down --volumes --name ${fleet.name}".`,
    70,
  );
}

/** Replaces the JSON lines of a node's log by their messages. A node prints its last error in both ways. */
function plainLines(log: string): string {
  const lines = log.split('\n').map((line) => {
    try {
      const { msg = line, reason } = JSON.parse(line) as { msg?: string; reason?: string };
      return msg === 'ending' && reason ? `${msg}: ${reason}` : msg;
    } catch {
      return line;
    }
  });
  return lines.filter((line, index) => line !== lines[index - 1]).join('\n');
}

function unreachable(fleet: Fleet, why: string): FleetError {
  return new FleetError(
    `The nodes run, but this command cannot talk to them: ${why}. Open their admin ports there, or run "conclave" on the engine's ` +
      `machine. The nodes are left running; "conclave down --volumes --name ${fleet.name}" removes them.`,
    69,
  );
}

function outOfTime(
  fleet: Fleet,
  nodes: readonly FleetNode[],
  missing: readonly string[],
  timeoutMs: number,
  text: string,
): FleetError {
  const who = missing.length > 0 ? `; missing: ${missing.join(', ')}` : '';
  const unwell = nodes.filter((node) => node.state !== 'running').map((node) => `${node.name} is ${node.state}`);
  return new FleetError(
    `The cluster is not complete after ${timeoutMs / 1_000} s: ${text}${who}${unwell.length > 0 ? `; ${unwell.join(', ')}` : ''}. ` +
      `The nodes are left running. "conclave status --name ${fleet.name}" shows how each is; wait longer with ` +
      `"conclave up ${nodes.length} --name ${fleet.name} --timeout <seconds>".`,
    124,
  );
}
