import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { DockerFleet } from '../docker/docker-fleet.ts';
import type { Fleet, FleetNode } from '../docker/fleet.ts';
import { freePort, isPortTaken } from '../docker/host-port.ts';
import type { AgentPrograms } from '../docker/upgrade/node-setup.ts';
import type { Isolation } from '../node/agents/model/agent-spec.ts';
import type { AgentJson, StatusJson } from '../node/cli/commands/status.ts';
import { bringUp } from '../node/cli/local-cluster/bring-up.ts';
import { openFleet } from '../node/cli/local-cluster/fleet.ts';
import { signToken } from '../node/cli/local-cluster/token.ts';
import { type Answer, Client } from './client.ts';
import type { Bench } from './figure.ts';

const pollMs = 50;
const settledWithinMs = 90_000;
const portTries = 100;
const lastWordsLines = 3;
const taskTtlMs = 10_000;
const taskAttemptsMax = 20;
const gatherTriesMax = 100;

let clusters = 0;

/** A cluster for one figure, with its own name, state directory and ports. */
export class Cluster {
  readonly fleet: Fleet;
  /** The state directory, with the keys and the data of the nodes. */
  readonly homeDirectory: string;
  readonly #bench: Bench;
  readonly #client: Client;
  /** Bearer token for the API of the cluster. */
  readonly token: string;
  readonly #close: () => Promise<void>;

  private constructor(bench: Bench, fleet: Fleet, homeDirectory: string, token: string, close: () => Promise<void>) {
    this.#bench = bench;
    this.fleet = fleet;
    this.homeDirectory = homeDirectory;
    this.token = token;
    this.#client = new Client(bench.signal, { authorization: `Bearer ${token}` });
    this.#close = close;
  }

  /**
   * Starts a cluster of local processes. Resolves when all nodes are voters and there is a leader. `close`, or the end
   * of the run, removes the cluster.
   */
  static async open(bench: Bench, nodes: number, programs?: AgentPrograms): Promise<Cluster> {
    return Cluster.#start(bench, nodes, await openBenchFleet(bench, 'processes', nodes, programs));
  }

  /** The same in containers, each with this much memory and no swap. Throws `EngineUnreachable`. */
  static async openInContainers(bench: Bench, nodes: number, memoryBytes: number): Promise<Cluster> {
    const cluster = await Cluster.#start(bench, nodes, await openBenchFleet(bench, 'docker', nodes));
    const { api } = (cluster.fleet as DockerFleet).engine;
    const json = { Memory: memoryBytes, MemorySwap: memoryBytes };
    for (const node of await cluster.fleet.list()) {
      await api.send(`POST /containers/${node.handle}/update`, { json });
      // A node sizes its heap when it starts.
      await cluster.restart(node);
    }
    await cluster.settled();
    return cluster;
  }

  static async #start(bench: Bench, nodes: number, { fleet, home }: BenchFleet): Promise<Cluster> {
    const close = bench.scratch.defer(() => removeFleet(fleet));
    await bringUp({ fleet, home, count: nodes, signal: bench.signal });
    const cluster = new Cluster(bench, fleet, home.directory, await signToken(home), close);
    await cluster.settled();
    return cluster;
  }

  async close(): Promise<void> {
    this.#client.close();
    await this.#close();
  }

  /** Sends one request to one node. The status is 0 if the node does not answer. */
  send(node: FleetNode, method: string, path: string, body?: unknown, timeoutMs?: number): Promise<Answer> {
    return this.#client.send(method, urlOf(node, path), body, timeoutMs);
  }

  /** Writes a key at one node; returns false if the node refuses or does not answer in time. */
  async put(node: FleetNode, timeoutMs: number): Promise<boolean> {
    const url = `${node.admin}/api/v1/kv/bench/key`;
    return (await this.#client.send('PUT', url, 'value', timeoutMs)).status === 200;
  }

  /** Writes a key at one node and returns the log index of the write. */
  async logIndex(node: FleetNode): Promise<number> {
    const { index } = await this.#client.ask<{ index: number }>('PUT', `${node.admin}/api/v1/kv/bench/index`, 'value');
    return index;
  }

  /** Reads the metrics of a node, as Prometheus does. */
  async scrape(node: FleetNode): Promise<string> {
    const { status, text } = await this.#client.send('GET', `${node.admin}/metrics`);
    if (status !== 200) throw new Error(`the scrape of ${node.name} was answered with ${status}: ${text}`);
    return text;
  }

  /** Deploys agents of the example type. `code` overrides fields of the request, such as the type and its source. */
  async deploy(agents: number, name: string, code?: Partial<Code>): Promise<void> {
    const [node] = await this.fleet.list();
    if (node === undefined) throw new Error('the cluster has no nodes');
    const order = { agent_type: 'trading', count: agents, deployment_strategy: 'least_loaded', name, ...code };
    await this.#client.ask('POST', urlOf(node, '/agents/deploy'), order, settledWithinMs);
  }

  /**
   * Sends a task to these nodes in turn until one returns the answer. The task has an id, so it takes effect only
   * once.
   */
  async giveTask(nodes: readonly FleetNode[], agent: string, id: string): Promise<void> {
    const task = { id, payload: { symbol: 'MSFT', price: 39.81 }, ttl_ms: taskTtlMs };
    let said = '';
    for (let tries = 0; tries < taskAttemptsMax; tries++) {
      const node = nodes[tries % nodes.length] as FleetNode;
      const { status, text } = await this.send(node, 'POST', `/agents/${agent}/tasks`, task, taskTtlMs + 1_000);
      if (status === 200) return;
      said = `${status} ${text}`;
    }
    throw new Error(`task ${id} was not acknowledged in ${taskAttemptsMax} tries, last: ${said.slice(0, 300)}`);
  }

  /** Migrates agents to a node and waits until all of them run there. */
  async gather(agents: readonly string[], target: FleetNode): Promise<Settled> {
    for (let tries = 0; tries < gatherTriesMax; tries++) {
      const settled = await this.settled();
      const away = settled.agents.filter(({ id, host_name: host }) => agents.includes(id) && host !== target.name);
      if (away.length === 0) return settled;
      const body = { target: target.name };
      await Promise.all(away.map(({ id }) => this.send(target, 'POST', `/agents/${id}/migrate`, body, 15_000)));
      await delay(pollMs);
    }
    throw new Error(`the agents did not all move to ${target.name}`);
  }

  /**
   * Waits until all nodes agree that every node is active and a voter, that there is one leader, and that every
   * agent is active with all its replicas. Throws with the reason if that takes too long.
   */
  async settled(): Promise<Settled> {
    const deadline = performance.now() + settledWithinMs;
    for (;;) {
      this.#bench.signal.throwIfAborted();
      const nodes = await this.fleet.list();
      const answers = await Promise.all(nodes.map((node) => this.send(node, 'GET', '/status')));
      const views = answers.map(({ status, text }) => (status === 200 ? (JSON.parse(text) as StatusJson) : undefined));
      const problem = views.map((view) => whatIsUnsettled(view, nodes.length)).find((each) => each !== undefined);
      const leaders = new Set(views.map((view) => view?.leader?.id));
      const [view] = views;
      if (problem === undefined && leaders.size === 1 && view?.leader) {
        const leader = nodes.find((node) => node.name === view.leader?.name);
        if (leader !== undefined) return { nodes, leader, term: view.leader.term, agents: view.agents };
      }
      if (performance.now() > deadline) {
        const ended = await this.#lastWords(nodes);
        throw new Error(
          `the cluster did not settle in ${settledWithinMs} ms: ${problem ?? 'two leaders are seen'}${ended}`,
        );
      }
      await delay(pollMs);
    }
  }

  /**
   * The last log lines of nodes that ended by themselves. They go into the error, since the end of the run removes
   * the logs.
   */
  async #lastWords(nodes: readonly FleetNode[]): Promise<string> {
    const ended = nodes.filter((node) => node.state === 'exited');
    const words = await Promise.all(ended.map(({ name }) => this.fleet.logs(name, lastWordsLines)));
    return ended.map(({ name }, index) => `; ${name} has ended: ${words[index]?.trim()}`).join('');
  }

  /** Restarts a killed node once its process has ended. */
  async restart(node: FleetNode): Promise<void> {
    await this.fleet.kill(node.name);
    await this.fleet.start(node.name);
  }
}

