import { checkWatchedNetworks } from '../../../docker/agent-programs.ts';
import type { PullPolicy } from '../../../docker/base-image.ts';
import type { GivenEngine } from '../../../docker/engines/engine-records.ts';
import { FleetError, type FleetNode, type OnProgress } from '../../../docker/fleet.ts';
import { joinAddressText } from '../../../docker/join-address.ts';
import { readNote } from '../../../docker/program.ts';
import type { InvitationContent } from '../../lib/invitation-text.ts';
import { checkProtocolOf } from '../client/greeting.ts';
import { trustMembers } from '../client/member-trust.ts';
import { type BringUpOptions, type BroughtUp, bringUp } from '../local-cluster/bring-up.ts';
import { type ChosenFleet, type FleetOptions, openFleet } from '../local-cluster/fleet.ts';
import { joinCluster } from '../local-cluster/join-cluster.ts';
import { ownDistDirectory } from '../local-cluster/package-directory.ts';
import { afterJoin, afterUp, clusterTable, plainApiLines, roleOf } from '../output/cluster-table.ts';
import { onInterrupt } from '../output/interrupt.ts';
import { type Console, exitCodes, guarded, print, standardConsole } from '../output/output.ts';
import { progressOn } from '../output/progress-view.ts';
import { printableLines } from '../output/terminal-text.ts';
import { RollStopped } from '../rolling/roll.ts';
import { rollSettings } from '../rolling/settings-change.ts';
import { type HttpsOptions, httpsOf, httpsText, withHttps } from './https.ts';

/** Options that `up`, `down` and `kill` share. */
export interface ClusterOptions {
  /** The cluster's name, default `conclave`. */
  name?: string | undefined;
  /** Force local processes. */
  processes?: boolean | undefined;
  /** Force Docker. */
  docker?: boolean | undefined;
  /** Engines of the cluster that are gone for good. */
  forgetHost?: string[] | undefined;
  /** Print the result as one JSON object. */
  json?: boolean | undefined;
  /** State directory in place of the one in the working directory, for programs. */
  home?: string | undefined;
  /** Built program in place of this package's, for programs. */
  distDirectory?: string | undefined;
}

export interface UpOptions extends ClusterOptions, HttpsOptions {
  /** Docker engines over which the nodes are spread. */
  host?: GivenEngine[] | undefined;
  /** Admin port of the first node. */
  port?: number | undefined;
  /** Docker only: base image of the nodes' own image. */
  base?: string | undefined;
  /** Docker only: whether images that the engine lacks may be pulled. */
  pull?: PullPolicy | undefined;
  /** Interpreters that may run `process` agents, as `name=/path`. */
  interpreters?: string[] | undefined;
  /** Images that may run as `container` agents. */
  containers?: string[] | undefined;
  /** Networks in which the nodes may call containers that register. */
  registrantNetworks?: string[] | undefined;
  /** Also serve the API of the earlier system. */
  earlierApi?: boolean | undefined;
  allowPause?: boolean | undefined;
  /** For `rolling` on a host without the key that signs tokens. */
  token?: string | undefined;
  /** Where remote sites reach the first node, as `[host:]port`. */
  siteAddress?: string | undefined;
  /** Time limit for the cluster to form, ms. */
  timeoutMs?: number | undefined;
}

export const clusterNameDefault = 'conclave';

/** Converts the options to those of `openFleet`. Throws `FleetError` when both kinds are forced. */
export function fleetOptions(options: ClusterOptions): FleetOptions {
  const { name = clusterNameDefault, processes, docker, home, distDirectory, forgetHost } = options;
  if (processes && docker) {
    throw new FleetError('"--docker" and "--processes" exclude each other. Nothing was changed. Give one of them.');
  }
  return { name, kind: processes ? 'processes' : docker ? 'docker' : undefined, home, distDirectory, forgetHost };
}

/** `conclave up [count]`: starts a cluster on this machine, by default with the nodes that it has. Returns the exit code. */
export async function up(
  wanted: number | undefined,
  options: UpOptions = {},
  console = standardConsole,
): Promise<number> {
  return guarded(console, options.json, async () => {
    const startedMs = performance.now();
    const chosen = await chooseFleet(options, console);
    const count = wanted ?? (await sizeOf(chosen));
    const { nodeName } = await chosen.home.hostSettings();
    if (nodeName !== undefined && count === 1) return joinAndPrint(chosen, options, console, startedMs);
    if (nodeName !== undefined) {
      throw new FleetError(
        `This host has joined a cluster as ${nodeName}, and "up" adds no nodes to it. Nothing was changed. "conclave up 1" starts ` +
          `${nodeName} if it is down; "conclave join" with another "--name" adds a node.`,
      );
    }
    const result = await showing(chosen, { ...options, joins: false }, console, async (shared) => {
      if (!options.rolling) return bringUp({ ...shared, count });
      const first = await bringUp({ ...shared, count, onProgress: whileRolling(shared) });
      await rollSettings({ ...options, ...shared });
      return { ...(await bringUp({ ...shared, count })), created: first.created, revived: first.revived };
    });
    const https = await httpsOf(chosen);
    result.notices.push(...plainApiLines(result.status.nodes));
    for (const notice of result.notices) console.err.write(`${notice}\n`);
    const elapsedMs = Math.round(performance.now() - startedMs);
    if (options.json) console.out.write(`${JSON.stringify({ ...asJson(result, chosen, elapsedMs), https })}\n`);
    else {
      console.out.write(`${clusterTable(result.status)}\n`);
      console.out.write(`${httpsText(https)}${afterUp(result.status, result.nodes, chosen.fleet.name)}\n`);
    }
  });
}

