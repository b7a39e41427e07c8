import { expect, it, vi } from 'vitest';
import { errors } from '../../../../node/kernel/model/errors.ts';
import { isTimedId } from '../../../../node/lib/timed-id.ts';
import { flow, type Run } from '../../../../sdk/flow/flow.ts';
import { atNode, run } from '../../../cli/run.ts';
import { hostFlows } from '../http/flow-node.ts';

const here = atNode();
const hostile = '\u001b[31m\u009b2J\r\u202e';
const until = <T>(check: () => T) => vi.waitFor(check, { timeout: 30_000, interval: 5 });

function deploy() {
  const cluster = hostFlows(here.node);
  const helper = flow('helper', (run) =>
    run.step('model', () => cluster.pause(1).then(() => cluster.model('question', () => 'answer'))),
  );
  const report = flow('report', async (run, input) => {
    await run.call(helper, null);
    await run.stream('draft', async function* () {
      yield* ['one\n', `two${hostile}`];
    });
    const { approved, comment } = await run.approval(`Publish?${hostile}`, { text: hostile });
    await run.stream('end', async function* () {
      yield 'three';
    });
    return { approved, comment, input };
  });
  cluster.deploy('report', [report, helper]);
  cluster.deploy('wait', [flow('wait', (run) => run.event('paid'))]);
  const approval = () =>
    until(async () => (await cluster.service.approvals(1)).items[0]?.id ?? Promise.reject(new Error('none')));
  return { cluster, approval };
}

it('run prints the stream once and then the result, although its node dies', async () => {
  const { approval } = deploy();
  await here.cluster.add({});
  const second = here.cluster.node(2);
  second.intercepts = here.node.intercepts;
  second.readiness = { ready: false, reason: '' };
  const running = run([here.url, second.url], 'run', 'report', '{"n":1}');
  const id = await approval();
  await until(() => expect(here.node.asked.at(-1)).toMatchObject({ question: expect.stringContaining('"after":8') }));
  second.readiness = { ready: true, reason: '' };
  await here.node.api.close();
  expect((await run([second.url], 'approve', id, '--comment', 'fine')).code).toBe(0);
  const { code, out, err } = await running;
  const result = JSON.stringify({ approved: true, comment: 'fine', input: { n: 1 } }, null, 2);
  expect([code, out]).toEqual([0, `one\ntwo [31m 2J  \nthree\n${result}\n`]);
  expect(err).toContain(`conclave approve ${id}`);
});

it('runs --follow does not ask a question that has been answered', async () => {
  const { approval } = deploy();
  await here.conclave('run', 'report', '{"n":1}', '--id', 'r', '--detach');
  expect((await here.conclave('approve', await approval())).code).toBe(0);
  await expect.poll(async () => (await here.conclave('runs', 'report', 'r')).out).toContain('result: ');
  const { code, err } = await here.conclave('runs', 'report', 'r', '--follow');
  expect(code).toBe(0);
  expect(err).not.toContain('conclave approve');
});

it("a run is shown with its called runs, their cost and its question, and users' text controls no terminal", async () => {
  const { approval } = deploy();
  await here.conclave('run', 'report', JSON.stringify(hostile), '--id', 'r', '--detach');
  const id = await approval();
  const { out } = await here.conclave('runs', 'report', 'r');
  expect(out).toMatch(/^report r: waiting, .* so far; 100 tokens, \$0\.0100$/m);
  expect(out).toMatch(/^call helper .*━.*\n {2}model .*█.* 1 +100 +\$0\.0100\n/m);
  expect(out).toMatch(/^approval Publish\?.*▷.*waits for a person$/m);
  const lists = [await here.conclave('runs'), await here.conclave('approvals')].map((one) => one.out);
  expect(lists).toEqual([expect.not.stringContaining('helper'), expect.stringContaining(id)]);
  expect([out, ...lists].join('').replaceAll('\n', '')).not.toMatch(/[\p{Cc}\u202e]/u);
});

