import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { type Fleet, FleetError, type FleetNode, type HostSettings, isRemoved } from '../../../docker/fleet.ts';
import { hasOtherSettings } from '../../../docker/join-address.ts';
import { formatInvitation, type InvitationContent, parseInvitation } from '../../lib/invitation-text.ts';
import { nodeNameOfHost } from '../../lib/name-text.ts';
import { type BringUpOptions, exitedEarly, isHealthy, timeoutMsDefault } from './bring-up.ts';
import type { Home } from './home.ts';
import { claimHome } from './home-claim.ts';
import { findJoinAddress } from './join-settings.ts';
import { ProcessRecords } from './process-record.ts';

const readyPollMs = 25;
const lookEveryMs = 200;
const logLinesRead = 200;
/** Exit code of a node whose invitation the cluster refused. */
const exitCodeRefused = 77;
/** Numbers of the levels in a node's log. */
const levels = { warn: 40, fatal: 60 };

export interface JoinClusterOptions extends Omit<BringUpOptions, 'count'> {
  /** Undefined to start a node that has its invitation already. */
  invitation?: InvitationContent | undefined;
  /** Default: the name that the node has, else that of this host. */
  nodeName?: string | undefined;
}

export interface JoinResult {
  node: FleetNode;
  notices: string[];
}

/**
 * Starts the one node of a fleet with an invitation, and waits until it is a member. The node redeems the invitation
 * itself, as it does under systemd. Throws `FleetError`.
 */
export async function joinCluster(options: JoinClusterOptions): Promise<JoinResult> {
  const { fleet, home, onProgress, signal } = options;
  await using _claim = await claimHome(home);
  let isOwn = false;
  let founded = false;
  try {
    const [before] = await fleet.list();
    founded =
      (await home.note())?.founded === true || (before !== undefined && (await isHealthy(before.admin, 'ready')));
    await checkPlace(options, before, founded);
    isOwn = true;
    const former = founded && before !== undefined ? await storedInvitation(home) : undefined;
    const start = async (): Promise<JoinResult> => {
      await prepare(options, before, founded);
      const startedMs = Date.now();
      const { notices } = await fleet.up(1, onProgress, signal);
      const joined = await waitUntilMember(options, startedMs, before === undefined);
      return { node: joined.node, notices: [...notices, ...joined.notices] };
    };
    const isOther = former !== undefined && former.cluster !== (options.invitation ?? former).cluster;
    const result = await (isOther ? tryOtherCluster(options, former, start) : start());
    founded = true;
    return result;
  } finally {
    const left = isOwn ? await fleet.list().catch(() => undefined) : undefined;
    if (left?.length === 0 && (await new ProcessRecords(home.directory).namesWithData()).length === 0)
      await home.forget();
    else if (left !== undefined) {
      const engine = await fleet.place().catch(() => undefined);
      await home.writeNote({ kind: fleet.kind, name: fleet.name, founded, engine });
    }
  }
}

/**
 * Starts a member with an invitation that has another cluster id. That is right only after a recovery; otherwise the node
 * would refuse every later start. So any failure brings the former invitation and settings back.
 */
async function tryOtherCluster(
  options: JoinClusterOptions,
  former: InvitationContent,
  start: () => Promise<JoinResult>,
): Promise<JoinResult> {
  const { fleet, home } = options;
  const settings = await home.hostSettings();
  try {
    return await start();
  } catch (error) {
    await home.writeInvitation(formatInvitation(former));
    await home.writeHostSettings(settings);
    const [node] = await fleet.list().catch(() => []);
    throw node?.exitCode === exitCodeRefused ? await joinedAlready(options, former) : error;
  }
}

async function storedInvitation(home: Home): Promise<InvitationContent | undefined> {
  const { invitation } = (await home.secrets()) ?? {};
  return invitation && parseInvitation(Buffer.from(invitation).toString('utf8'));
}

/** Throws `FleetError` when the state directory is that of another node or cluster. */
async function checkPlace(options: JoinClusterOptions, node: FleetNode | undefined, isMember: boolean): Promise<void> {
  const { home, invitation } = options;
  const { nodeName } = await home.hostSettings();
  if (nodeName === undefined && (node !== undefined || (await home.secrets()) !== undefined)) {
    throw new FleetError(
      `The state directory ${home.directory} belongs to a cluster that "conclave up" started. Nothing was changed. Join on ` +
        'another host, or here with another "--name" and "--port".',
    );
  }
  if (invitation === undefined && (nodeName === undefined || node === undefined)) {
    throw new FleetError(
      'This host has not joined a cluster, and no invitation was given. Nothing was changed. "conclave invite" prints one ' +
        'where the cluster was started.',
      2,
    );
  }
  if (invitation === undefined || node === undefined || !isMember) return;
  const stored = await storedInvitation(home);
  if (stored?.id === invitation.id) return;
  // A node that cannot serve may lack the newest network key, which it gets for a new invitation. A recovery gives the
  // cluster another id, which only the node can read in its store.
  const isSameNode = stored !== undefined && (options.nodeName ?? nodeName) === nodeName;
  const isUnready = async () => stored?.cluster === invitation.cluster && !(await isHealthy(node.admin, 'ready'));
  if (isSameNode && !isRemoved(node) && (node.state !== 'running' || (await isUnready()))) return;
  throw await joinedAlready(options, stored);
}

