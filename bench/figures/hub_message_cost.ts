import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import type { FleetNode } from '../../docker/fleet.ts';
import type { InboxJson } from '../../node/features/hub/http.ts';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { cpuSeconds } from '../load/cpu-time.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';

const repetitions = sized(5, 1);
const warmUps = sized(2, 0);
const count = sized(4_000, 500);
const clients = 32;
const container = 'worker';

/** Sends requests to the nodes in turn. */
class Requests {
  readonly #cluster: Cluster;
  readonly #nodes: readonly FleetNode[];
  #turn = 0;

  constructor(cluster: Cluster, nodes: readonly FleetNode[]) {
    this.#cluster = cluster;
    this.#nodes = nodes;
  }

  async ask<T>(method: string, path: string, body?: object): Promise<T> {
    const node = this.#nodes[this.#turn++ % this.#nodes.length] as FleetNode;
    const { status, text } = await this.#cluster.send(node, method, path, body, 30_000);
    if (status !== 200 && status !== 201) throw new Error(`${method} ${path} was answered with ${status}: ${text}`);
    return JSON.parse(text) as T;
  }

  /** The processor time of all nodes for one of `count` things that `work` does, µs. */
  async cpuUsEach(work: () => Promise<unknown>): Promise<number> {
    const used = (): number => this.#nodes.reduce((sum, { handle }) => sum + cpuSeconds(Number(handle)), 0);
    const before = used();
    await work();
    return ((used() - before) * 1e6) / count;
  }
}

async function concurrently<T>(all: readonly T[], act: (one: T) => Promise<unknown>): Promise<void> {
  const queue = all.values();
  const client = async (): Promise<void> => {
    for (const one of queue) await act(one);
  };
  await Promise.all(Array.from({ length: clients }, client));
}

const numbers = Array.from({ length: count }, (_, at) => at);

/** Sends all messages, then lists them in pages and acknowledges each. */
async function exchange(requests: Requests, hasIds: boolean): Promise<void> {
  await concurrently(numbers, (payload) => {
    const id = hasIds ? `${Date.now()}-${randomUUID()}` : undefined;
    return requests.ask('POST', '/hub/messages', { id, to: { container }, payload });
  });
  const inbox = `/hub/inboxes/${container}`;
  for (let left = count; left > 0;) {
    const { messages } = await requests.ask<InboxJson>('GET', `${inbox}?wait_ms=10000`);
    if (messages.length === 0) throw new Error(`${left} accepted messages did not arrive`);
    await concurrently(messages, ({ receipt }) => requests.ask('DELETE', `${inbox}/messages/${receipt}`));
    left -= messages.length;
  }
}

async function register(bench: Bench, requests: Requests): Promise<void> {
  const health: { id?: string } = {};
  const server = createServer((_, response) => response.end(JSON.stringify(health)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  bench.scratch.defer(async () => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { id } = await requests.ask<{ id: string }>('POST', '/registrants', {
    name: container,
    url,
    lease_ms: 600_000,
  });
  health.id = id;
  while ((await requests.ask<{ state: string }>('GET', `/registrants/${id}`)).state !== 'active')
    await delay(50, undefined, { signal: bench.signal });
}

/**
 * The processor time of three nodes for a message to a container, from its post to its acknowledgement, divided by that
 * for a task of the example agent. `with_id`: the same for a message whose id its sender chose, which passes two inboxes.
 */
export const hubMessageCost: Figure = {
  name: 'hub_message_cost',
  unit: 'x',
  async measure(bench) {
    const cluster = await Cluster.open(bench, 3, { registrantNetworks: ['127.0.0.1'] });
    await cluster.deploy(1, 'bench');
    const { nodes, agents } = await cluster.settled();
    const requests = new Requests(cluster, nodes);
    await register(bench, requests);
    const task = () =>
      requests.ask('POST', `/agents/${agents[0]?.id}/tasks`, { payload: { symbol: 'MSFT', price: 39.81 } });
    const runs: { taskUs: number; messageUs: number; withIdUs: number }[] = [];
    for (let i = -warmUps; i < repetitions; i++) {
      const taskUs = await requests.cpuUsEach(() => concurrently(numbers, task));
      const messageUs = await requests.cpuUsEach(() => exchange(requests, false));
      const withIdUs = await requests.cpuUsEach(() => exchange(requests, true));
      if (i >= 0) runs.push({ taskUs, messageUs, withIdUs });
    }
    await cluster.close();
    // Without /proc there is no processor time.
    const measured = runs.filter(({ taskUs }) => taskUs > 0);
    const extra = {
      with_id: rounded(median(measured.map(({ taskUs, withIdUs }) => withIdUs / taskUs))),
      cpu_us: rounded(median(measured.map(({ messageUs }) => messageUs))),
    };
    return { values: measured.map(({ taskUs, messageUs }) => messageUs / taskUs), extra };
  },
};
