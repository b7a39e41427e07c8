import type { Static } from 'typebox';
import { countsText } from '../../../strategies/rejections.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { AgentLoss } from '../../agents/model/agent-loss.ts';
import type { CrashLoop } from '../../agents/model/agent-spec.ts';
import type { BranchEntry } from '../../agents/model/branch.ts';
import type { FailuresView, FenceView, StuckView } from '../../agents/model/inspection.ts';
import type { BranchOutputs } from '../../agents/model/mailbox.ts';
import type { MigrationView } from '../../agents/model/migration.ts';
import type {
  AgentView,
  AutonomyView,
  LeaderView,
  NodeView,
  ProgramView,
  Results,
  StatusView,
} from '../../kernel/interface/operation.ts';
import type { DrainView } from '../../kernel/model/drain.ts';
import type { ExitReason } from '../../kernel/model/exit-reason.ts';
import type { HealthView } from '../../kernel/model/health-score.ts';
import { agentPriorityDefault } from '../../kernel/model/settings.ts';
import type {
  AgentAnswer,
  BranchAnswer,
  DecisionAnswer,
  DrainAnswer,
  LeaderAnswer,
  LossAnswer,
  MigrationAnswer,
  NodeAnswer,
  NodeDrainAnswer,
  StatusAnswer,
  TasksAnswer,
  WaitsAnswer,
} from './answers.ts';
import { amountsJson, constraintsJson } from './constraints-json.ts';
import { homeLineJson } from './home-line-json.ts';
import { siteFieldsJson } from './site-move-json.ts';

/**
 * The functions in this file convert the core's views to JSON with keys in snake_case. They name every field, because a
 * general renaming would also change the keys of users' data. Unknown values are `null` and never left out.
 */
export function leaderJson({ id, name, admin, term }: LeaderView): Static<typeof LeaderAnswer> {
  return { id, name, admin, term };
}

function drainJson({
  stopping,
  deadlineMs,
  overdue,
  done,
  agents,
  states,
  waitsFor,
  kept,
}: DrainView): Static<typeof DrainAnswer> {
  return { stopping, deadline_ms: deadlineMs ?? null, overdue, done, agents, states, waits_for: waitsFor, kept };
}

/** Converts the progress of a node's drain to JSON. */
export function nodeDrainJson({ id, name, status, drain }: NodeView): Static<typeof NodeDrainAnswer> {
  return { id, name, status, drain: drain === undefined ? null : drainJson(drain) };
}

const healthJson = ({ score, degradedSinceMs, reason }: HealthView) => ({
  score,
  degraded_since_ms: degradedSinceMs ?? null,
  reason,
});

const exitJson = ({ code, reason, endedMs }: ExitReason) => ({ code, reason, at_ms: endedMs });

const programJson = ({ version, build, wire, disk, log }: ProgramView) => ({
  version,
  build: build ?? null,
  formats: { wire, disk, log },
});

export function nodeJson(node: NodeView): Static<typeof NodeAnswer> {
  const { load } = node;
  return {
    id: node.id,
    name: node.name,
    admin: node.admin,
    plain_api: node.plainApi === true,
    confinement: node.confinement ?? null,
    program: node.program === undefined ? null : programJson(node.program),
    addresses: node.addresses,
    site: node.site,
    machine: node.machine,
    capabilities: node.capabilities,
    membership: node.membership,
    removed: node.removed === true,
    reachable: node.reachable,
    status: node.status,
    voter: node.voter,
    voter_reason: node.voterReason ?? null,
    leader: node.leader,
    agents: node.agents,
    agents_max: node.agentsMax,
    labels: node.labels,
    taints: node.taints,
    dedicated: node.dedicated,
    resources: amountsJson(node.capacity),
    reserved: amountsJson(node.reserved),
    drain: node.drain === undefined ? null : drainJson(node.drain),
    load:
      load === undefined
        ? null
        : {
            cpu: load.cpu,
            memory_bytes: load.memoryBytes,
            loop_delay_ms: load.loopDelayMs,
            tasks_per_s: load.tasksPerS,
            queue_depth: load.queueDepth,
          },
    health: node.health === undefined ? null : healthJson(node.health),
    exit: node.exit === undefined ? null : exitJson(node.exit),
  };
}

/**
 * Converts a placement decision to JSON, with the result for each node. If a long list omits rejected nodes,
 * `rejections` counts those by reason.
 */
export function decisionJson({
  strategy,
  node,
  ranked,
  rejected,
  omitted,
  rejections,
  ordered,
  containers,
}: Decision): Static<typeof DecisionAnswer> {
  return {
    strategy,
    node: node ?? null,
    ranked: ranked.map(({ node, name, score, why }) => ({ node, name, score, why })),
    rejected: rejected.map(({ node, name, reason, hint }) => ({ node, name, reason, hint: hint ?? null })),
    omitted: omitted ?? { ranked: 0, rejected: 0 },
    rejections: rejections ?? {},
    rejections_text: countsText(rejections),
    ordered: ordered === true,
    ...(containers && { containers: decisionJson(containers) }),
  };
}

