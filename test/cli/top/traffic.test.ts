import { describe, expect, it } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { readScrape, TrafficMeter } from '../../../node/cli/top/traffic.ts';
import { expositionOf } from '../../../node/features/observability/http/metrics.ts';
import { HostMetrics } from '../../../node/host/host-metrics.ts';
import { toErrorBody } from '../../../node/kernel/model/errors.ts';

/** The real metrics of a node, read through their text. */
class Counted {
  readonly #metrics = new HostMetrics();

  answer(count: number, ms: number, operation = 'task'): this {
    const result = { agent: 'a', task: 't', value: new Uint8Array() };
    for (let at = 0; at < count; at++) this.#metrics.onAnswered(operation, { ok: true, result }, ms);
    return this;
  }

  refuse(): this {
    this.#metrics.onAnswered('task', { ok: false, error: toErrorBody(agentErrors.agentUnknown({ agent: 'a' })) }, 1);
    return this;
  }

  get scrape() {
    const present = { openRequests: 0, connections: 0, agents: { cpuMs: 0, residentBytes: 0 } };
    return readScrape(expositionOf(this.#metrics.all(present)));
  }
}

describe('the traffic that top shows', () => {
  it('rates and latencies cover the tasks between two scrapes, at all nodes together', () => {
    const meter = new TrafficMeter();
    const [fast, slow] = [new Counted().answer(1_000, 20_000), new Counted()];
    meter.add('fast', fast.scrape, 0);
    meter.add('slow', slow.scrape, 0);
    expect(meter.of(['fast', 'slow'])).toBeNull();
    meter.add('fast', fast.answer(180, 7).answer(50, 1, 'status').scrape, 2_000);
    meter.add('slow', slow.answer(20, 400).scrape, 2_000);
    const both = meter.of(['fast', 'slow']);
    expect(both).toMatchObject({ answered_per_s: 100, failed_per_s: 0 });
    expect(both?.p50_ms).toBeCloseTo(5 + 5 * (100 / 180));
    expect(both?.p99_ms).toBeCloseTo(250 + 250 * (18 / 20));
  });

  it('a refused task counts as failed', () => {
    const meter = new TrafficMeter();
    const node = new Counted();
    meter.add('n', node.scrape, 0);
    meter.add('n', node.refuse().scrape, 1_000);
    expect(meter.of(['n'])).toMatchObject({ answered_per_s: 0, failed_per_s: 1 });
  });

  it('tasks leave the rate after five seconds, and an idle node has no latency', () => {
    const meter = new TrafficMeter();
    const node = new Counted();
    meter.add('n', node.scrape, 0);
    node.answer(10, 7);
    for (let second = 1; second <= 5; second++) meter.add('n', node.scrape, second * 1_000);
    expect(meter.of(['n'])?.answered_per_s).toBe(2);
    meter.add('n', node.scrape, 6_000);
    expect(meter.of(['n'])).toEqual({ answered_per_s: 0, failed_per_s: 0, p50_ms: null, p99_ms: null });
  });

  it('a restart of a node gives no negative rate', () => {
    const meter = new TrafficMeter();
    meter.add('n', new Counted().answer(50, 7).scrape, 0);
    meter.add('n', new Counted().answer(1, 7).scrape, 1_000);
    expect(meter.of(['n'])).toBeNull();
  });
});
