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
