import type { DiskSample } from '../kernel/interface/event.ts';
import {
  counter,
  gauge,
  Histogram,
  histogram,
  labelled,
  type Metric,
  type MetricValue,
} from '../kernel/interface/metric.ts';
import type { Outcome } from '../kernel/interface/operation.ts';

/** Present values that others know. */
export interface Present {
  openRequests: number;
  connections: number;
  /** What the worker process for agents has used since its start, and its memory now. */
  agents: { cpuMs: number; residentBytes: number };
}

/** What the host of a node counts and measures since its start. */
export class HostMetrics {
  readonly #sent = new Tally<'type'>();
  readonly #received = new Tally<'type'>();
  #sentBytes = 0;
  #receivedBytes = 0;
  readonly #gossip = { sent: 0, received: 0 };
  #restarts = 0;
  readonly #requests = new Tally<'operation' | 'code'>();
  readonly #taskTimes = new Histogram();
  readonly #writeTimes = new Histogram();
  /** Start of the write that is under way; there is one at a time. */
  #writeBegunMs: number | undefined;
  readonly #loopDelays = new Histogram();

  onSent(type: string, bytes: number): void {
    this.#sent.add({ type });
    this.#sentBytes += bytes;
  }

  onReceived(type: string, bytes: number): void {
    this.#received.add({ type });
    this.#receivedBytes += bytes;
  }

  onGossip(direction: 'sent' | 'received'): void {
    this.#gossip[direction] += 1;
  }

  /** Records that the code of an agent on this node ended or did not start. */
  onAgentFailed(): void {
    this.#restarts += 1;
  }

  /** Records the answer to a request of a client. */
  onAnswered(operation: string, outcome: Outcome, ms: number): void {
    this.#requests.add({ operation, code: outcome.ok ? 'ok' : outcome.error.code });
    if (operation === 'task' && outcome.ok) this.#taskTimes.observe(ms);
  }

  onWriteBegun(): void {
    this.#writeBegunMs = performance.now();
  }

  /** Records that the batch is durable. */
  onWritten(): void {
    this.#writeTimes.observe(this.#writeAgeMs);
    this.#writeBegunMs = undefined;
  }

  get #writeAgeMs(): number {
    return this.#writeBegunMs === undefined ? 0 : performance.now() - this.#writeBegunMs;
  }

  /** Records the longest delay of the event loop within a second. */
  onLoopDelay(ms: number): void {
    this.#loopDelays.observe(ms);
  }

  all({ openRequests, connections, agents }: Present): Metric[] {
    const { user, system } = process.cpuUsage();
    return [
      counter(
        'conclave_requests_total',
        'Answered requests of clients; the code is ok or that of the error',
        this.#requests.values(),
      ),
      gauge('conclave_requests_open', 'Requests that wait for an answer', openRequests),
      histogram(
        'conclave_task_duration_seconds',
        'Time from a task to its result, as its entry node sees it',
        this.#taskTimes.value(),
      ),
      histogram(
        'conclave_disk_write_duration_seconds',
        'Time until a batch is durable on disk',
        this.#writeTimes.value(),
      ),
      gauge('conclave_disk_write_age_seconds', 'Age of the write that is under way, or 0', this.#writeAgeMs / 1_000),
      histogram(
        'conclave_event_loop_delay_seconds',
        'Longest delay of the event loop in each second; delays keep the node from its heartbeats',
        this.#loopDelays.value(),
      ),
      gauge('conclave_connections', 'Connected nodes', connections),
      counter('conclave_messages_sent_total', 'Messages to other nodes', this.#sent.values()),
      counter('conclave_messages_received_total', 'Messages from other nodes', this.#received.values()),
      counter('conclave_sent_bytes_total', 'Size of the messages to other nodes, before encryption', this.#sentBytes),
      counter(
        'conclave_received_bytes_total',
        'Size of the messages from other nodes, before encryption',
        this.#receivedBytes,
      ),
      counter(
        'conclave_gossip_messages_total',
        'Messages that this node published or received by gossip',
        labelled('direction', this.#gossip),
      ),
      counter(
        'conclave_agent_restarts_total',
        'Times that the code of an agent on this node ended or did not start, and had to be started again',
        this.#restarts,
      ),
      counter(
        'conclave_agents_cpu_seconds_total',
        'Processor time of the process for agents in threads',
        agents.cpuMs / 1_000,
      ),
      gauge(
        'conclave_agents_resident_memory_bytes',
        'Resident memory of the process for agents in threads',
        agents.residentBytes,
      ),
      counter('process_cpu_seconds_total', 'Processor time of the process of the node', (user + system) / 1e6),
      gauge('process_resident_memory_bytes', 'Resident memory of the process of the node', process.memoryUsage.rss()),
      gauge(
        'process_start_time_seconds',
        'Start of the process, in seconds since 1970',
        (Date.now() - process.uptime() * 1_000) / 1_000,
      ),
    ];
  }
}

/** Both are 0 until the disk is measured. */
export const diskMetrics = (disk: DiskSample | undefined): Metric[] => [
  gauge('conclave_disk_free_bytes', 'Free space on the disk of the data directory', disk?.freeBytes ?? 0),
  gauge('conclave_disk_reserve_bytes', 'New work is refused while less than this is free', disk?.reserveBytes ?? 0),
];

/** Counts by labels whose values the program itself names, so that there are few. */
class Tally<Label extends string> {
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