async function joinedAlready(options: JoinClusterOptions, stored: InvitationContent | undefined): Promise<FleetError> {
  const { fleet, home, invitation } = options;
  const { nodeName } = await home.hostSettings();
  const isOther = stored !== undefined && invitation !== undefined && stored.cluster !== invitation.cluster;
  const which = isOther
    ? `, and the invitation is of another cluster (${invitation.cluster}, not ${stored.cluster})`
    : '';
  const recovered = isOther ? ' After a recovery, a stopped survivor takes an invitation of the new cluster.' : '';
  return new FleetError(
    `This host has joined already, as ${nodeName}${which}. Nothing was changed. "conclave join" without an invitation starts ` +
      `that node. To join anew, delete it with "conclave down --volumes --name ${fleet.name}" first; to add a node, give another "--name".${recovered}`,
  );
}

/** Stores what the node needs. A node that still tries to join with other settings is ended, so that it gets these. */
async function prepare(options: JoinClusterOptions, node: FleetNode | undefined, isMember: boolean): Promise<void> {
  const { fleet, home, invitation, signal } = options;
  const before = await home.hostSettings();
  const isNewInvitation = invitation !== undefined && invitation.id !== (await storedInvitation(home))?.id;
  const settings: HostSettings = {
    joinAddress:
      options.joinAddress ?? before.joinAddress ?? (await findJoinAddress(invitation?.addresses ?? [], signal)),
    nodeName: options.nodeName ?? before.nodeName ?? nodeNameOfHost(hostname()),
  };
  if (node?.state === 'running' && (isNewInvitation || hasOtherSettings(node, settings))) {
    if (isMember) {
      throw new FleetError(
        `${node.name} runs, and keeps its name, address and keys. Nothing was changed. End it with "conclave kill ${node.name} --name ` +
          `${fleet.name}", then run this again.`,
      );
    }
    await fleet.kill(node.name);
  }
  await home.writeHostSettings(settings);
  if (invitation !== undefined) await home.writeInvitation(formatInvitation(invitation));
}

interface LogLine {
  time: number;
  level: number;
  msg: string;
  /** `join` in the lines about the redemption. */
  step?: string;
  code?: number;
}

/** Returns the lines that a node has logged since a time. An engine on another machine has a clock of its own. */
async function readLog(fleet: Fleet, node: string, sinceMs: number): Promise<LogLine[]> {
  const text = await fleet.logs(node, logLinesRead).catch(() => '');
  return text.split('\n').flatMap((line) => {
    try {
      const entry = JSON.parse(line) as LogLine;
      return entry.time >= sinceMs ? [entry] : [];
    } catch {
      return [];
    }
  });
}

/** `isNew`: this command has made the node, so all of its log counts, and nothing is lost with it. */
async function waitUntilMember(options: JoinClusterOptions, startedMs: number, isNew: boolean): Promise<JoinResult> {
  const { fleet, timeoutMs = timeoutMsDefault, onProgress = () => {}, signal } = options;
  const deadlineMs = performance.now() + timeoutMs;
  let shown = 0;
  for (let isReady = false; ;) {
    const [node] = await fleet.list();
    if (node === undefined) throw new FleetError('The node was removed while it joined. Run this again.');
    const lines = await readLog(fleet, node.name, isNew ? 0 : startedMs);
    const steps = lines.filter(({ step, level }) => step === 'join' && level < levels.warn);
    for (const { msg } of steps.slice(shown)) onProgress({ phase: 'cluster', text: msg });
    shown = steps.length;
    const warnings = lines.filter(({ step, level }) => step === 'join' && level >= levels.warn);
    if (isReady) {
      onProgress({ phase: 'cluster', text: `${node.name} is a member`, done: true });
      return { node, notices: warnings.map(({ msg }) => msg) };
    }
    if (node.state === 'exited') throw await whyEnded(fleet, node, lines, isNew);
    if (performance.now() > deadlineMs) throw outOfTime(fleet, node, (warnings.at(-1) ?? lines.at(-1))?.msg, timeoutMs);
    const lookAtMs = performance.now() + lookEveryMs;
    while (!isReady && performance.now() < lookAtMs) {
      await delay(readyPollMs, undefined, signal === undefined ? {} : { signal });
      isReady = await isHealthy(node.admin, 'ready');
    }
  }
}

async function whyEnded(fleet: Fleet, node: FleetNode, lines: readonly LogLine[], isNew: boolean): Promise<FleetError> {
  if (isRemoved(node)) {
    return new FleetError(
      `${node.name} was removed from the cluster for good. Delete it with "conclave down --volumes --name ${fleet.name}", and join with a ` +
        'new invitation.',
      node.exitCode,
    );
  }
  const last = lines.findLast(({ code }) => code !== undefined);
  if (last?.level !== levels.fatal) return exitedEarly(fleet, node);
  // The node of an earlier try stays: an invitation may have been redeemed for its identity.
  if (isNew && last.code === exitCodeRefused) await fleet.down();
  return new FleetError(last.msg, last.code);
}

function outOfTime(fleet: Fleet, { name }: FleetNode, lastLine: string | undefined, timeoutMs: number): FleetError {
  return new FleetError(
    `${name} is not a member after ${timeoutMs / 1_000} s${lastLine === undefined ? '' : `: ${lastLine}`}. It keeps trying, ` +
      `and "conclave logs ${name} --name ${fleet.name}" shows how. If the cluster has removed it, ` +
      `delete it with "conclave down --volumes --name ${fleet.name}", and join with a new invitation.`,
    124,
  );
}
