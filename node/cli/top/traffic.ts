/** The figures of one answer of `/metrics`. Counters run since the start of the node. */
export interface Scrape {
  answered: number;
  failed: number;
  /** Upper bound of a latency in seconds → number of tasks up to it. */
  buckets: Map<number, number>;
  /** Number of agents of the cluster by state. */
  agents: Record<string, number>;
  term: number | undefined;
}

const sampleLine = /^(conclave_\w+)(?:\{(.*)\})? (\S+)$/gm;

const labelOf = (labels: string, name: string): string | undefined =>
  new RegExp(`(?:^|,)${name}="([^"]*)"`).exec(labels)?.[1];

/** Reads the text format of Prometheus. Series that differ only in labels of no interest are added up. */
export function readScrape(text: string): Scrape {
  const scrape: Scrape = { answered: 0, failed: 0, buckets: new Map(), agents: {}, term: undefined };
  for (const [, name, labels = '', number] of text.matchAll(sampleLine)) {
    const value = Number(number);
    if (name === 'conclave_term') scrape.term = value;
    else if (name === 'conclave_agents') scrape.agents[labelOf(labels, 'state') ?? ''] = value;
    else if (name === 'conclave_requests_total' && labelOf(labels, 'operation') === 'task')
      scrape[labelOf(labels, 'code') === 'ok' ? 'answered' : 'failed'] += value;
    else if (name === 'conclave_task_duration_seconds_bucket') {
      const bound = Number(labelOf(labels, 'le')?.replace('+Inf', 'Infinity'));
      scrape.buckets.set(bound, (scrape.buckets.get(bound) ?? 0) + value);
    }
  }
  return scrape;
}

/** Rates cover this time, or the last two scrapes if they are further apart. */
const windowMs = 5_000;

/** The tasks that clients sent. A latency is `null` without a task. */
export interface Traffic {
  answered_per_s: number;
  failed_per_s: number;
  p50_ms: number | null;
  p99_ms: number | null;
}

type Counters = Pick<Scrape, 'answered' | 'failed' | 'buckets'>;
type Sample = Counters & { atMs: number };

/** Turns the counters of nodes into rates and latencies. */
export class TrafficMeter {
  readonly #samples = new Map<string, Sample[]>();

  add(node: string, counters: Counters, atMs: number): void {
    const before = this.#samples.get(node) ?? [];
    const last = before.at(-1);
    // Counters fall only when their node has restarted.
    const isReset = last !== undefined && (counters.answered < last.answered || counters.failed < last.failed);
    const kept = isReset ? [] : before.filter((sample) => sample === last || atMs - sample.atMs <= windowMs);
    this.#samples.set(node, [...kept, { ...counters, atMs }]);
  }

  /** Forgets all other nodes: the last rate of a node that no longer answers is not its present one. */
  keep(nodes: ReadonlySet<string>): void {
    for (const node of this.#samples.keys()) if (!nodes.has(node)) this.#samples.delete(node);
  }

  /** The nodes with two samples, which a rate needs. */
  get measured(): string[] {
    return [...this.#samples].filter(([, samples]) => samples.length > 1).map(([node]) => node);
  }

  /** Returns the traffic through these nodes together; `null` if none of them is measured. */
  of(nodes: readonly string[]): Traffic | null {
    const sum: Counters = { answered: 0, failed: 0, buckets: new Map() };
    let isMeasured = false;
    for (const node of nodes) {
      const samples = this.#samples.get(node) ?? [];
      const [first, last] = [samples[0], samples.at(-1)];
      if (first === undefined || last === undefined || last.atMs <= first.atMs) continue;
      isMeasured = true;
      const seconds = (last.atMs - first.atMs) / 1_000;
      sum.answered += (last.answered - first.answered) / seconds;
      sum.failed += (last.failed - first.failed) / seconds;
      for (const [bound, count] of last.buckets) {
        const perS = (count - (first.buckets.get(bound) ?? 0)) / seconds;
        sum.buckets.set(bound, (sum.buckets.get(bound) ?? 0) + perS);
      }
    }
    if (!isMeasured) return null;
    const { answered, failed, buckets } = sum;
    return {
      answered_per_s: answered,
      failed_per_s: failed,
      p50_ms: quantileMs(buckets, 0.5),
      p99_ms: quantileMs(buckets, 0.99),
    };
  }
}

/** Estimates a quantile as `histogram_quantile` of Prometheus does: linearly within its bucket. */
function quantileMs(buckets: ReadonlyMap<number, number>, quantile: number): number | null {
  const rank = quantile * (buckets.get(Number.POSITIVE_INFINITY) ?? 0);
  if (rank <= 0) return null;
  let [lower, below] = [0, 0];
  for (const [bound, count] of [...buckets].sort(([a], [b]) => a - b)) {
    if (!Number.isFinite(bound)) break;
    if (count >= rank) return 1_000 * (lower + ((bound - lower) * (rank - below)) / (count - below));
    [lower, below] = [bound, count];
  }
  return 1_000 * lower;
}
