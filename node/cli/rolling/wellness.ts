import { setTimeout as delay } from 'node:timers/promises';
import type { AnswerOf } from '../../http/json/route-types.ts';
import type { Client } from '../client/client.ts';
import { CallRefused, ClusterUnreachable } from '../output/command-error.ts';
import { namesText } from '../output/program-text.ts';

export type Status = AnswerOf<'GET /api/v1/cluster/status'>;
export type Member = Status['nodes'][number];
type Agent = Status['agents'][number];

/** Finds a member by its name or an end of its id. A node that got a new id shares its name with the former one. */
export function memberOf({ nodes }: Status, wanted: string): Member | undefined {
  const meant = nodes.filter(({ name, id }) => name === wanted || (wanted.length >= 6 && id.endsWith(wanted)));
  return meant.find(({ membership }) => membership === 'alive') ?? meant.at(-1);
}

const isThere = ({ membership, reachable }: Member): boolean => membership === 'alive' && reachable;

/** Why a node is not a member that the leader reaches; undefined when it is. `build`: the beginning of its hash. */
export function whyNotThere(status: Status, node: string, build?: string): string | undefined {
  const member = memberOf(status, node);
  if (member === undefined) return `${node} is no member`;
  const { name, membership, program, drain } = member;
  if (membership === 'left') return `${name} has left, and not joined again`;
  if (!isThere(member)) return `${name} does not answer`;
  if (drain?.stopping) return `${name} is stopping`;
  if (build === undefined) return undefined;
  if (!program?.build) return `${name} has not told its build`;
  return program.build.startsWith(build.slice(0, program.build.length)) ? undefined : `${name} runs ${program.build}`;
}

/** Whether an agent does not run for a reason that waiting does not remove. */
export const isOut = ({ status, stuck }: Agent): boolean =>
  status === 'pending' || status === 'crash_looping' || stuck !== null;

function troubleOf(agent: Agent, caughtUp: Set<string>): string | undefined {
  const { id, epoch, status, stuck, migration, failures } = agent;
  if (stuck !== null) return 'most holders are missing for';
  if (status === 'crash_looping') return 'the code keeps failing in';
  if (status === 'pending') return 'no node takes';
  // A planned move has its own safeguards, and a cluster that rebalances may never be without one.
  if (migration !== null) return undefined;
  // A paused agent without a host has never had a state.
  if (status === 'paused' && agent.host === null) return undefined;
  if (status === 'recovering') return 'the recovery is not over for';
  if (failures === null) return 'the leader has no report of the holders of';
  if (failures.reachable < failures.holders) return 'a holder is away for';
  if (failures.caught_up === failures.holders) caughtUp.add(`${id}/${epoch}`);
  return caughtUp.has(`${id}/${epoch}`) ? undefined : 'a holder is behind for';
}

/**
 * Returns the check for one wait. It says why the cluster cannot bear the loss of a node, by the leader's status; empty when
 * it can. The holders of an agent have to catch up once during the wait: under load, those of some agent always lag for a
 * moment. `isExcused`: agents that may be out, because they were before.
 */
export function wellnessCheck(isExcused: (agent: Agent) => boolean): (status: Status) => string[] {
  const caughtUp = new Set<string>();
  return (status) => whyUnwell(status, isExcused, caughtUp);
}

/** The part of the check that ignores agents: the leader has a majority, and reaches the members. */
export function whyMembersUnwell(status: Status): string[] {
  if (!hasLeader(status)) return ['there is no leader with a majority'];
  // A dead member without a vote matters only through the states that it held.
  const away = status.nodes.filter((node) => !isThere(node) && (node.voter || node.membership === 'alive'));
  return away.length > 0 ? [`no answer comes from ${namesText(away.map(({ name }) => name))}`] : [];
}

const hasLeader = ({ mode, leader }: Status): boolean => mode === 'quorum' && leader !== null;

function whyUnwell(status: Status, isExcused: (agent: Agent) => boolean, caughtUp: Set<string>): string[] {
  if (!hasLeader(status)) return whyMembersUnwell(status);
  const agents = status.agents.filter((agent) => !(isOut(agent) && isExcused(agent)));
  const troubles = [...Map.groupBy(agents, (agent) => troubleOf(agent, caughtUp))].filter(
    ([trouble]) => trouble !== undefined,
  );
  return [
    ...whyMembersUnwell(status),
    ...troubles.map(([trouble, own]) => `${trouble} ${namesText(own.map(({ id }) => id))}`),
  ];
}

const pollMsMin = 100;
/** A look that fails is repeated by the watch, which has the time limit. */
export const lookWithinMs = 1_000;

export interface Watch {
  /** Is asked anew for each look, since addresses change when nodes get HTTPS. */
  client(): Promise<Client>;
  withinMs: number;
  /** Says what is still missing; empty when the wait is over. `status`: undefined while no leader answers. */
  missing(status: Status | undefined): string[] | Promise<string[]>;
  /** Work that is left. The time limit starts again whenever there is less. */
  left?(status: Status): number;
  onWaiting?(reasons: string): void;
  signal?: AbortSignal | undefined;
}

export type Watched = { ok: true; status: Status } | { ok: false; reasons: string };

/** Reads the leader's status until nothing is missing, or the time is over. Throws if the token is refused. */
export async function watch({ client, withinMs, missing, left, onWaiting, signal }: Watch): Promise<Watched> {
  let deadlineMs = performance.now() + withinMs;
  let least = Number.POSITIVE_INFINITY;
  let told = '';
  for (;;) {
    signal?.throwIfAborted();
    const askedMs = performance.now();
    const status = await leadersStatus(await client());
    const tookMs = performance.now() - askedMs;
    const found = await missing(status);
    if (status !== undefined && found.length === 0) return { ok: true, status };
    const reasons = found.join('; ') || 'no leader answers';
    const now = (status && left?.(status)) ?? least;
    if (now < least) deadlineMs = performance.now() + withinMs;
    least = Math.min(least, now);
    if (performance.now() >= deadlineMs) return { ok: false, reasons };
    if (reasons !== told) onWaiting?.(reasons);
    told = reasons;
    // The status of many agents costs the leader time, which it needs for moving them.
    await delay(Math.max(pollMsMin, status === undefined ? 0 : 2 * tookMs), undefined, signal && { signal });
  }
}

async function leadersStatus(client: Client): Promise<Status | undefined> {
  try {
    const patient = client.at(client.addresses, { giveUpAfterMs: lookWithinMs });
    return await patient.get<Status>('/status?consistency=leader');
  } catch (error) {
    const passes = error instanceof ClusterUnreachable || (error instanceof CallRefused && error.status >= 408);
    if (passes) return undefined;
    throw error;
  }
}
