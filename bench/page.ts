// Writes docs/benchmarks.md and the README's figures from bench/results.jsonl: `node bench/page.ts`.
// `npm run bench -- --page` measures the results first.
import { readFileSync, writeFileSync } from 'node:fs';
import type { Line } from './figure.ts';

/** The lines of one run, and where it ran. */
export interface Results {
  machine: string;
  lines: Line[];
}

interface Row {
  figure: string;
  what: string;
  /** Follows each number. */
  unit: string;
  /** For a figure whose value is a ratio to etcd: the end of the names of the fields with both systems' own values. */
  ofBoth?: string;
  inReadme?: true;
}

const rows: readonly Row[] = [
  { figure: 'task_latency_ms', what: 'One task, 1 client, 3 nodes', unit: ' ms', inReadme: true },
  { figure: 'agent_tasks_per_s', what: 'Tasks of one agent, 64 clients, 3 nodes', unit: '/s' },
  { figure: 'cluster_tasks_per_s', what: 'Tasks of 200 agents, 200 clients, 5 nodes', unit: '/s' },
  { figure: 'step_ms', what: 'One empty step of a flow, 3 nodes', unit: ' ms', inReadme: true },
  { figure: 'steps_per_s', what: 'Steps of 200 concurrent runs, 5 nodes', unit: '/s', inReadme: true },
  { figure: 'gateway_overhead_ms', what: "Delay that the gateway adds to a model's first token", unit: ' ms' },
  { figure: 'leader_failover_ms', what: 'Leader killed, until the next commit', unit: ' ms', inReadme: true },
  { figure: 'agent_failover_ms', what: 'Host killed, until its agent answers elsewhere', unit: ' ms' },
  { figure: 'flow_resume_ms', what: 'Host killed, until its run resumes', unit: ' ms', inReadme: true },
  { figure: 'migration_pause_ms', what: 'Pause while an agent with 1 MiB of state moves', unit: ' ms' },
  { figure: 'raft_write_latency_vs_etcd', what: 'One key-value write, 1 client', unit: ' ms', ofBoth: 'p50_ms' },
  { figure: 'raft_writes_vs_etcd_64', what: 'Key-value writes, 64 clients', unit: '/s', ofBoth: 'per_s' },
  { figure: 'raft_reads_vs_etcd_64', what: 'Linearizable reads, 64 clients', unit: '/s', ofBoth: 'per_s' },
  { figure: 'deploy_1000_s', what: 'Deploying 1,000 agents to 5 nodes', unit: ' s' },
  { figure: 'idle_rss_mb', what: 'Memory of an idle node', unit: ' MB' },
  { figure: 'agents_per_gb', what: 'Idle agents in 1 GB, with their node', unit: '' },
];

/** The figures that the page shows. */
export const headlineFigures: readonly string[] = rows.map(({ figure }) => figure);

const method = `## Method

Nodes are local processes with synced writes. Nodes, peers and clients share the machine's cores and disk, so a cluster on
separate machines has more throughput and, by its network, more latency. An agent has three replicas, and an answer waits for two.

* **Floors.** For a latency, the floor is the sum of the disk syncs, loopback round trips and thread starts that the operation
  cannot avoid. For a rate of tasks, it is one sync and one round trip after the other, without batching. For memory, it is an
  empty Node.js process or thread.
* **Tasks.** The clients are a separate process with one HTTP request at a time each, spread over the nodes. Three seconds count,
  after a warm-up. Where there are hundreds of agents, they share threads (\`--isolation type\`).
* **Failover.** The clock starts just before SIGKILL, while a client waits at a surviving node. A machine that falls silent
  leaves its connections open and is noticed later; \`host_cutoff_50_ms\` measures that case. For the leader's failover both
  systems have five nodes, and etcd has a heartbeat of 20 ms and an election timeout of 200 ms, far below its defaults.
* **etcd** 3.4 or newer is taken from the \`PATH\`. For writes and reads, three nodes of each system take turns with values of 200
  bytes, and etcd is called through its JSON gateway. Both have an election timeout of 600 ms; etcd's heartbeat is 100 ms.
* **Restate** 1.8.1 is installed from npm for the run. Three servers with default settings and two copies of each log run
  workflows of the same steps, in one process of its SDK. By default, Restate waits a second before it suspects a node.

## Repeat the measurement

In a checkout of the repository:

\`\`\`sh
npm run bench -- task_latency_ms step_ms   # some figures, each as a line of JSON
npm run bench -- --page                    # the figures above; rewrites this page
npm run bench                              # all figures of bench/catalog.ts, more than an hour
\`\`\`

A figure that needs a missing program, such as etcd, Docker or Chromium, is \`null\`. A peer that is installed and does not
start fails the run.
`;

