import type { Operation, Outcome } from '../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { toBytes } from '../../node/lib/text.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';
import { ttlMs } from './clients.ts';
import type { Ledger } from './oracle/ledger.ts';

/** The nodes that are healed while the faults of all others are permanent. */
export interface Majority {
  readonly nodes: readonly NodeId[];
  /** Whether these nodes alone can recover an agent's state and run the agent. */
  canRun(agent: string): boolean;
}

/** A majority that also tells the agents without capacity from those without a state. */
export interface MajorityWithStates extends Majority {
  /** Whether these nodes alone can recover an agent's state. */
  hasState(agent: string): boolean;
}

/** The members outside of a majority that the log has not declared dead: a part of the majority may still hear them. */
export const livingOutside = ({ members }: Pick<Ledger, 'members'>, nodes: readonly NodeId[]): NodeId[] =>
  [...members].flatMap(([node, { membership }]) => (membership === 'alive' && !nodes.includes(node) ? [node] : []));

/** Progress that a majority owes to a client. */
export interface Demand {
  readonly what: string;
  /** Whether the second round leaves the demand out, because it costs much or may take longer than that round. */
  readonly isOnce?: true;
  /** The run asks this regularly, and the client sends its requests from here, so that they end with the wait. */
  isMet(): boolean;
}

/** Clients whose requests a majority must serve alone. Each call returns demands that only new work can meet. */
export interface Demanding {
  demands?(majority: Majority): Demand[];
}

/** Clients whose long operations a majority must finish alone, also those that began during the faults. */
export interface Finishing {
  /** These demands may take minutes. They are made last, one after the other. */
  lastDemands?(majority: MajorityWithStates): Demand[];
}

/** One attempt to meet a demand. After `done(false)` another one follows. */
export type Attempt = (done: (isMet: boolean) => void) => void;

/**
 * A demand that makes one attempt after the other while it is owed. It may become owed late: a node outside of the
 * majority may still give back the state of an agent.
 */
export function demandOf(what: string, attempt: Attempt, isOwed = (): boolean => true): Demand {
  let state: 'due' | 'open' | 'met' = 'due';
  return {
    what,
    isMet() {
      if (state === 'met' || !isOwed()) return true;
      if (state === 'due') {
        state = 'open';
        attempt((isMet) => (state = isMet ? 'met' : 'due'));
      }
      return false;
    },
  };
}

/** A demand that sends nothing. `whatWaits` names something that has yet to happen, if there is anything. */
export function noneWaits(whatWaits: () => string | undefined): Demand {
  return {
    get what() {
      return whatWaits() ?? '';
    },
    isMet: () => whatWaits() === undefined,
  };
}

/** Repeats `first` until it succeeds, and from then on `second`. */
export function inTurn(first: Attempt, second: Attempt): Attempt {
  let isFirstMet = false;
  return (done) => {
    if (isFirstMet) return second(done);
    first((isMet) => {
      isFirstMet = isMet;
      if (isMet) second(done);
      else done(false);
    });
  };
}

/** One demand, for the first round only. Each step begins when the one before is met or not owed. */
export function inOrder(steps: readonly Demand[]): Demand {
  let at = 0;
  return {
    isOnce: true,
    get what() {
      return steps[at]?.what ?? '';
    },
    isMet() {
      while (steps[at]?.isMet()) at += 1;
      return at === steps.length;
    },
  };
}

/** Attempts that consist of one request to any node of the majority. */
export interface Requests {
  ask(operation: Operation, isMet?: (outcome: Outcome) => boolean): Attempt;
  /** The agent must acknowledge a new task with an empty object as its payload. */
  task(agent: string): Attempt;
}

/** Time before an unmet request is repeated, ms. */
const pauseMs = 200;

/** Returns the attempts of a client whose choices come from `random`. */
export function requestsTo(world: World, random: Random, { nodes }: Majority): Requests {
  const ask: Requests['ask'] =
    (operation, isMet = ({ ok }) => ok) =>
    (done) =>
      world.request(random.pick(nodes), operation, ({ outcome }) => {
        if (outcome !== undefined && isMet(outcome)) done(true);
        else world.timeline.after(pauseMs, () => done(false));
      });
  const task: Requests['task'] = (agent) => (done) =>
    ask({ type: 'task', agent, task: `demanded-${Math.round(world.nowMs)}`, payload: toBytes('{}'), ttlMs })(done);
  return { ask, task };
}