export function migrationJson({
  targetName,
  sinceMs,
  bytesCopied,
  bytes,
  waitsForTask,
  ...migration
}: MigrationView): Static<typeof MigrationAnswer> {
  const { phase, target, reason, since } = migration;
  return {
    phase,
    target,
    target_name: targetName ?? null,
    ...(migration.containerName !== undefined && { container_name: migration.containerName }),
    reason,
    since,
    since_ms: sinceMs,
    bytes_copied: bytesCopied ?? null,
    bytes: bytes ?? null,
    waits_for_task: waitsForTask ?? null,
  };
}

/**
 * Converts a branch of an agent to JSON, with its tasks and its outcome. `fork` is its name if it is kept as a fork.
 */
export function branchJson({
  id,
  number,
  base,
  sequence,
  host,
  keepers,
  sinceMs,
  untilMs,
  tasks,
  end,
}: BranchEntry): Static<typeof BranchAnswer> {
  return {
    fork: `${id}.${number}`,
    branch: id,
    number,
    base: { epoch: base.epoch, sequence: base.sequence },
    sequence,
    host,
    keepers,
    since_ms: sinceMs,
    until_ms: untilMs,
    tasks,
    main_steps: end?.steps ?? null,
    outcome: end?.outcome ?? null,
    reason: end?.reason ?? null,
  };
}

function autonomyJson({ sinceMs, actingManager, nodes, agents }: AutonomyView) {
  return {
    since_ms: sinceMs,
    acting_manager: actingManager,
    nodes,
    agents: agents.map(({ agent, branch, host, keepers, tasks, reason }) => ({
      agent,
      branch: branch ?? null,
      host: host ?? null,
      keepers,
      tasks,
      reason,
    })),
  };
}

function crashLoopJson({ failures, reason, since, sinceMs, nextMs }: CrashLoop) {
  return { failures, reason, since, since_ms: sinceMs, next_ms: nextMs };
}

function stuckJson({ sinceMs, missing, survivors, last }: StuckView) {
  return {
    since_ms: sinceMs,
    missing: missing.map(({ node, name }) => ({ node, name })),
    survivors: survivors.map(({ node, name, epoch, sequence, ageMs }) => ({
      node,
      name,
      epoch,
      sequence,
      age_ms: ageMs,
    })),
    last:
      last === undefined
        ? null
        : { epoch: last.epoch, sequence: last.sequence, age_ms: last.ageMs, idle_ms: last.idleMs },
  };
}

/** Converts to JSON what was lost when an operator recovered an agent without its missing replicas. */
export function lossJson({
  from,
  epoch,
  sequence,
  missing,
  lost,
  knownAgeMs,
  atMs,
}: Omit<AgentLoss, 'index'>): Static<typeof LossAnswer> {
  return { from, epoch, sequence, missing, lost: lost ?? null, known_age_ms: knownAgeMs ?? null, at_ms: atMs ?? null };
}

/** Converts to JSON the wait of a recovered agent: the host of an earlier epoch may not know of the recovery yet. */
export function waitsJson(waits: FenceView | undefined): Static<typeof WaitsAnswer> | null {
  if (waits === undefined) return null;
  const { host, hostName, leftMs, text } = waits;
  return { host, host_name: hostName, left_ms: leftMs, text };
}

function failuresJson({ holders, reachable, caughtUp, disks, unreachable, text, ageMs }: FailuresView) {
  return { holders, reachable, caught_up: caughtUp, disks, unreachable, text, age_ms: ageMs };
}

/** An agent as one answer gives it, with the decision about its place. */
export type FullAgent = ReturnType<typeof agentJson>;

/** A cut line and a site whose nodes are all dead look the same from home, so the site's last report says nothing. */
export const agentStatusJson = ({
  status,
  site,
}: Pick<AgentView, 'status' | 'site'>): Static<typeof AgentAnswer>['status'] =>
  site?.cutSinceMs === undefined ? status : 'unknown';

export function agentJson(agent: AgentView): Static<typeof AgentAnswer> {
  const { id, type, strategy, host, hostName, epoch, holders, holdersWanted, topics, capabilities, decision } = agent;
  return {
    id,
    type,
    strategy,
    status: agentStatusJson(agent),
    host: host ?? null,
    host_name: hostName ?? null,
    remote: agent.remote !== undefined,
    container: agent.remote?.container ?? null,
    container_name: agent.remote?.containerName ?? null,
    epoch,
    holders,
    holders_wanted: holdersWanted,
    topics,
    capabilities,
    constraints: constraintsJson(agent.constraints ?? {}),
    decision: decision === undefined ? null : decisionJson(decision),
    reason: agent.reason,
    migration: agent.migration === undefined ? null : migrationJson(agent.migration),
    migration_end: agent.migrationEnd ?? null,
    partition: agent.partition ?? 'fenced',
    ...(agent.runtime && { runtime: agent.runtime }),
    branches: (agent.branches ?? []).map(branchJson),
    version: agent.version ?? 1,
    crash_loop: agent.crashLoop === undefined ? null : crashLoopJson(agent.crashLoop),
    failures: agent.failures === undefined ? null : failuresJson(agent.failures),
    state_bytes: agent.size?.bytes ?? null,
    state_bytes_max: agent.size?.bytesMax ?? null,
    stuck: agent.stuck === undefined ? null : stuckJson(agent.stuck),
    loss: agent.loss === undefined ? null : lossJson(agent.loss),
    waits: waitsJson(agent.waits),
    priority: agent.priority ?? agentPriorityDefault,
    preempt: agent.preempts === true,
    ...siteFieldsJson(agent),
  };
}