async function sizeOf({ fleet }: ChosenFleet): Promise<number> {
  const size = Math.max(0, ...(await fleet.list()).map(({ number }) => number));
  if (size > 0) return size;
  const advice = 'Give the number of its nodes, as in "conclave up 3".';
  throw new FleetError(`There is no cluster "${fleet.name}" here yet. Nothing was changed. ${advice}`, exitCodes.usage);
}

export interface JoinOptions extends UpOptions {
  /** Undefined to start a node that has joined before. */
  invitation?: InvitationContent | undefined;
  nodeName?: string | undefined;
}

/** `conclave join`: starts one node on this machine, which joins a cluster elsewhere. Returns the exit code. */
export async function join(options: JoinOptions, console = standardConsole): Promise<number> {
  return guarded(console, options.json, async () => {
    const startedMs = performance.now();
    await joinAndPrint(await chooseFleet(options, console), options, console, startedMs);
  });
}

/** Keeps the line of the nodes open, since their replacement follows. */
const whileRolling =
  ({ onProgress }: Pick<BringUpOptions, 'onProgress'>): OnProgress =>
  ({ text }) =>
    onProgress?.({ phase: 'nodes', text });

async function joinAndPrint(chosen: ChosenFleet, options: JoinOptions, console: Console, startedMs: number) {
  const { invitation, nodeName, json } = options;
  const { node, notices } = await showing(chosen, { ...options, joins: true }, console, async (shared) => {
    if (options.rolling) await rollSettings({ ...options, ...shared });
    const joined = await joinCluster({ ...shared, invitation, nodeName });
    await trustMembers(chosen.home, async () => [joined.node.admin]);
    return joined;
  });
  for (const notice of notices) console.err.write(`${printableLines(notice)}\n`);
  const { name, kind } = chosen.fleet;
  const joinAddress = node.joinAddress && joinAddressText(node.joinAddress);
  const answer = { ok: true, name, kind, home: chosen.home.directory, node: node.name, admin: node.admin, notices };
  const elapsedMs = Math.round(performance.now() - startedMs);
  const https = await httpsOf(chosen);
  print(
    console,
    json,
    { ...answer, join_address: joinAddress, https, elapsed_ms: elapsedMs },
    () => httpsText(https) + afterJoin(node, name),
  );
}

async function chooseFleet(options: UpOptions, console: Console): Promise<ChosenFleet> {
  const chosen = await openFleet({
    ...fleetOptions(options),
    hosts: options.host,
    portFirst: options.port,
    base: options.base,
    pull: options.pull,
    isRolling: options.rolling,
    programs: {
      interpreters: options.interpreters,
      containers: options.containers,
      registrantNetworks: options.registrantNetworks,
      discover: options.discover,
      earlierApi: options.earlierApi,
      expose: options.expose,
      siteAddress: options.siteAddress,
    },
  });
  if (!('adminAddresses' in chosen.fleet)) await checkWatchedNetworks(options.discover ?? []);
  else if (options.joinAddress !== undefined) {
    throw new FleetError(
      'Each engine of "--host" has a join address of its own. Nothing was changed. Leave "--join-address" out, or give it ' +
        'as in "--host ssh://host-1,address=10.0.0.5:7000".',
    );
  }
  await checkProtocolOf(chosen.fleet, (await readNote(options.distDirectory ?? ownDistDirectory())).formats?.wire);
  if (chosen.notice !== undefined) console.err.write(`${chosen.notice}\n`);
  return chosen;
}

/** Shows the progress of `work`. `joins`: whether the nodes join a cluster elsewhere. */
async function showing<T>(
  chosen: ChosenFleet,
  options: UpOptions & { joins: boolean },
  console: Console,
  work: (shared: Omit<BringUpOptions, 'count'> & { https: boolean }) => Promise<T>,
): Promise<T> {
  const { json, timeoutMs, joinAddress, joins } = options;
  const { fleet, home } = chosen;
  const view = progressOn(console, json);
  const abort = new AbortController();
  using _listening = onInterrupt(() => abort.abort());
  try {
    const { signal } = abort;
    const result = await withHttps(chosen, options, (https) =>
      work({
        fleet,
        home,
        https,
        joinAddress,
        onProgress: (progress) => view.report(progress),
        signal,
        ...(timeoutMs === undefined ? {} : { timeoutMs }),
      }),
    );
    await view.end();
    return result;
  } catch (error) {
    await view.end(error);
    if (!abort.signal.aborted || error instanceof RollStopped) throw error;
    const again = joins ? 'The same command' : '"conclave up" with the same number';
    throw interrupted(fleet.name, again, await fleet.list().catch(() => []));
  }
}

function interrupted(name: string, again: string, left: readonly FleetNode[]): FleetError {
  const what =
    left.length === 0
      ? 'No node was started'
      : `${left.map((node) => node.name).join(', ')} ${left.length === 1 ? 'remains' : 'remain'}`;
  return new FleetError(
    `Interrupted. ${what}. ${again} continues; "conclave down --volumes --name ${name}" removes everything.`,
    130,
  );
}

function asJson(
  { status, nodes, created, revived, notices }: BroughtUp,
  { fleet, home }: ChosenFleet,
  elapsedMs: number,
) {
  const idOf = new Map(status.nodes.map((node) => [node.name, node]));
  return {
    ok: true,
    name: fleet.name,
    cluster: status.cluster,
    kind: fleet.kind,
    home: home.directory,
    admin: nodes[0]?.admin,
    leader: status.leader,
    created,
    revived,
    notices,
    nodes: nodes.map(({ name, admin, handle }) => {
      const member = idOf.get(name);
      const seen = member && { id: member.id, role: roleOf(member), status: member.status, agents: member.agents };
      return { name, admin, [fleet.kind === 'docker' ? 'container' : 'pid']: handle, ...seen };
    }),
    elapsed_ms: elapsedMs,
  };
}
