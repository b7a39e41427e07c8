import { setTimeout as delay } from 'node:timers/promises';
import type { FullAgent } from '../../http/json/views.ts';
import type { Client } from '../client/client.ts';
import { shortId } from '../output/cluster-table.ts';
import { CallRefused } from '../output/command-error.ts';
import { type Picked, RunsReader } from './runs-reader.ts';
import { type Decision, keyOf } from './runs-view.ts';
import { type AgentJson, type EventRow, isUp, type NodeJson, type Snapshot, staleSnapshot } from './snapshot.ts';
import { Source } from './source.ts';
import { readScrape, type Scrape, TrafficMeter } from './traffic.ts';

const nodesMax = 10_000;
/** Number of agents that are read while nobody looks through them, and while somebody does. */
const agentsMax = { glance: 250, all: 10_000 };
const eventsMax = 1_000;
/** A list is read less often as it grows, so that the nodes send at most this many of its items per interval. */
const itemsPerInterval = 250;
/** The same for metrics, for which a node looks at all nodes and agents but sends none. */
const scrapedPerInterval = 1_000;
/** Runs are read this much more rarely while only their summary is shown. */
const runsIntervals = 3;
const answerWithinMs = 5_000;

/** Reads nodes, agents, metrics and events of a cluster, each at its own pace, so that none waits for another. */
export class Monitor {
  readonly #client: Client;
  readonly #signal: AbortSignal;
  readonly #source: Source;
  readonly #meter = new TrafficMeter();
  readonly #runs: RunsReader;
  /** The row under the cursor, while the screen of runs is shown. */
  #picked: Picked | undefined;
  #nodes: NodeJson[] = [];
  #agents: AgentJson[] = [];
  #hasAllAgents = false;
  #wantsAllAgents = false;
  /** By what makes an event the same one at another node, in order of arrival. */
  readonly #events = new Map<string, EventRow>();
  #eventIndex: number | undefined;
  /** The metrics of the source. */
  #scrape: Scrape | undefined;
  #seen: Pick<Snapshot, 'at_ms' | 'source'> = { at_ms: 0, source: { name: '', address: '', ready: false } };
  #problem: string | null = null;

  constructor(client: Client, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
    this.#source = new Source(client, signal);
    this.#runs = new RunsReader(this.#source);
  }

  /** Whether all agents are read, which a search or another order needs. */
  set wantsAllAgents(wants: boolean) {
    this.#wantsAllAgents = wants;
  }

