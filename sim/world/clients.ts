import type { Operation, OperationOf, Outcome } from '../../node/kernel/interface/operation.ts';
import type { ErrorCode } from '../../node/kernel/model/errors.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { Violation } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';

/**
 * Errors after which a user repeats a request under the same id: the request had no effect, or its effect is unknown.
 */
export const retried: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'leaderUnknown',
  'notLeader',
  'notMember',
  'backlogFull',
  'deadlineExceeded',
  'outcomeUnknown',
  'agentNotReady',
  'agentPending',
  'agentPaused',
  'diskFull',
]);

/** The request that deploys `count` simulated agents of a type. The agents are named after it. */
export const deploymentOf = (type: string, count: number, holders: number): OperationOf<'deploy'> => ({
  type: 'deploy',
  request: `deploy-${type}`,
  agentType: type,
  source: 'simulated',
  name: type,
  count,
  strategy: 'least_loaded',
  capabilities: [],
  holders,
});

/** Time to live of each task, ms. */
export const ttlMs = 3_000;
/** Any other request is repeated when it has no answer within this time, ms. */
export const requestTimeoutMs = 17_000;

type Done = (outcome: Outcome, attempts: number) => void;

interface Caller {
  done: Done;
  isWanted?: () => boolean;
}

interface RetryingClientInit {
  world: World;
  random: Random;
  askedAgain: ReadonlySet<ErrorCode>;
  /** The entry nodes that the client may use; undefined: all nodes. */
  entryNodes(): readonly NodeId[] | undefined;
}

/** A client that sends an operation to one node after another until the outcome is final. */
export class RetryingClient {
  readonly #init: RetryingClientInit;

  constructor(init: RetryingClientInit) {
    this.#init = init;
  }

  /** `done` also gets the number of attempts. The first attempt goes to `firstNode`, if that is given and runs. */
  ask(operation: Operation, done: Done, firstNode?: NodeId): void {
    this.#attempt(operation, { done }, 1, firstNode);
  }

  /** Runs the world until the outcome is final. If that takes longer than `withinMs`, it is a violation of `checker`. */
  awaitOutcome(operation: Operation, withinMs: number, checker: string): Outcome {
    const outcomes: Outcome[] = [];
    this.ask(operation, (outcome) => outcomes.push(outcome));
    this.#init.world.runUntil(() => outcomes.length > 0, withinMs, `an answer to ${operation.type}`, checker);
    return outcomes[0] as Outcome;
  }

  /** Like `ask`, but once `isWanted` is false nothing more is sent, and `done` is not called. */
  askWhile(isWanted: () => boolean, operation: Operation, done: Done): void {
    this.#attempt(operation, { done, isWanted }, 1);
  }

  #attempt(operation: Operation, caller: Caller, attempts: number, wanted?: NodeId): void {
    const { done, isWanted = () => true } = caller;
    if (!isWanted()) return;
    const { world, random, askedAgain, entryNodes } = this.#init;
    let over = false;
    const again = (more: object = {}): void => {
      if (over) return;
      over = true;
      const request = { ...operation, ...more };
      world.timeline.after(random.between(30, 250), () => this.#attempt(request, caller, attempts + 1));
    };
    const there = (entryNodes() ?? world.nodes).filter((node) => world.host(node).state !== 'off');
    if (there.length === 0) return again();
    world.request(there.find((node) => node === wanted) ?? random.pick(there), operation, ({ outcome }) => {
      if (over || !isWanted()) return;
      if (outcome === undefined || (!outcome.ok && askedAgain.has(outcome.error.code))) return again();
      // Other faults ended the instances that ran the task, so a retry can succeed.
      if (!outcome.ok && outcome.error.code === 'taskSetAside') return again({ retry: `wish-${attempts}` });
      // The user agrees to lose what the refusal names, such as the unknown work of an agent without a host.
      if (!outcome.ok && outcome.error.code === 'workUnfinished') return again({ force: true });
      over = true;
      done(outcome, attempts);
    });
    world.timeline.after(operation.type === 'task' ? ttlMs + 1_000 : requestTimeoutMs, () => again());
  }
}

/** Errors that no well-formed request deserves, whatever fails. */
const defects: ReadonlySet<ErrorCode> = new Set<ErrorCode>(['internal', 'bodyMalformed']);

/** Throws a violation of `checker` if a node answers with an error that is a defect. */
export function expectNoDefect(checker: string, node: NodeId, { type }: Operation, outcome: Outcome | undefined): void {
  if (outcome?.ok === false && defects.has(outcome.error.code))
    throw new Violation(checker, `${node} answers ${type} with: ${outcome.error.message}`);
}

/** `done` is not called if no node runs, or if the node does not answer. */
export type AskOnce = (operation: Operation, done?: (outcome: Outcome) => void) => void;

/** Returns a function that sends an operation once, to any node that runs. `checker` reports an error that is a defect. */
export function askingOnce(world: World, random: Random, checker: string): AskOnce {
  return (operation, done) => {
    const { running } = world;
    if (running.length === 0) return;
    world.request(random.pick(running), operation, ({ node, outcome }) => {
      expectNoDefect(checker, node, operation, outcome);
      if (outcome !== undefined) done?.(outcome);
    });
  };
}