it('a cancelled run ends its follower with the code 1, and goes on after a retry', async () => {
  deploy();
  await here.conclave('run', 'wait', '--id', 'r', '--detach');
  const cancelled = await here.conclave('runs', 'wait', 'r', '--cancel', '--follow');
  expect(cancelled).toMatchObject({ code: 1, out: '', err: expect.stringContaining('cancelled by operator') });
  await here.conclave('runs', 'wait', 'r', '--retry');
  const { code, out } = await here.conclave('runs', 'wait', 'r', '--event', 'paid="a=b"', '--follow', '--json');
  expect([code, JSON.parse(out.trimEnd().split('\n').at(-1) ?? '').result]).toEqual([0, 'a=b']);
});

it('--cancel lets the run clean up, and --kill runs none of its code', async () => {
  const released: string[] = [];
  const release = (run: Run) => run.step('release', () => released.push(run.id));
  hostFlows(here.node).deploy('hold', [flow('hold', (run) => run.approval('Pay?').finally(() => release(run)))]);
  for (const id of ['soft', 'hard']) await here.conclave('run', 'hold', '--id', id, '--detach');
  expect((await here.conclave('runs', 'hold', 'hard', '--kill')).err).toContain('--kill needs --cancel');
  expect((await here.conclave('runs', 'hold', 'soft', '--cancel')).out).toBe('The run soft is cancelled.\n');
  expect((await here.conclave('runs', 'hold', 'hard', '--cancel', '--kill')).out).toBe('The run hard is cancelled.\n');
  expect(released).toEqual(['soft']);
});

it('run fails when the text in its pipe has become void, and --follow prints only the present attempt', async () => {
  const cluster = hostFlows(here.node);
  const isFollowed = () => here.node.asked.some((asked) => JSON.stringify(asked).includes('events'));
  const drafts = flow('drafts', (run) =>
    run.stream('draft', async function* (step) {
      await until(() => expect(isFollowed()).toBe(true));
      yield `try ${step.try}`;
      if (step.try === 1) throw new Error('cut');
    }),
  );
  cluster.deploy('drafts', [drafts]);
  const spoiled = await here.conclave('run', 'drafts', '--id', 'r');
  expect(spoiled).toMatchObject({ code: 1, out: 'try 1\n', err: expect.stringContaining('drafts r --follow') });
  expect(await here.conclave('runs', 'drafts', 'r', '--follow')).toMatchObject({ code: 0, out: 'try 2\n"try 2"\n' });
});

it('a list without the items of a silent agent is an error, unless a partial one is asked for', async () => {
  const cluster = hostFlows(here.node);
  cluster.deploy('ask', [flow('ask', (run) => run.approval('Pay?'))], 2);
  const { agent } = (await here.conclave('run', 'ask', '--id', 'r', '--detach', '--json')).json() as { agent: string };
  await until(async () => expect((await here.conclave('approvals')).out).toContain('Pay?'));
  const silent = agent === 'ask-1' ? 'ask-2' : 'ask-1';
  const { query } = here.node.intercepts;
  here.node.intercepts.query = (asked, ...more) =>
    (asked.agent === silent ? errors.agentNotReady(asked) : query?.(asked, ...more)) as never;
  const get = async (path: string) => (await here.node.send('GET', `/api/v1${path}`)).json();
  for (const list of ['runs', 'approvals']) {
    expect(await get(`/${list}`)).toMatchObject({ error: { code: 'listIncomplete', details: { silent: [silent] } } });
    expect(await get(`/${list}?partial=true`)).toMatchObject({ [list]: [{ flow: 'ask' }], silent_agents: [silent] });
    const incomplete = { code: 1, out: expect.stringContaining('ask'), err: expect.stringContaining(silent) };
    expect(await here.conclave(list)).toMatchObject(incomplete);
  }
  expect(await get('/approvals?flow=ask&run=r')).toMatchObject({ approvals: [{ run: 'r' }], silent_agents: [] });
  expect(await get('/approvals?flow=ask&run=other')).toMatchObject({ error: { code: 'listIncomplete' } });
});

