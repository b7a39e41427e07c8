import type { MetricValue } from '../../kernel/interface/metric.ts';

/** Counts by labels whose values the program itself names, so that there are few. */
export class Tally<Label extends string> {
  readonly #counts = new Map<string, { labels: Record<Label, string>; value: number }>();

  add(labels: Record<Label, string>): void {
    const key = Object.values(labels).join(' ');
    const known = this.#counts.get(key);
    if (known === undefined) this.#counts.set(key, { labels, value: 1 });
    else known.value += 1;
  }

  values(): MetricValue[] {
    return [...this.#counts.values()];
  }
}
