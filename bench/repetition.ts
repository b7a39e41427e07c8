import type { Bench, Measured } from './figure.ts';
import { describeTimeline, mediansOf, type Timeline } from './timeline.ts';

export interface Repetition {
  ms: number;
  timeline: Timeline;
}

/** Repeats a failover measurement. The medians of its phases are an extra field. */
export async function repeated(
  bench: Bench,
  count: number,
  once: (i: number) => Promise<Repetition>,
): Promise<Measured> {
  const values: number[] = [];
  const timelines: Timeline[] = [];
  for (let i = 0; i < count; i++) {
    const { ms, timeline } = await once(i);
    bench.say(`${i + 1} of ${count}: ${ms.toFixed(1)} ms (${describeTimeline(timeline)})`);
    values.push(ms);
    timelines.push(timeline);
  }
  return { values, extra: { phases: mediansOf(timelines) } };
}