function cellsOf({ figure, unit, ofBoth }: Row, { lines }: Results): Record<string, string> {
  const line = lines.find((each) => each.figure === figure);
  if (line === undefined || line.value === null)
    throw new Error(`The run has no value of ${figure}. The page is unchanged. Install what the figure needs.`);
  const shown = (value: unknown): string => (typeof value === 'number' ? value.toLocaleString('en') + unit : '');
  const [ours, peer, ratio] = ofBoth
    ? [line[`ours_${ofBoth}`], line[`etcd_${ofBoth}`], line.value]
    : [line.value, line.peer, line.ratio];
  return {
    ours: shown(ours),
    peer: peer === null ? '' : `${line['peer_name'] ?? 'etcd'} ${shown(peer)}`,
    ratio: ratio === null ? '' : `${ratio.toFixed(ratio < 10 ? 2 : 0)}×`,
    floor: shown(line.floor),
  };
}

const tableOf = (head: readonly string[], body: readonly (readonly unknown[])[]): string =>
  [head, head.map(() => '---'), ...body].map((cells) => `| ${cells.join(' | ')} |`).join('\n');

function pageOf(results: Results): string {
  const body = rows.map((row) => {
    const { ours, peer, ratio, floor } = cellsOf(row, results);
    return [row.what, ours, peer, ratio, floor, `\`${row.figure}\``];
  });
  return `<!-- Written by bench/page.ts from bench/results.jsonl. -->
# Benchmarks

This page shows how fast Conclave is, beside other systems and beside the floor: what the operating system alone needs for the same work.
All values are medians from one run on ${results.machine}.
A ratio above 1 means that Conclave is faster than the peer. On a shared virtual machine, a figure can differ by a factor of two
between runs.

${tableOf(['what', 'Conclave', 'peer', 'ratio', 'floor', 'figure'], body)}

${method}`;
}

function readmeOf(readme: string, results: Results): string {
  const body = rows
    .filter(({ inReadme }) => inReadme)
    .map((row) => [row.what, cellsOf(row, results)['ours'], cellsOf(row, results)['peer']]);
  const block = /(?<=<!-- figures: written by bench\/page\.ts -->\n).*?(?=<!-- end of figures -->)/s;
  if (!block.test(readme)) throw new Error('README.md lacks the two comments around its figures. Restore them.');
  return readme.replace(block, `\n${tableOf(['on two cores', 'Conclave', 'peer'], body)}\n\n`);
}

const resultsFile = new URL('results.jsonl', import.meta.url);
const readmeFile = new URL('../README.md', import.meta.url);

/** The file has the machine in its first line, and then the lines as the run printed them. */
export function storedResults(): Results {
  const [first = '', ...others] = readFileSync(resultsFile, 'utf8').trimEnd().split('\n');
  const { machine } = JSON.parse(first) as Pick<Results, 'machine'>;
  return { machine, lines: others.map((line) => JSON.parse(line) as Line) };
}

/** The text of each file that shows results. */
export const filesOf = (results: Results): [URL, string][] => [
  [new URL('../docs/benchmarks.md', import.meta.url), pageOf(results)],
  [readmeFile, readmeOf(readFileSync(readmeFile, 'utf8'), results)],
  [resultsFile, [{ machine: results.machine }, ...results.lines].map((line) => `${JSON.stringify(line)}\n`).join('')],
];

export function publish(results: Results): void {
  for (const [file, text] of filesOf(results)) writeFileSync(file, text);
}

if (import.meta.main) publish(storedResults());