  /** Reads the chart of another row at once, and that of the same row with the next reading. */
  pick(picked: Picked | undefined, onChange: () => void): void {
    const isNew = picked !== undefined && keyOf(picked) !== (this.#picked && keyOf(this.#picked));
    this.#picked = picked;
    if (isNew) this.#runs.readPicked(picked).then(onChange, () => {});
  }

  /** Answers an approval, and says what became of that. */
  decide({ approval, approved }: Decision): Promise<string> {
    const addresses = new Set([this.#seen.source.address, ...this.#client.addresses]);
    return this.#client
      .at([...addresses])
      .api('POST', `/approvals/${encodeURIComponent(approval.id)}`, { approved })
      .then(
        () => `${approved ? 'Approved' : 'Rejected'}: ${approval.run}: ${approval.question}`,
        (error: Error) => error.message,
      );
  }

  /** Reads everything but the events once. Throws when the source fails or refuses. */
  async start(): Promise<void> {
    await this.#readNodes();
    await Promise.all([this.#readAgents(), this.#readMetrics(), this.#runs.readLists()]);
  }

  /** Reads the stored events, and the metrics again after `intervalMs`, because a rate needs two readings. */
  async complete(intervalMs: number): Promise<void> {
    const client = this.#client.at([this.#seen.source.address]);
    const stored = client.get<EventRow[]>(`/events?follow=false&since=${this.#eventIndex}`);
    const [events] = await Promise.all([stored, delay(intervalMs)]);
    for (const event of events) this.#addEvent(event);
    await this.#readMetrics();
  }

  /** Keeps reading until the signal is aborted, whatever fails, and calls `onChange` after each reading. */
  async follow(intervalMs: number, onChange: () => void): Promise<void> {
    /** Calls `read` after as many intervals as `intervals` says, which may change meanwhile. */
    const repeat = async (read: () => Promise<void>, intervals: () => number): Promise<void> => {
      for (let waited = 1; !this.#signal.aborted; waited++) {
        await delay(intervalMs, undefined, { signal: this.#signal }).catch(() => {});
        if (this.#signal.aborted || waited < intervals()) continue;
        // A failed reading is repeated after one interval. The reading of the nodes reports why it failed.
        waited = await read().then(
          () => 0,
          () => waited,
        );
        onChange();
      }
    };
    const lacksAgents = (): boolean =>
      this.#wantsAllAgents && !this.#hasAllAgents && this.#agents.length < agentsMax.all;
    const agentIntervals = (): number =>
      lacksAgents() || !this.#wantsAllAgents ? 1 : this.#agents.length / itemsPerInterval;
    const size = (): number => this.#nodes.reduce((sum, { agents }) => sum + 1 + agents, 0);
    await Promise.all([
      repeat(
        () => this.#readNodes(),
        () => this.#nodes.length / itemsPerInterval,
      ),
      repeat(() => this.#readAgents(), agentIntervals),
      repeat(
        () => this.#readMetrics(),
        () => (this.#meter.measured.length === 0 ? 1 : size() / scrapedPerInterval),
      ),
      // Each reading asks every agent of flows.
      repeat(
        () => this.#runs.readLists(),
        () => (this.#picked === undefined ? runsIntervals : 1),
      ),
      repeat(
        async () => this.#picked && this.#runs.readPicked(this.#picked),
        () => 1,
      ),
      this.#followEvents(intervalMs, onChange),
    ]);
  }

  async #readNodes(): Promise<void> {
    try {
      const { node, address, isReady } = await this.#source.choose();
      const { items, index } = await this.#source.list<NodeJson>('nodes', nodesMax);
      this.#nodes = items.filter(({ status }) => status !== 'left');
      this.#eventIndex ??= Math.max(0, index - eventsMax);
      const name = items.find(({ id }) => id === node)?.name ?? shortId(node);
      this.#seen = { at_ms: Date.now(), source: { name, address, ready: isReady } };
      this.#problem = null;
    } catch (error) {
      this.#problem = error instanceof CallRefused ? error.message : 'no node answers';
      throw error;
    }
  }

  async #readAgents(): Promise<void> {
    const { items, isComplete } = await this.#source.list<FullAgent>(
      'agents',
      this.#wantsAllAgents ? agentsMax.all : agentsMax.glance,
    );
    this.#agents = items.map(({ decision: _decision, ...agent }) => agent);
    this.#hasAllAgents = isComplete;
  }

  async #readMetrics(): Promise<void> {
    const answered = new Set<string>();
    const read = async (address: string): Promise<void> => {
      const { bytes, header } = await this.#source.get(address, '/metrics', answerWithinMs);
      // Behind a load balancer, only the answer says which node it is from.
      const node = String(header('x-conclave-node'));
      const scrape = readScrape(bytes.toString('utf8'));
      this.#meter.add(node, scrape, performance.now());
      answered.add(node);
      if (address === this.#source.current?.address) this.#scrape = scrape;
    };
    await Promise.allSettled((await this.#source.reach(this.#nodes)).map(read));
    this.#meter.keep(answered);
  }

  /** Follows the events of the source, and resumes at the next source after the last event that all nodes have. */
  async #followEvents(intervalMs: number, onChange: () => void): Promise<void> {
    while (!this.#signal.aborted) {
      const address = this.#source.current?.address;
      const replaced = new AbortController();
      const watch = setInterval(() => address !== this.#source.current?.address && replaced.abort(), intervalMs);
      const onEvent = (json: string): void => {
        this.#addEvent(JSON.parse(json) as EventRow);
        onChange();
      };
      if (address !== undefined) {
        await this.#client
          .at([address], { giveUpAfterMs: 0 })
          .followEvents('', () => this.#eventIndex, onEvent, AbortSignal.any([this.#signal, replaced.signal]))
          .catch(() => {});
      }
      clearInterval(watch);
      await delay(intervalMs, undefined, { signal: this.#signal }).catch(() => {});
    }
  }

  #addEvent(event: EventRow): void {
    const { index, at_ms: atMs, kind, text } = event;
    this.#eventIndex = Math.max(this.#eventIndex ?? 0, index);
    this.#events.set(`${index || atMs} ${kind} ${text}`, event);
    const [oldest = ''] = this.#events.keys();
    if (this.#events.size > eventsMax) this.#events.delete(oldest);
  }

  snapshot(): Snapshot {
    const last = this.#lastReading();
    return last.problem === null ? last : staleSnapshot(last);
  }

  #lastReading(): Snapshot {
    const leader = this.#seen.source.ready ? this.#nodes.find((node) => node.leader) : undefined;
    const loads = this.#nodes.filter(isUp).flatMap(({ load }) => load ?? []);
    const up = new Set(this.#nodes.filter(isUp).map(({ id }) => id));
    const { measured } = this.#meter;
    const traffic = this.#meter.of(measured);
    const listed: Record<string, number> = {};
    for (const { status } of this.#agents) listed[status] = (listed[status] ?? 0) + 1;
    return {
      ...this.#seen,
      problem: this.#problem,
      leader: leader === undefined ? null : { name: leader.name, term: this.#scrape?.term ?? null },
      agent_counts: this.#hasAllAgents ? listed : (this.#scrape?.agents ?? listed),
      tasks: {
        run_per_s: loads.reduce((sum, load) => sum + load.tasks_per_s, 0),
        waiting: loads.reduce((sum, load) => sum + load.queue_depth, 0),
      },
      traffic: traffic && { ...traffic, nodes: measured.length },
      // The last load report of a node that is down says nothing about the present.
      nodes: this.#nodes.map((node) => ({
        ...node,
        load: isUp(node) ? node.load : null,
        traffic: this.#meter.of([node.id]),
      })),
      agents: this.#agents.map((agent) => ({
        ...agent,
        host_up: up.has(agent.host ?? ''),
        holders_up: agent.holders.filter((id) => up.has(id)).length,
      })),
      agents_complete: this.#hasAllAgents,
      events: [...this.#events.values()],
      flows: this.#runs.snapshot,
    };
  }
}
