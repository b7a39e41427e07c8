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
