import { Violation, WorldFailure } from '../engine/checker.ts';
import type { World } from './world.ts';

export interface Broken {
  /** The checker that found the violation; `crash` when the code threw an error instead. */
  checker: string;
  /** The invariant and what was observed instead. */
  what: string;
  /** Virtual time, ms. */
  atMs: number;
  /** Present if the time and the nodes are those of a cluster that was restored from a backup. Its time begins at 0. */
  cluster?: 'restored';
  crash: boolean;
  /**
   * The last events and effects of the nodes concerned, oldest first, by node; `world`: faults and other actions of the
   * world.
   */
  lastEvents: Record<string, string[]>;
  /** Stack trace of a crash. */
  stack?: string;
}

/** Result of a run. */
export interface Verdict {
  seed: string;
  ok: boolean;
  /** Rolling hash of everything that happened. */
  hash: string;
  /** Number of recorded steps. */
  steps: number;
  virtualMs: number;
  counts: Record<string, number>;
  violation?: Broken;
}

/** The result of a run that has ended. */
export const verdictOf = (seed: string, world: World, counts: Verdict['counts'], violation?: Broken): Verdict => ({
  seed,
  ok: violation === undefined,
  hash: world.trace.hash(),
  steps: world.trace.count,
  virtualMs: Math.round(world.nowMs),
  counts,
  ...(violation && { violation }),
});

/** Describes the cause of a failed run: a violation, or an error that the code threw. `nodes`: those in the trace. */
export function brokenBy(error: unknown, world: World, nodes = world.nodes): Broken {
  const failure = error instanceof WorldFailure ? error : world.failure(String(error), error);
  const cause = failure.cause ?? error;
  const message = cause instanceof Error ? cause.message : String(cause);
  const what = cause instanceof Violation ? message.slice(cause.checker.length + ': '.length) : message;
  const common = { atMs: Math.round(world.nowMs), lastEvents: lastEventsOf(world, nodes, what) };
  if (cause instanceof Violation) return { checker: cause.checker, what, crash: false, ...common };
  const stack = cause instanceof Error ? cause.stack : undefined;
  return { checker: 'crash', what, crash: true, ...common, ...(stack !== undefined && { stack }) };
}

/** Returns the last events of the nodes that the violation names, or of the first nodes when it names none. */
function lastEventsOf(world: World, nodes: readonly string[], what: string): Record<string, string[]> {
  const named = nodes.filter((node) => new RegExp(`\\b${node}\\b`).test(what));
  const concerned = named.length > 0 ? named.slice(0, nodesShownMax) : nodes.slice(0, nodesShownMax);
  return Object.fromEntries(['world', ...concerned].map((who) => [who, world.trace.last(who, linesShown)]));
}

const nodesShownMax = 6;
const linesShown = 25;
