import { type Checker, Violation } from '../../engine/checker.ts';
import type { CounterState } from '../../world/counter.ts';
import type { Command, CommandLog, CommandResult } from '../../world/operators.ts';
import type { AcceptedLosses, WentBack } from '../../world/oracle/accepted-losses.ts';
import { History, type HistoryLimits, type Judgement } from './history.ts';
import { counterModel, type NamesOutput, namesModel, progressOf } from './models.ts';

/** Request of a client to an agent, and its result. */
export type ClientInput = { type: 'task'; serial: number } | { type: 'read' };

export type ClientOutput = { type: 'task'; total: number } | { type: 'failed' } | ({ type: 'read' } & CounterState);

/** Is told of all requests and results of clients, for checkers that need the whole history. */
export interface ClientLog {
  called(agent: string, client: string, input: ClientInput, atMs: number): number;
  returned(id: number, output: ClientOutput, atMs: number): void;
  /** The outcome will never be known. */
  unknown(id: number): void;
  /** A task may take effect twice at that agent without a bug: the history of the agent is not checked. */
  leaveOut(agent: string): void;
}

const limits: HistoryLimits = { operationsMax: 5_000, statesMax: 200_000 };

/**
 * All answers to clients and operators fit one order, in which each operation takes effect at one moment between its
 * call and its answer (Herlihy and Wing 1990). Each agent and each agent name is judged alone.
 */
export class Linearizable implements Checker {
  readonly name = 'eventually-linearizable';
  readonly #agents = new History(counterModel, limits);
  readonly #names = new History(namesModel, limits);
  readonly #nowMs: () => number;
  /** Histories without a complete verdict: the search reached its limit, or the recording has `stopped`, and why. */
  readonly undecided: { what: string; stopped: string | undefined; isSearched: boolean }[] = [];

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /**
   * Agents that may have been given a task twice: the sender gave it in steps that an accepted loss discarded, and
   * then again.
   */
  readonly #leftOut = new Set<string>();

  /** Losses that operators accepted. Answers from discarded steps do not count. */
  losses: Pick<AcceptedLosses, 'isLost' | 'goesOnMs'> | undefined;

  /** Records that an operator let an agent continue from an earlier state. */
  goBack(agent: string, to: WentBack | undefined): void {
    const counted = to?.counted ?? new Map<number, number>();
    const from = to && progressOf(to.state.total, counted);
    this.#agents.goBack(agent, from, (input) => input.type === 'task' && counted.has(input.serial));
  }

  /** Whether an answer may come from steps that an accepted loss discarded. */
  #isVoid(id: number, output: ClientOutput): boolean {
    const { key: agent = '', operation } = this.#agents.waiting(id) ?? {};
    if (operation === undefined || this.losses === undefined) return false;
    const { input, calledMs } = operation;
    if (output.type === 'task')
      return input.type === 'task' && this.losses.isLost(agent, `task-${input.serial}`, output.total);
    return calledMs < this.losses.goesOnMs(agent);
  }

  readonly clients: ClientLog = {
    called: (agent, client, input: ClientInput, atMs) => this.#agents.called(agent, client, input, atMs),
    returned: (id, output: ClientOutput, atMs) =>
      this.#isVoid(id, output) ? this.#agents.unknown(id) : this.#agents.returned(id, output, atMs),
    unknown: (id) => this.#agents.unknown(id),
    leaveOut: (agent) => void this.#leftOut.add(agent),
  };

  readonly commands: CommandLog = {
    called: (name, command: Command) => this.#names.called(name, 'operator', command, this.#nowMs()),
    returned: (id, result) => {
      const output = outputOf(result);
      this.#names.returned(id, output, this.#nowMs());
    },
    unknown: (id) => this.#names.unknown(id),
  };

  finish(): void {
    for (const agent of this.#agents.keys) {
      if (!this.#leftOut.has(agent)) this.#judge(`tasks and reads of ${agent}`, this.#agents.check(agent));
    }
    for (const name of this.#names.keys) this.#judge(`commands about ${name}`, this.#names.check(name));
  }

  #judge(what: string, { verdict, evidence, stopped }: Judgement<unknown, unknown>): void {
    if (verdict === 'violation') throw new Violation(this.name, `${what} cannot have happened one by one: ${evidence}`);
    if (verdict === 'undecided' || stopped !== undefined)
      this.undecided.push({ what, stopped, isSearched: verdict !== 'undecided' });
  }
}

/**
 * The result for the names model. Operators repeat a request until its outcome is known; an error that has nothing
 * to do with the name counts as a refusal.
 */
function outputOf(result: CommandResult): NamesOutput {
  return result === 'ok' || result === 'agentExists' || result === 'agentUnknown' ? result : 'refused';
}
