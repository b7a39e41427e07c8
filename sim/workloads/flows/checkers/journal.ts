import { countsOf, headOf, indexKeysOf } from '../../../../node/features/flows/journal/head.ts';
import type { JournalLimits } from '../../../../node/features/flows/journal/journal.ts';
import { keyIn, spaces } from '../../../../node/features/flows/journal/layout.ts';
import { queueOf } from '../../../../node/features/flows/journal/run.ts';
import { Views } from '../../../../node/features/flows/journal/views.ts';
import type { Answers } from '../../../../node/features/flows/model/requests.ts';
import { allKeys } from '../../../../node/lib/rows/rows.ts';
import { partsOf } from '../../../../node/lib/rows/tuple.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { Violation } from '../../../engine/checker.ts';
import { journalOf } from '../../../world/oracle/written.ts';
import type { FactOf, FlowChecker } from '../facts.ts';
import { scriptedFlows } from '../script.ts';

/** A limit is not checked at every record. Apart from the inputs of calls, runs pass it by about 1 kB. */
const slackBytes = 3_000;
/** A run that has reached its limit still ends, cancels its calls, hears from them, and is retried. */
const endedSlackBytes = 8_000;

type Limits = Pick<JournalLimits, 'runBytesMax' | 'operationsMax'>;

/** The runs of an agent stay within their limits. The checker replays them itself. */
export class BoundedJournal implements FlowChecker {
  readonly name = 'anytime-bounded-journal';
  readonly #limits: Limits;
  readonly #inputBytesMax: () => number;

  /** `inputBytesMax`: the size of the largest input so far. A call writes it twice, after the limits were checked. */
  constructor(limits: Limits, inputBytesMax = () => 0) {
    this.#inputBytesMax = inputBytesMax;
    this.#limits = limits;
  }

  grown({ agent, rows }: FactOf<'grown'>): void {
    const { runBytesMax, operationsMax } = this.#limits;
    const runs = journalOf(agent, rows).runs.values();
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
  }
}

const unindexed = new Set<string>([spaces.head, spaces.counter, spaces.cursor, spaces.spent, spaces.values]);

/** Heads, indexes and counters are what the records of the runs add up to, and no removed run has left a row. */
export class RightIndexes implements FlowChecker {
  readonly name = 'anytime-right-indexes';

  grown({ agent, rows }: FactOf<'grown'>): void {
    const journal = journalOf(agent, rows);
    const fail = (what: string): never => {
      throw new Violation(this.name, `${agent} has ${what}`);
    };
    const [keys, records, counts] = [new Set<string>(), new Set<number>(), new Map<string, number>()];
    const count = (key: string, amount: number): unknown => counts.set(key, (counts.get(key) ?? 0) + amount);
    for (const run of journal.runs.values()) {
      const head = headOf(run);
      if (JSON.stringify(head) !== JSON.stringify(journal.runs.head(run.id)) || queueOf(run) !== run.queue?.name)
        fail(`a head of ${run.id} that does not follow from its records`);
      records.add(run.serial);
      for (const key of indexKeysOf(run.id, head).keys()) keys.add(key);
      for (const [kind, name, amount] of countsOf(head)) count(keyIn('counter', kind, name), amount);
      for (const { child } of run.end ? [] : run.open()) if (child) count(keyIn('counter', 'calls', child.agent), 1);
    }
    for (const { key, value } of journal.rows.scan(allKeys)) {
      const [space = '', parts] = [key[0], partsOf(key, 1)];
      if (space === spaces.counter && (parts[0] !== 'agent' || parts[1] === 'owed'))
        count(key, -Number(fromBytes(value)));
      const isOwned =
        space === spaces.records ? records.has(parts[0] as number) : unindexed.has(space) || keys.delete(key);
      if (!isOwned && space === space.toLowerCase()) fail(`the row ${space} ${parts}, which belongs to no run`);
    }
    for (const key of keys) fail(`no index row ${key[0]} ${partsOf(key, 1)}`);
    for (const [key, missing] of counts)
      if (missing !== 0) fail(`a counter ${partsOf(key, 1)} that is off by ${-missing}`);
  }
}

/** A journal lists the code of each run that may still execute among its blobs, since a sweep removes what no list has. */
export class ListedBlobs implements FlowChecker {
  readonly name = 'anytime-blobs-listed';

  grown({ agent, rows }: FactOf<'grown'>): void {
    const journal = journalOf(agent, rows);
    const { blobs } = new Views(journal).answer({ kind: 'blobs' }) as Answers['blobs'];
    for (const { id, start, end } of journal.runs.values()) {
      if (end?.status !== 'succeeded' && !blobs.includes(start.code.blob))
        throw new Violation(this.name, `${agent} does not list the code of ${id}`);
    }
  }
}

/**
 * An agent says that it has no such run only from rows of which a restart does not bring the run back. The checker
 * reads them itself, so it needs no crash at the right moment.
 */
export class StaysForgotten implements FlowChecker {
  readonly name = 'anytime-stays-forgotten';

  denied({ agent, run, to, rows }: FactOf<'denied'>): void {
    if (journalOf(agent, rows).find(run) !== undefined)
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
