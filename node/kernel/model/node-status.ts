import type { PlanToApply } from '../../agents/model/plan.ts';
import type { NodeId } from '../wire/message.ts';
import { healthScores, healthSigns } from './settings.ts';

/** A node that is being emptied of agents, replicas of state, leadership and needed votes. */
export interface Drain {
  /** Log index of the decision that began the drain or changed its deadline. */
  since: number;
  /** Time within which the drain should end, ms; undefined: no deadline. */
  deadlineMs: number | undefined;
  /** An operator requested the drain: it continues after a restart of the node. */
  asked: boolean;
  /** The present process of the node was asked to stop: the node leaves when the drain is done or overdue. */
  stopping: boolean;
  /** What the drain waited for when its deadline passed; the drain continues all the same. */
  overdue: string[] | undefined;
  /** Nothing is left on the node that others need or could take. */
  done: boolean;
}

/** Log commands about drains. */
export type DrainCommand =
  | {
      kind: 'drainBegin';
      node: NodeId;
      /** Number of the start that was asked to stop; undefined when an operator requested the drain. */
      boot: number | undefined;
      deadlineMs: number | undefined;
      /** Targets of the node's agents, if the drain carries out a plan. */
      plan?: PlanToApply | undefined;
    }
  | { kind: 'drainUndo'; node: NodeId }
  | { kind: 'drainOverdue'; node: NodeId; since: number; waitsFor: string[] }
  | { kind: 'drainDone'; node: NodeId; since: number; kept: string[] };

/** Progress of a drain, for people and programs. */
export interface DrainView {
  stopping: boolean;
  deadlineMs: number | undefined;
  overdue: boolean;
  done: boolean;
  /** Agents that are still on the node, or on their way from it. */
  agents: number;
  /** Other agents whose state the node keeps until other nodes have a replica. */
  states: number;
  /** What the drain waits for and why; empty when nothing is left. */
  waitsFor: string[];
  /**
   * Replicas that stay on the node because they are no longer needed and no other node could take them, and forks that
   * no other node keeps.
   */
  kept: string[];
}

/** Why a node's process ended, as the node itself reported. */
export interface ExitReason {
  /** Exit code: see docs/operate/runbooks.md. */
  code: number;
  reason: string;
  /** Wall clock of that node, ms since 1970. */
  endedMs: number;
}

/**
 * Log command that only records the reason, for people. `start`: the process that ended; empty when the cluster never
 * admitted it.
 */
export interface ExitReasonCommand extends ExitReason {
  kind: 'nodeEnded';
  node: NodeId;
  start: string;
}

export const exitReasonLengthMax = 500;

/** Measurements from which the leader computes a node's health; 0 is the best value of each. */
export type Signs = { [S in keyof typeof healthSigns]: number };

export interface Score {
  /** 0 to 100; higher is better. */
  score: number;
  /** Causes of lost points, the worst first; empty when there are none. */
  why: string;
}

/** Health of a node, for people and programs. */
export interface HealthView {
  /** 0 to 100; higher is better. */
  score: number;
  /** Since when the node is degraded and gets no new agents, ms since 1970; undefined: it is not degraded. */
  degradedSinceMs: number | undefined;
  /** Causes of lost points; empty when there are none. */
  reason: string;
}

const ms = (value: number): string => `${Math.round(value)} ms`;

const texts: { [S in keyof Signs]: (value: number) => string } = {
  answer: (value) => `it answers after ${ms(value)}`,
  loop: (value) => `its event loop is ${ms(value)} late`,
  write: (value) => `its disk takes ${ms(value)}`,
  busy: (value) => `${Math.round(value * 100)} % of its cores are in use`,
  restarts: (value) => `it started again ${value} times in ${healthScores.restartsWithinMs / 60_000} minutes`,
  failures: (value) => `${value} agents in a row did not start there`,
};

/** Score that a node would have without load: counts only the restarts and failed starts. */
export const scoreWithoutLoad = ({ restarts, failures }: Signs): number =>
  healthOf({ answer: 0, loop: 0, write: 0, busy: 0, restarts, failures }).score;

/**
 * Computes the health score. Each sign costs points independently, so several mediocre values weigh as much as one bad
 * value.
 */
export function healthOf(signs: Signs): Score {
  const against = (Object.keys(healthSigns) as (keyof Signs)[])
    .map((sign) => {
      const { calm, worst, points } = healthSigns[sign];
      const share = Math.min(1, Math.max(0, (signs[sign] - calm) / (worst - calm)));
      return { points: share * points, text: texts[sign](signs[sign]) };
    })
    .filter(({ points }) => points > 0)
    .sort((a, b) => b.points - a.points);
  const lost = against.reduce((sum, { points }) => sum + points, 0);
  return {
    score: Math.max(0, Math.round(healthScores.most - lost)),
    why: against.map(({ text }) => text).join(', '),
  };
}
