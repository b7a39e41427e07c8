import type { Settings } from '../../kernel/model/settings.ts';
import type { TaskResult } from '../../kernel/wire/message.ts';
import type { StepName } from '../model/branch.ts';
import type { StatePart, StepChanges } from '../model/state-change.ts';
import type { Source } from '../replication/replication.ts';
import type { StateBytes } from '../replication/state-bytes.ts';
import type { RecoveredState, RunningState } from '../replication/state-recovery.ts';
import type { ResultTable } from '../tasks/result-table.ts';
import type { StepDraft } from '../tasks/task-queue.ts';
import { AgentState } from './agent-state.ts';

/** The number of latest steps whose state checksums are kept. */
const checksumsMax = 1_024;

/** The task results that are kept beside the state. Replicas forget the results of steps before `resultsFrom`. */
interface Remembered {
  readonly results: ResultTable;
  readonly resultsFrom: number;
}

/** The history of an agent that runs here: its steps, the state after each, and the results of its tasks. */
export class AgentHistory implements Source {
  readonly state: AgentState;
  readonly #remembered: Remembered;
  /** Only for an autonomous agent: the states from which a branch could begin. */
  readonly #trail: StateTrail | undefined;
  /** Checksums of the states after the latest steps. */
  readonly #checksums = new Map<number, number>();
  #sequence = 0;
  /** The step of an earlier epoch from which this epoch continued. */
  #from: StepName | undefined;

  constructor(settings: Settings, remembered: Remembered, isAutonomous: boolean) {
    this.state = new AgentState(settings);
    this.#remembered = remembered;
    if (isAutonomous) this.#trail = new StateTrail();
  }

  get sequence(): number {
    return this.#sequence;
  }

  get from(): StepName | undefined {
    return this.#from;
  }

  /** Begins with the first state of a new agent: `own` after `chunks`. */
  begin(own: Uint8Array, version: number | undefined, chunks: readonly StatePart[]): void {
    this.state.begin(own, version, chunks);
    this.#checksums.clear();
    this.#note();
    this.#trail?.begin({ sequence: 0, state: this.state.all });
  }

  /** Continues from a step of an earlier epoch. Throws when the state cannot be read. */
  restore({ epoch, sequence, state }: RecoveredState): void {
    this.#sequence = sequence;
    this.#from = { epoch, sequence };
    this.state.takeOver(state, sequence);
    this.#checksums.clear();
    this.#note();
    this.#trail?.begin({ sequence, state: this.state.all });
  }

  /** Continues in a new epoch from the newest step, which was taken in `epoch`. */
  continueFrom(epoch: number): void {
    this.#from = { epoch, sequence: this.#sequence };
    this.#trail?.begin({ sequence: this.#sequence, state: this.state.all });
  }

  #note(): void {
    this.#checksums.set(this.#sequence, this.state.all.checksum);
    this.#checksums.delete(this.#sequence - checksumsMax);
  }

  /** The checksum of the state after a step; undefined when it is no longer kept. */
  checksumAt(sequence: number): number | undefined {
    return this.#checksums.get(sequence);
  }

  /** Adds the next step. */
  add(step: StepDraft, changes: StepChanges, durableSequence: number): TaskResult {
    this.#sequence += 1;
    this.state.apply(this.#sequence, changes);
    this.#note();
    const { results } = this.#remembered;
    const result = results.marked({ ...step, sequence: this.#sequence, valueDropped: step.valueDropped ?? false });
    results.add(result);
    this.#trail?.add({ sequence: this.#sequence, state: this.state.all }, durableSequence);
    return result;
  }

  /** The step from which a branch can begin: the newest one that is durable, so surely part of the agent's history. */
  base(epoch: number, durableSequence: number): RecoveredState | undefined {
    const step = this.#trail?.newestUpTo(durableSequence);
    const results = this.#remembered.results.all().filter(({ sequence }) => sequence <= (step?.sequence ?? 0));
    return step && { ...step, epoch, results };
  }

  /** The newest step, which was taken in `epoch`, for an instance that continues. */
  runningState(epoch: number): RunningState {
    return { ...this.newest(), epoch, results: this.all(), checksumAt: (sequence) => this.checksumAt(sequence) };
  }

  // ---- source of replication ----

  newest(): ReturnType<Source['newest']> {
    return { sequence: this.#sequence, state: this.state.all };
  }

  all(): TaskResult[] {
    return this.#remembered.results.all();
  }

  resultsFrom(): number {
    return this.#remembered.resultsFrom;
  }

  after(sequence: number): ReturnType<Source['after']> {
    const results = sequence === this.#sequence ? [] : this.#remembered.results.after(sequence);
    const changes = this.state.changesAfter(sequence);
    return results && changes && { results, changes };
  }
}

/** A step and the state after it. */
interface TrailStep {
  sequence: number;
  state: StateBytes;
}

const stepsMax = 1_024;

/**
 * The newest durable state of an agent, from which a branch can begin, and all states after it. The states share their
 * parts in memory. Above `stepsMax` steps, intermediate ones are dropped: a branch may then begin earlier than
 * necessary.
 */
export class StateTrail {
  #steps: TrailStep[] = [];

  /** Restarts the trail with one step. */
  begin(step: TrailStep): void {
    this.#steps = [step];
  }

  add(step: TrailStep, durableSequence: number): void {
    this.#forget(durableSequence);
    if (this.#steps.length >= stepsMax) this.#steps.splice(1, 1);
    this.#steps.push(step);
  }

  /** The newest step up to that sequence; undefined when there is none. */
  newestUpTo(durableSequence: number): TrailStep | undefined {
    this.#forget(durableSequence);
    const [first] = this.#steps;
    return first !== undefined && first.sequence <= durableSequence ? first : undefined;
  }

  #forget(durableSequence: number): void {
    const next = this.#steps.findIndex(({ sequence }) => sequence > durableSequence);
    const retainedFrom = (next === -1 ? this.#steps.length : next) - 1;
    if (retainedFrom > 0) this.#steps = this.#steps.slice(retainedFrom);
  }
}
