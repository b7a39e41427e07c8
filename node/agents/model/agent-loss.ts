import type { NodeId } from '../../kernel/wire/message.ts';

/** An accepted loss: an operator recovered an agent without a quorum of its replicas. */
export interface AgentLoss {
  /** Log index of the decision: it fences every epoch below it. */
  readonly index: number;
  /** Node whose checkpoint the agent was recovered from; `epoch` and `sequence` name the checkpoint's step. */
  readonly from: NodeId;
  readonly epoch: number;
  readonly sequence: number;
  /** Replicas that were missing. */
  readonly missing: readonly NodeId[];
  /** All nodes whose replicas were given up, including those of earlier decisions that had no effect. */
  readonly givenUp?: readonly NodeId[] | undefined;
  /** Lower bound of the acknowledged steps that are lost; undefined when unknown. */
  readonly lost: number | undefined;
  /** Age of the host's last report of acknowledged steps when the host went silent, ms; undefined when unknown. */
  readonly knownAgeMs?: number | undefined;
  /** Wall clock of the leader at the decision, ms since 1970: for people only. */
  readonly atMs?: number | undefined;
  /** The agent is not placed until every host of an earlier epoch must have stopped. */
  readonly fenced?: boolean | undefined;
}

/** Whether a replica's step belongs to the history that an operator gave up. */
export function isLeftover(loss: AgentLoss | undefined, kept: { epoch: number; sequence: number }): boolean {
  // Steps of later epochs continue from the checkpoint that was chosen.
  if (loss === undefined || kept.epoch > loss.index) return false;
  return kept.epoch > loss.epoch || (kept.epoch === loss.epoch && kept.sequence > loss.sequence);
}

/**
 * Log index of the last decision after which the agent may have continued from an older step than its last; undefined
 * if there was none.
 */
export function restoredAtIndexOf(agent: {
  loss?: AgentLoss | undefined;
  wentOnAt?: number | undefined;
}): number | undefined {
  const index = Math.max(agent.loss?.index ?? 0, agent.wentOnAt ?? 0);
  return index > 0 ? index : undefined;
}

/** Log command of an operator who accepts the loss of the steps that only missing replicas have. */
export interface AgentRecoverCommand {
  kind: 'agentRecover';
  agent: string;
  /** The active epoch whose replicas are missing: the command is void if another epoch became active. */
  active: number;
  from: NodeId;
  epoch: number;
  sequence: number;
  missing: NodeId[];
  lost: number | undefined;
  knownAgeMs?: number | undefined;
  /** How long the agent had been idle when its host went silent, ms. */
  idleMs?: number | undefined;
  /** Log index of the previous accepted loss, if there was one: the command is void if another one came meanwhile. */
  after?: number | undefined;
}

/** Describes the lost steps for people. Steps after the host's last report may be lost as well. */
export function lostText({
  lost,
  knownAgeMs,
  idleMs,
}: Pick<AgentRecoverCommand, 'lost' | 'knownAgeMs' | 'idleMs'>): string {
  if (lost === undefined) return 'all steps acknowledged after that one are lost; their number is unknown';
  const known = knownAgeMs === undefined ? 'and later steps may be lost as well' : `as known ${agoText(knownAgeMs)}`;
  if (lost > 0) return `at least ${lost} acknowledged ${lost === 1 ? 'step is' : 'steps are'} lost, ${known}`;
  const idle =
    idleMs === undefined || idleMs < idleMsMin ? '' : `; the agent had been idle for ${secondsOf(idleMs)} s then`;
  return `no acknowledged step is known to be lost, ${known}${idle}`;
}

const idleMsMin = 1_000;
const secondsOf = (ms: number): string => (ms / 1_000).toFixed(1);

/** Formats the age that a host's last report had when the host went silent. */
export const agoText = (ms: number): string => `${secondsOf(ms)} s before its host was missed`;

/** True if an accepted loss has superseded the agent's placement, so that it must be placed again. */
export const isSuperseded = ({
  placement,
  loss,
}: {
  placement?: { epoch: number } | undefined;
  loss?: AgentLoss | undefined;
}): boolean => loss !== undefined && placement !== undefined && placement.epoch < loss.index;