export function statusJson({
  cluster,
  mode,
  self,
  leader,
  nodes,
  agents,
  autonomy,
  home,
  paused,
  index,
  logVersion,
}: StatusView): Static<typeof StatusAnswer> {
  return {
    cluster,
    mode,
    self,
    leader: leader === undefined ? null : leaderJson(leader),
    nodes: nodes.map(nodeJson),
    agents: agents.map(agentJson),
    autonomy: autonomy === undefined ? null : autonomyJson(autonomy),
    ...(home !== undefined && { home: homeLineJson(home) }),
    ...(paused !== undefined && { paused }),
    index,
    log_version: logVersion ?? null,
  };
}

/**
 * Returns the response to a task as JSON text. The agent's result is copied as text, so its numbers keep all digits.
 */
export function taskText({ agent, task, value, provisional, branch }: Results['task']): string {
  const result = jsonOrBase64(value);
  const head = {
    agent,
    task,
    ...(provisional && { provisional, branch }),
    ...(result.encoding === 'json' ? {} : { encoding: result.encoding }),
  };
  return withRaw(head, 'result', result.text);
}

/** Returns JSON from an agent as it is, and other bytes as a JSON string in base64. */
export const jsonText = (value: Uint8Array): string => jsonOrBase64(value).text;

export function agentTasksJson({
  agent,
  running,
  waiting,
  first,
  setAside,
  meanTaskMs,
  silent = 0,
}: Results['tasks']): Static<typeof TasksAnswer> {
  return {
    agent,
    running: running === undefined ? null : { task: running.task, for_ms: running.forMs },
    waiting,
    first: first.map(({ door = null, doorName = null, ...task }) => ({ ...task, door, door_name: doorName })),
    silent_nodes: silent,
    set_aside: setAside,
    mean_task_ms: meanTaskMs,
  };
}

/**
 * Returns the response to a request for an agent's state as JSON text. `encoding` says whether `state` is JSON or
 * base64.
 */
export function stateText({ agent, epoch, sequence, state, provisional, branch }: Results['state']): string {
  const { encoding, text } = jsonOrBase64(state);
  return withRaw({ agent, epoch, sequence, ...(provisional && { provisional, branch }), encoding }, 'state', text);
}

/** Returns a fork as JSON text: its branch, and the agent's state at the beginning and at the end of it. */
export function forkText({ agent, branch, base, state, ...wanted }: Results['fork']): string {
  const from = jsonOrBase64(base);
  const to = jsonOrBase64(state);
  const fields = { agent, ...branchJson(branch), ...branchOutputsJson(wanted), encoding: to.encoding };
  const head = withRaw(fields, 'base_state', from.text);
  return `${head.slice(0, -1)},"state":${to.text}}`;
}

/**
 * Converts the unsent messages and unset timers of a fork's tasks to JSON. Their ids are left out, because nothing may
 * be sent under them.
 */
export function branchOutputsJson({ letters, timers, takenBack }: BranchOutputs) {
  return {
    letters: letters.map(({ to, key, priority, task, reply }) => ({
      to,
      key,
      priority,
      task,
      ...(reply !== undefined && { reply }),
    })),
    timers: timers.map(({ name, atMs, everyMs, task }) => ({ name, at_ms: atMs, every_ms: everyMs ?? null, task })),
    timers_taken_back: takenBack,
  };
}

export function withRaw(head: Record<string, unknown>, key: string, raw: string): string {
  return `${toSafeJson(head).slice(0, -1)},${JSON.stringify(key)}:${raw}}`;
}

const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function jsonOrBase64(bytes: Uint8Array): { encoding: 'json' | 'base64'; text: string } {
  try {
    const text = strictDecoder.decode(bytes);
    JSON.parse(text);
    return { encoding: 'json', text };
  } catch {
    return { encoding: 'base64', text: JSON.stringify(toBase64(bytes)) };
  }
}

const toBase64 = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64');

/**
 * Encodes a value as JSON without ever throwing for a number: large integers become strings, `NaN` and infinities
 * `null`, and bytes base64.
 */
export function toSafeJson(value: unknown): string {
  return JSON.stringify(value, (_key, part) => {
    if (typeof part === 'bigint') return Number.isSafeInteger(Number(part)) ? Number(part) : part.toString();
    return part instanceof Uint8Array ? toBase64(part) : part;
  });
}
