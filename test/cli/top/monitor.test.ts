import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Client } from '../../../node/cli/client/client.ts';
import { frameOf } from '../../../node/cli/top/frame.ts';
import { Monitor } from '../../../node/cli/top/monitor.ts';
import type { Snapshot } from '../../../node/cli/top/snapshot.ts';
import { firstView } from '../../../node/cli/top/view.ts';
import { pageOf } from '../../../node/kernel/rpc/page.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import type { MemoryNode } from '../../fixtures/memory-node.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { agentView } from '../../fixtures/views.ts';
import { run } from '../run.ts';

let cluster: MemoryCluster;
let first: MemoryNode;
let second: MemoryNode;
let abort: AbortController;
const until = (check: () => void) => vi.waitFor(check, { timeout: 60_000, interval: 10 });

beforeEach(async () => {
  abort = new AbortController();
  cluster = await MemoryCluster.start({ nodes: 2, agents: ['counter'] });
  [first, second] = [cluster.node(1), cluster.node(2)];
  await second.api.routes();
});
afterEach(() => abort.abort());

const deploy = (name: string) => second.send('POST', '/api/v1/cluster/agents/deploy', { agent_type: 'counter', name });

async function started(): Promise<Monitor> {
  const monitor = new Monitor(new Client([first.url], await makeToken()), abort.signal);
  await monitor.start();
  return monitor;
}

describe('the readings of top', () => {
  it('top continues at a member that it was not given when its node dies, and repeats no event', async () => {
    const monitor = await started();
    const created = () => monitor.snapshot().events.flatMap(({ text }) => /^(\w+) deployed/.exec(text)?.[1] ?? []);
    void monitor.follow(10, () => {});
    await deploy('one');
    await until(() => expect(created()).toContain('one'));
    await first.api.close();
    await deploy('two');
    await until(() => expect(monitor.snapshot()).toMatchObject({ source: { name: 'node-2' }, problem: null }));
    await until(() => expect(created().slice(-2)).toEqual(['one', 'two']));
    expect(new Set(created()).size).toBe(created().length);
    await second.api.close();
    await until(() => expect(monitor.snapshot().problem).toBe('no node answers'));
    const screen = frameOf(monitor.snapshot(), firstView({}), { columns: 80, rows: 24 }).lines.join('\n');
    expect(screen).toMatch(/node-1 +unknown[^]*counter +unknown/);
    expect(screen).not.toContain('active');
  });

  it('top leaves a node without a majority for one that has it', async () => {
    const monitor = await started();
    void monitor.follow(10, () => {});
    first.readiness = { ready: false, reason: 'it hears no leader' };
    await until(() => expect(monitor.snapshot().source).toMatchObject({ name: 'node-2', ready: true }));
  });

  it('top reads only the first agents of many until all are wanted', async () => {
    const agents = Array.from({ length: 600 }, (_, at) => agentView(`a-${at}`));
    first.intercepts.agents = (page) => pageOf(agents, ({ id }) => id, page);
    const monitor = await started();
    expect([monitor.snapshot().agents.length, monitor.snapshot().agents_complete]).toEqual([250, false]);
    monitor.wantsAllAgents = true;
    void monitor.follow(10, () => {});
    await until(() => expect(monitor.snapshot().agent_counts).toEqual({ active: 600 }));
  });

  it('another program at the address that a member advertises never gets the token', async () => {
    const tokens: unknown[] = [];
    const other = createServer(({ headers }, answer) => {
      tokens.push(headers.authorization);
      answer.end();
    });
    await new Promise<void>((listening) => other.listen(0, '127.0.0.1', listening));
    const admin = `http://127.0.0.1:${(other.address() as AddressInfo).port}`;
    first.intercepts.nodes = async (_, real) =>
      (await real()).map((node) => (node.id === second.id ? { ...node, admin } : node));
    await started().finally(() => other.close());
    expect(tokens).toEqual([undefined]);
  });

  it('without a terminal top prints one reading, as text or as JSON', async () => {
    first.reports.append({
      index: 0,
      atMs: Date.now(),
      kind: 'memberDead',
      text: 'node-2 said \u009b2J',
      details: {},
    });
    const [text, json] = await Promise.all([
      run([first.url], 'top', '--filter', 'node-2'),
      run([first.url], 'top', '--once', '--json', '--sort', 'name', '--reverse'),
    ]);
    expect([text.code, json.code]).toEqual([0, 0]);
    expect(text.out).toMatch(/NODES 1 with "node-2"\n.*\nnode-2 +active/);
    expect((text.out + json.out).replaceAll('\n', '')).not.toMatch(/\p{Cc}/u);
    const { nodes, traffic, events } = json.json() as Snapshot;
    expect(nodes.map(({ name }) => name)).toEqual(['node-2', 'node-1']);
    expect(traffic).toMatchObject({ answered_per_s: 0, nodes: 2 });
    expect(events.map((event) => event.text)).toContain('node-2 said \u009b2J');
  });

  it('top refuses an unknown column and names those that exist', async () => {
    const { code, err } = await run([first.url], 'top', '--sort', 'speed');
    expect([code, err]).toEqual([2, expect.stringContaining('cpu, mem')]);
  });
});
