import type { JournalLimits } from '../../../../node/features/flows/journal/journal.ts';
import type { Run } from '../../../../node/features/flows/journal/run.ts';
import { Views } from '../../../../node/features/flows/journal/views.ts';
import type { Answers } from '../../../../node/features/flows/model/requests.ts';
import { Violation } from '../../../engine/checker.ts';
import { journalOf } from '../../../world/oracle/written.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { scriptedFlows } from '../script.ts';

/** A limit is not checked at every record. Apart from the inputs of calls, runs pass it by about 1 kB. */
const slackBytes = 3_000;
/** A run that has reached its limit still ends, cancels its calls, hears from them, and is retried. */
const endedSlackBytes = 8_000;

/**
 * The runs of an agent stay within the limits of its journal, and a start is refused only by a full agent. The checker
 * restores the agent's state itself, so it does not rely on the agent's own sums.
 */
export class BoundedJournal implements FlowChecker {
  readonly name = 'anytime-bounded-journal';
  readonly #limits: JournalLimits;
  readonly #inputBytesMax: () => number;

  /** `inputBytesMax`: the size of the largest input so far. A call writes it twice, after the limits were checked. */
  constructor(limits: JournalLimits, inputBytesMax = () => 0) {
    this.#inputBytesMax = inputBytesMax;
    this.#limits = limits;
  }

  grown({ agent, state }: FactOf<'grown'>): void {
    const { runBytesMax, operationsMax, unfinishedBytesHardMax } = this.#limits;
    const runs = runsIn(agent, state);
    const callBytes = 2 * this.#inputBytesMax();
    for (const { id, bytes, operations, end } of runs) {
      if (bytes > runBytesMax + callBytes + (end === undefined ? slackBytes : endedSlackBytes))
        throw new Violation(this.name, `${id} takes ${bytes} bytes at ${agent}, and the limit is ${runBytesMax}`);
      // The questions of a budget are not the function's operations.
      const count = operations
        .values()
        .filter(({ approval }) => !approval?.isForBudget)
        .toArray().length;
      if (count > operationsMax)
        throw new Violation(this.name, `${id} has ${count} operations, and the limit is ${operationsMax}`);
    }
    const bytes = unfinishedBytesOf(runs);
    if (bytes > unfinishedBytesHardMax + callBytes + slackBytes)
      throw new Violation(
        this.name,
        `the unfinished runs of ${agent} take ${bytes} bytes, and the limit is ${unfinishedBytesHardMax}`,
      );
  }

  full({ agent, state }: FactOf<'full'>): void {
    const [bytes, bytesMax] = [unfinishedBytesOf(runsIn(agent, state)), this.#limits.unfinishedBytesMax];
    if (bytes <= bytesMax)
      throw new Violation(
        this.name,
        `${agent} refuses a start, and its unfinished runs take ${bytes} of ${bytesMax} bytes`,
      );
  }
}

const runsIn = (agent: string, state: Uint8Array): Run[] => [...journalOf(agent, state).runs.values()];

const unfinishedBytesOf = (runs: readonly Run[]): number =>
  runs.reduce((sum, { end, bytes }) => (end === undefined ? sum + bytes : sum), 0);

/** A journal lists the code of each of its runs among its blobs, since a sweep removes what no list has. */
export class ListedBlobs implements FlowChecker {
  readonly name = 'anytime-blobs-listed';

  grown({ agent, state }: FactOf<'grown'>): void {
    const journal = journalOf(agent, state);
    const { blobs } = new Views(journal, () => undefined).answer({ kind: 'blobs' }) as Answers['blobs'];
    for (const { id, start } of journal.runs.values()) {
      if (!blobs.includes(start.code.blob)) throw new Violation(this.name, `${agent} does not list the code of ${id}`);
    }
  }
}

/**
 * An agent says that it has no such run only from a state whose restore does not bring the run back. The checker restores
 * that state itself, so it needs no crash at the right moment.
 */
export class StaysForgotten implements FlowChecker {
  readonly name = 'anytime-stays-forgotten';

  denied({ agent, run, to, state }: FactOf<'denied'>): void {
    if (journalOf(agent, state).runs.has(run))
      throw new Violation(this.name, `${agent} tells ${to} that ${run} is gone, and a restart would bring it back`);
  }
}

/** The executors of an agent have no more runs of a flow than its `parallel` allows. */
export class WithinParallel implements FlowChecker {
  readonly name = 'anytime-within-parallel';

  executing({ at, flows }: FactOf<'executing'>): void {
    const count = flows.filter((flow) => flow === 'narrow').length;
    if (count > scriptedFlows.narrow.parallel)
      throw new Violation(this.name, `${at.agent} executes ${count} runs of narrow at a time on ${at.node}`);
  }
}
