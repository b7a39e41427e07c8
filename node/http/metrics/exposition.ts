import type { Distribution, Metric, MetricValue } from '../../kernel/interface/metric.ts';

/** Media type of the text format; Prometheus 3 refuses an answer without it. */
export const expositionType = 'text/plain; version=0.0.4; charset=utf-8';

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');

function labelsText(labels: Readonly<Record<string, string>>): string {
  const each = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value).replaceAll('"', '\\"')}"`);
  return each.length === 0 ? '' : `{${each.join(',')}}`;
}

const line = (name: string, { value, labels = {} }: MetricValue): string => `${name}${labelsText(labels)} ${value}`;

function histogramLines(name: string, { buckets, sum, count }: Distribution): string[] {
  return [
    ...buckets.map(([bound, value]) => line(`${name}_bucket`, { value, labels: { le: String(bound) } })),
    line(`${name}_bucket`, { value: count, labels: { le: '+Inf' } }),
    line(`${name}_sum`, { value: sum }),
    line(`${name}_count`, { value: count }),
  ];
}

/** Writes metrics in the text format 0.0.4 of Prometheus. */
export function expositionOf(metrics: readonly Metric[]): string {
  const lines = metrics.flatMap((metric) => {
    const { name, help, type } = metric;
    const values =
      metric.type === 'histogram' ? histogramLines(name, metric.value) : metric.values.map((each) => line(name, each));
    return [`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} ${type}`, ...values];
  });
  return `${lines.join('\n')}\n`;
}
