import { healthScores, healthSigns } from './settings.ts';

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