it.each([
  [['run', 'reprot'], 1, 'Did you mean report?'],
  [['run', 'report', 'no json'], 2, 'The input is not JSON'],
  [['run', 'report', 'tidal power'], 2, `'"some text"'`],
  [['runs', 'report', '--cancel'], 2, '--cancel is about one run'],
  [['runs', 'report', 'r', '--label', 'a=b'], 2, '--label is for lists of runs'],
  [['runs', '--since', 'yesterday'], 2, 'or a time such as 2027-01-04T06:00'],
])('conclave %j is refused with advice', async (argv, code, text) => {
  deploy();
  expect(await here.conclave(...argv)).toMatchObject({ code, err: expect.stringContaining(text) });
});

it('top lists what waits for a person, and state shows counts in place of a journal', async () => {
  const { approval } = deploy();
  await here.conclave('run', 'report', '--id', 'r', '--detach');
  await approval();
  expect((await here.conclave('top', '--runs')).out).toMatch(/WAITING FOR A PERSON 1\n.*\n +report +r .*Publish\?/);
  const state = new Uint8Array();
  here.node.intercepts.state = ({ agent }) => ({ agent, epoch: 1, sequence: 9, state });
  expect((await here.conclave('state', 'report-1')).json()).toMatchObject({
    runs: { waiting: 1, succeeded: 1 },
    open_approvals: 1,
  });
});

it('run says why a step waits', async () => {
  const busy = [Object.assign(new Error('529 Overloaded'), { status: 529, headers: { 'retry-after-ms': '5' } })];
  const ask = () => (busy.length > 0 ? Promise.reject(busy.pop()) : 'answer');
  hostFlows(here.node).deploy('ask', [flow('ask', (run) => run.step('model', ask))]);
  expect((await here.conclave('run', 'ask')).err).toContain(
    'step model is tried again in 5ms, after Error: 529 Overloaded',
  );
});

it('the cost of a run whose model had no price is unknown', async () => {
  const cluster = hostFlows(here.node);
  const usage = { tokens: 100, usd: 0, unpriced: 1 };
  const ask = () => cluster.pause(1).then(() => cluster.model('question', () => 'answer', usage));
  cluster.deploy('ask', [flow('ask', (run) => run.step('model', ask))]);
  const { out } = await here.conclave('run', 'ask', '--id', 'r', '--json');
  expect(JSON.parse(out).usage).toEqual({ tokens: 100, usd: null, priced_usd: 0, unpriced_calls: 1 });
  expect((await here.conclave('runs', 'ask', 'r')).out).toMatch(
    /100 tokens, cost unknown$[^]*^model .* 100 +unknown$/m,
  );
});

it('runs finds a run by its label, time and id, shows its input, and deletes it', async () => {
  hostFlows(here.node).deploy('orders', [flow('orders', () => 'done')]);
  await here.conclave('run', 'orders', '"lamp"', '--id', 'a-1', '--label', 'customer=4711', '--label', 'shop=a=b');
  await here.conclave('run', 'orders', '"desk"', '--id', 'b-1', '--label', 'customer=12');
  const listed = async (...options: string[]) => (await here.conclave('runs', 'orders', ...options)).out;
  const found = async (...options: string[]) => (await listed(...options)).match(/\b[ab]-1 |"\w+"/g)?.join('');
  expect(await found('--label', 'customer=4711', '--label', 'shop=a=b', '--since', '3650d')).toBe('a-1 "lamp"');
  expect(await found('--prefix', 'b-')).toBe('b-1 "desk"');
  expect(await listed('--until', '2026-01-01T00:00')).toContain('There are no such runs.');
  const [, before = ''] = /--before (\S+),/.exec(await listed('--limit', '1')) ?? [];
  expect(await found('--before', before)).toBe('a-1 "lamp"');
  expect(await listed('a-1')).toContain('labels: customer=4711, shop=a=b');
  expect(await listed('a-1', '--delete')).toContain('The run a-1 is deleted');
  expect(await listed('--label', 'customer=4711')).toContain('There are no such runs.');
});

it('run makes an id that carries its time', async () => {
  deploy();
  const { out } = await here.conclave('run', 'wait', '--detach');
  expect(isTimedId(out.trim())).toBe(true);
});
