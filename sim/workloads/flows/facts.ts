import type { CommandResult } from '../../../node/features/flows/model/requests.ts';
import type { EventPage, RunDetail } from '../../../node/features/flows/model/views.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Rows } from '../../../node/lib/rows/rows.ts';
import type { Told } from './border.ts';

/** The instance of a flow agent whose executor did something. `version`: that of the executor's code. */
export interface Place {
  node: NodeId;
  agent: string;
  epoch: number;
  version: number;
  wallMs: number;
}

/**
 * What functions, services and users have seen. Values from the outside carry a **mark** such as `<17>`, which occurs once
 * in a simulation, so a checker can follow each one.
 */
export type Fact =
  | (Told & { at: Place })
  /** A task has added these records to the rows of an agent, each behind the serial number of its run. */
  | { type: 'stored'; agent: string; text: string }
  /** An agent answers that it has no such run. `rows`: its rows after the steps that the answer waits for. */
  | { type: 'denied'; agent: string; run: string; to: string; rows: Rows }
  /** An agent has written a good deal since the last such fact. */
  | { type: 'grown'; agent: string; rows: Rows }
  /** A planned move or upgrade stops an instance. `woundDownMs`: the time since it was first asked to wind down, or 0. */
  | { type: 'switched'; agent: string; node: NodeId; openCalls: number; woundDownMs: number }
  /** An executor gets a run. `flows`: that of each run which the executors of the instance have now. */
  | { type: 'executing'; at: Place; flows: string[] }
  | { type: 'tried'; at: Place; step: string; key: string }
  /** A step may return this value. */
  | { type: 'produced'; step: string; value: string }
  /**
   * `request` is the same in each attempt of a step, until one has failed for good. `answer`: the mark of this call.
   * `lostTokens`: what a budget has to count for the call if its host dies.
   */
  | { type: 'paid'; at: Place; step: string; request: string; answer: string; tokens: number; lostTokens: number }
  /** From now on, a journal counts at most this much for the reservation of a call if its host dies. */
  | { type: 'atRisk'; step: string; answer: string; lostTokens: number }
  /** The cost of an answer that a budget has cut short is durable. */
  | { type: 'cutCounted'; step: string; answer: string; tokens: number }
  /** The journal has confirmed to the gateway that the answer is checkpointed. */
  | { type: 'answerKept'; at: Place; step: string; request: string; tokens: number; answer: string }
  /** The gateway gives a step an answer from the journal. */
  | { type: 'answerReused'; at: Place; request: string; answer: string }
  /** `known`: the highest position that any reader of the run had when this one asked. */
  | { type: 'read'; agent: string; run: string; after: number; known: number; page: EventPage }
  | { type: 'answerAccepted'; action: string; answer: string }
  /** A person allows a run its budget once more. `occasion` is the same if the request is repeated. */
  | { type: 'raised'; run: string; occasion: string }
  /** An operator retries a run that did not end at its budget. */
  | { type: 'resumed'; run: string }
  | { type: 'cancelSent'; run: string }
  | { type: 'cancelAnswered'; run: string; result: CommandResult }
  /** An executor has crashed with these runs. */
  | { type: 'crashed'; runs: string[] }
  /** A user finds that the run has ended, in whatever way. */
  | { type: 'ended'; detail: RunDetail }
  | { type: 'succeeded'; detail: RunDetail }
  | { type: 'deleted'; run: string }
  | { type: 'forgotten'; agent: string; run: string };

export type FactOf<T extends Fact['type']> = Extract<Fact, { type: T }>;

/** Has a method for each kind of fact that it judges, and throws a `Violation` at the fact that breaks a guarantee. */
export type FlowChecker = { readonly name: string } & { [T in Fact['type']]?: (fact: FactOf<T>) => void };

/** Gives a fact to each checker that judges its kind. */
export function tellAll(checkers: readonly FlowChecker[], fact: Fact): void {
  for (const checker of checkers) (checker[fact.type] as ((fact: Fact) => void) | undefined)?.(fact);
}

export const marksIn = (text: string): string[] => text.match(/<\d+>/g) ?? [];

/** The value that a user sends for an event. */
export const eventValueOf = (action: string): string => JSON.stringify(`sent for ${action}`);