/** Fields of the deployment request. */
interface Code {
  agent_type: string;
  source: string;
  isolation: Isolation;
}

export interface Settled {
  nodes: FleetNode[];
  leader: FleetNode;
  term: number;
  agents: readonly AgentJson[];
}

/** Creates a fleet for one figure without starting any nodes. */
export async function openBenchFleet(
  bench: Bench,
  kind: 'docker' | 'processes',
  nodes: number,
  programs: AgentPrograms = {},
) {
  const name = `bench-${process.pid}-${++clusters}`;
  const { distDirectory, dockerfile, scratch } = bench;
  const portFirst = await freePortsFrom(nodes);
  return openFleet({ name, home: join(scratch.directory, name), kind, portFirst, distDirectory, dockerfile, programs });
}

type BenchFleet = Awaited<ReturnType<typeof openBenchFleet>>;

/** Removes a fleet. The nodes get SIGKILL first, since they need no graceful shutdown. */
export async function removeFleet(fleet: Fleet): Promise<void> {
  for (const node of await fleet.list()) await fleet.kill(node.name);
  await fleet.down();
}

/** Kills a node. All failover times in this folder are measured from just before the signal. */
export function killNow(node: FleetNode): { start: number; wallMs: number } {
  const wallMs = Date.now();
  const start = performance.now();
  process.kill(Number(node.handle), 'SIGKILL');
  return { start, wallMs };
}

const urlOf = (node: FleetNode, path: string): string => `${node.admin}/api/v1/cluster${path}`;

function whatIsUnsettled(view: StatusJson | undefined, count: number): string | undefined {
  if (view === undefined) return 'a node does not answer';
  if (!view.leader) return 'a node sees no leader';
  const unwell = view.nodes.filter((node) => node.status !== 'active' || !node.reachable || !node.voter);
  if (unwell.length > 0) return unwell.map(describeUnwell).join(', ');
  if (view.nodes.length !== count) return `${view.nodes.length} of ${count} nodes are known`;
  const agent = view.agents.find(
    (each) => each.status !== 'active' || each.holders.length < Math.min(each.holders_wanted, count),
  );
  return agent && `agent ${agent.id} is ${agent.status} with ${agent.holders.length} holders`;
}

function describeUnwell({ name, membership, reachable, voter }: StatusJson['nodes'][number]): string {
  return `${name} is ${membership}${reachable ? '' : ', out of reach'}${voter ? '' : ', without a vote'}`;
}

export async function freePortsFrom(count: number): Promise<number> {
  for (let tries = 0; tries < portTries; tries++) {
    const first = await freePort();
    const ports = Array.from({ length: count }, (_, index) => first + index);
    const taken = await Promise.all(ports.map((port) => port > 65_535 || isPortTaken(port)));
    if (!taken.includes(true)) return first;
  }
  throw new Error(`no ${count} free ports in a row were found. End what takes them, then run this again.`);
}
