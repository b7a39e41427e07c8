import { describe, expect, it } from 'vitest';
import { atNode, run } from '../run.ts';

const here = atNode({ nodes: 3 });

const { conclave } = here;

/** Cuts `node-3` off, and waits until it runs a branch of `counter`. */
async function partition(): Promise<void> {
  const { cluster } = here;
  await conclave('deploy', 'counter', '--as', 'counter', '--partition', 'autonomous');
  await cluster.task('counter', { timers: [{ name: 'open', afterMs: 600_000, task: null }] });
  await cluster.pass(1_000);
  cluster.network.isolate(cluster.node(3).id);
  await cluster.pass(8_000);
}

const atMinority = (...argv: string[]) => run([here.cluster.node(3).url], ...argv);

/** Lets both sides of a partition do tasks, heals it, and returns the name of the fork. */
async function forked(): Promise<string> {
  const { cluster } = here;
  await partition();
  const letter = { to: 'ledger', task: { credit: 5 } };
  const send = [letter, { ...letter, reply: { order: 1 } }];
  const timers = [
    { name: 'close', afterMs: 600_000, task: { close: true } },
    { name: 'open', cancel: true },
  ];
  await atMinority('task', 'counter', JSON.stringify({ add: 2, send, timers }));
  await atMinority('task', 'counter', '{"add":1}');
  await cluster.task('counter', { add: 10 });
  cluster.network.heal();
  return (await cluster.until(async () => (await cluster.call('GET', '/agents/counter/forks')).forks[0])).fork;
}

describe('forks', () => {
  it('forks lists the forks of an agent, without merged branches', async () => {
    const fork = await forked();
    here.node.intercepts.agent = async (_, real) => {
      const { branches = [], ...agent } = await real();
      return { ...agent, branches: branches.flatMap((one) => [one, { ...one, id: 'merged', end: undefined }]) };
    };
    const { code, out } = await conclave('forks', 'counter');
    expect(code).toBe(0);
    expect(out).toMatch(new RegExp(`${fork} .*T[\\d:.]+Z .*2 .*forked .*its code has no merge function`));
    expect(out).not.toMatch(/merged/);
    expect((await conclave('forks', 'counter', '--json')).json()).toMatchObject({ forks: [{ fork, tasks: 2 }] });
  });

  it('forks prints the state of a fork, and deletes it', async () => {
    const fork = await forked();
    expect((await conclave('forks', 'counter', '--get', fork)).out).toMatch(/"totalCount": 3/);
    expect((await conclave('forks', 'counter', '--get', fork, '--json')).json()).toMatchObject({
      fork,
      state: { totalCount: 3 },
      base_state: { totalCount: 0 },
      letters: [
        { to: 'ledger', key: 'counter', priority: 5, task: { credit: 5 } },
        { to: 'ledger', key: 'counter', priority: 5, task: { credit: 5 }, reply: { order: 1 } },
      ],
      timers: [{ name: 'close', at_ms: expect.any(Number), every_ms: null, task: { close: true } }],
      timers_taken_back: ['open'],
    });
    const { out } = await conclave('forks', 'counter', '--mail', fork);
    expect(out).toMatch(/ledger .*counter .*5 .*\{"credit":5\}/);
    expect(out).toMatch(/close .*T[\d:.]+Z .*- .*\{"close":true\}[^]*It cancelled timers: open/);
    expect((await conclave('forks', 'counter', '--delete', fork)).out).toContain(`fork ${fork} is deleted`);
    expect((await conclave('forks', 'counter')).out).toMatch(/No forks/);
  });

  it('forks explains an invalid name, an unknown fork and contradictory options', async () => {
    await here.cluster.deploy('counter');
    expect((await conclave('forks', 'counter', '--get', 'b1')).err).toMatch(/forkUnknown.*no fork "b1"/);
    expect((await conclave('forks', 'counter', '--get', 'b1.7')).code).toBe(1);
    expect((await conclave('forks', 'counter', '--get', 'b1.7', '--delete', 'b1.7')).code).toBe(2);
  });
});

describe('output about a side without a majority', () => {
  it('task marks provisional answers, on the error stream and in the answer', async () => {
    await partition();
    const json = await atMinority('task', 'counter', '{"add":3}', '--json');
    const { branch } = json.json() as { branch: string };
    expect([json.json(), json.err]).toMatchObject([{ provisional: true, result: { totalCount: 3 } }, '']);
    const { out, err } = await atMinority('task', 'counter', '{}');
    expect(JSON.parse(out)).toEqual({ totalCount: 3 });
    expect(err).toContain(`provisional: done without a majority, by branch ${branch}`);
  });

  it('status shows since when there is no majority, who manages, and what runs where or why not', async () => {
    await here.cluster.deploy('other', { partition: 'autonomous', holders: 1, on: 1 });
    await partition();
    await atMinority('task', 'counter', '{}');
    await here.cluster.pass(1_000);
    const { out } = await atMinority('status');
    expect(out).toMatch(/autonomous since [\d-]+T[\d:.]+Z {3}acting manager node-3 {3}with node-3/);
    expect(out).toMatch(/counter +│ \S+ +│ node-3 +│ node-3 +│ 1 +│ \w/);
    expect(out).toMatch(/other .*- .*- .*- .*0 .*state/);
    expect((await atMinority('status', '--json')).json()).toMatchObject({
      autonomy: {
        acting_manager: here.cluster.node(3).id,
        agents: expect.arrayContaining([expect.objectContaining({ agent: 'other', branch: null, host: null })]),
      },
    });
  });

  it('deploy refuses an unknown partition policy', async () => {
    expect((await conclave('deploy', 'counter', '--partition', 'sometimes')).code).toBe(2);
  });
});
