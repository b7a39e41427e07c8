import type { NodeId } from '../../node/core/wire/message.ts';

/** The nodes that are healed while the faults of all others are permanent. */
export interface Majority {
  readonly nodes: readonly NodeId[];
  /** Whether these nodes alone can recover an agent's state and run the agent. */
  canRun(agent: string): boolean;
}

/** Progress that a majority owes to a client. */
export interface Demand {
  what: string;
  /** The run asks this regularly, and the client sends its requests from here, so that they end with the wait. */
  isMet(): boolean;
}

/** Clients that must get on in a majority. Each call returns demands that only new work can meet. */
export interface Demanding {
  demands?(majority: Majority): Demand[];
}

/** One try to meet a demand. After `done(false)` another one follows. */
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
