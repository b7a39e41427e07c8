/** A value of a metric, with the labels that distinguish it from the others. */
export interface MetricValue {
  value: number;
  labels?: Readonly<Record<string, string>>;
}

/** How often a measured value fell below each of some bounds. */
export interface Distribution {
  /** Each upper bound with the number of values up to it, in ascending order. */
  buckets: readonly (readonly [bound: number, count: number])[];
  sum: number;
  count: number;
}

/** A metric as monitoring systems read it, after the data model of Prometheus. */
export type Metric = { name: string; help: string } & (
  | { type: 'counter' | 'gauge'; values: readonly MetricValue[] }
  | { type: 'histogram'; value: Distribution }
);

/** A metric that has one value now. */
export const gauge = (name: string, help: string, value: number | boolean): Metric => ({
  name,
  help,
  type: 'gauge',
  values: [{ value: Number(value) }],
});

/** A metric that only grows while the process runs. */
export const counter = (name: string, help: string, values: number | readonly MetricValue[]): Metric => ({
  name,
  help,
  type: 'counter',
  values: typeof values === 'number' ? [{ value: values }] : values,
});

export const histogram = (name: string, help: string, value: Distribution): Metric => ({
  name,
  help,
  type: 'histogram',
  value,
});

/** One value for each entry of a record, whose key becomes the value of a label. */
export const labelled = (label: string, values: Readonly<Record<string, number>>): MetricValue[] =>
  Object.entries(values).map(([key, value]) => ({ value, labels: { [label]: key } }));

/** Upper bounds in seconds: from an answer out of memory to a request that timed out. */
const bounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];

/** Counts durations by size. */
export class Histogram {
  readonly #counts = bounds.map(() => 0);
  #sum = 0;
  #count = 0;

  observe(ms: number): void {
    const seconds = ms / 1_000;
    this.#sum += seconds;
    this.#count += 1;
    const at = bounds.findIndex((bound) => seconds <= bound);
    if (at !== -1) this.#counts[at] = (this.#counts[at] ?? 0) + 1;
  }

  value(): Distribution {
    let upTo = 0;
    const buckets = bounds.map((bound, at) => {
      upTo += this.#counts[at] ?? 0;
      return [bound, upTo] as const;
    });
    return { buckets, sum: this.#sum, count: this.#count };
  }
}

/** The size of the log on a node, and what the node has counted about the log since its start. */
export interface LogCounts {
  entries: number;
  /** Bytes of the data of these entries. */
  bytes: number;
  snapshotBytes: number;
  termChanges: number;
  /** Times from the proposal of a command by this node until it applied the command. */
  commitTimes: Distribution;
  /** Agents that got another host: by a migration, or because they had lost their host. */
  moves: { planned: number; unplanned: number };
}
