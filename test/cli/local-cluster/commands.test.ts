import { join } from 'node:path';
import { decodeJwt, decodeProtectedHeader } from 'jose';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { runCommandLine } from '../../../node/cli/program.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { agentView, drainView, nodeView, rebalanceView } from '../../http/fake-node.ts';
import { atNode, Printed, serve } from '../run.ts';

const here = atNode();
const { conclave } = here;
afterEach(() => void vi.unstubAllEnvs());

describe('status', () => {
  it('status shows the leader and its term, every node with its load, and every agent with its holders', async () => {
    const { code, out } = await conclave('status');
    expect(code).toBe(0);
    expect(out).toMatch(/node-1 leads in term 7/);
    expect(out).toMatch(/mode quorum/);
    expect(out).toMatch(
      /node-1 .*odeone1 .*leader .*votes: founder .*active .*1\/100 .*25 % .*96 MB .*http:\/\/127\.0\.0\.1:1/,
    );
    expect(out).toMatch(/node-2 .*voter/);
    expect(out).toMatch(/node-3 .*learner/);
    expect(out).toMatch(/counter .*active .*node-2 .*12 .*2\/3 .*least_loaded .*deployed/);
    expect(out).not.toContain('\u001b');
  });

  it('status --json prints one object: nodes, leader, agents and mode', async () => {
    const { code, json } = await conclave('status', '--json');
    expect(code).toBe(0);
    expect(json()).toMatchObject({
      mode: 'quorum',
      leader: { id: nodeView(1).id, term: 7 },
      nodes: [{ name: 'node-1' }, { name: 'node-2' }, { name: 'node-3' }],
      agents: [{ id: 'counter', host_name: 'node-2' }],
    });
  });

  it('status reports that there is no leader', async () => {
    here.node.answers.status = () => ({
      cluster: 'c1',
      mode: 'autonomous',
      self: nodeView(2).id,
      leader: undefined,
      index: 3,
      nodes: [nodeView(2, { leader: false, load: undefined, status: 'inactive' })],
      agents: [],
    });
    const { code, out } = await conclave('status');
    expect(code).toBe(0);
    expect(out).toMatch(/no leader/);
    expect(out).toMatch(/autonomous/);
    expect(out).toMatch(/No agents yet/);
  });
});

describe('nodes, agents and agent', () => {
  it('nodes and agents print lists, and agent shows why each node was or was not chosen', async () => {
    expect((await conclave('nodes')).out).toMatch(/node-3/);
    expect((await conclave('nodes', '--json')).json()).toMatchObject({ nodes: [{ name: 'node-1' }, {}, {}] });
    expect((await conclave('agents')).out).toMatch(/counter/);
    const { out } = await conclave('agent', 'counter');
    expect(out).toMatch(/node-2: cpu 10 % \(score 0\.90\)/);
    expect(out).toMatch(/not node-3: it is draining/);
  });
});

describe('the size of a state', () => {
  it.each([
    [700, '700 KB'],
    [800, '800 KB of 1.0 MB'],
  ])('agents shows a state of %i KB, and the limit when it is near', async (kilobytes, size) => {
    here.node.answers.agents = () => [agentView('a', { size: { bytes: kilobytes * 1024, bytesMax: 1024 * 1024 } })];
    expect((await conclave('agents')).out).toContain(` ${size} `);
  });
});

describe('rebalance', () => {
  it('rebalance shows what the cluster does about uneven nodes, and sends orders', async () => {
    const status = await conclave('rebalance');
    expect([status.code, status.out]).toEqual([0, 'Rebalancing: 3 of 12 moves done.\n']);
    expect((await conclave('rebalance', '--suspend')).out).toBe('Rebalancing: suspended by an operator.\n');
    expect((await conclave('rebalance', '--resume', '--json')).json()).toMatchObject({
      phase: 'moving',
      moves: { all: 12 },
    });
    here.node.answers.orderRebalance = () => rebalanceView({ phase: 'due', text: 'begins at once' });
    expect((await conclave('rebalance', '--now')).out).toBe('Rebalancing: 3 of 12 moves done.\n');
    expect((await conclave('rebalance', '--now', '--suspend')).code).toBe(2);
    expect(here.node.asked).toEqual([
      { type: 'rebalance', consistency: 'leader' },
      ...['suspend', 'resume', 'now'].map((wish) => ({ type: 'orderRebalance', wish })),
      { type: 'rebalance', consistency: 'leader' },
    ]);
  });
});

describe('drain', () => {
  const draining = (changes: Parameters<typeof drainView>[0], status: 'draining' | 'active' = 'draining') => [
    nodeView(3, { status, drain: status === 'draining' ? drainView(changes) : undefined }),
  ];

  it('drain begins a drain, and --undo ends it', async () => {
    const begun = await conclave('drain', 'node-3', '--deadline', '60');
    expect([begun.code, begun.out]).toEqual([
      0,
      expect.stringMatching(/node-3 is draining; remaining agents: 1, .*waits for agent counter/s),
    ]);
    const undone = await conclave('drain', 'node-3', '--undo');
    expect([undone.code, undone.out]).toEqual([
      0,
      expect.stringMatching(/node-3 is not draining: it takes agents again/),
    ]);
    const { id } = nodeView(3);
    expect(here.node.asked.filter(({ type }) => type !== 'nodes')).toEqual([
      { type: 'drain', node: id, deadlineMs: 60_000 },
      { type: 'undrain', node: id },
    ]);
  });

  it('drain --wait shows what the drain waits for, and exits with 1 if it is overdue or undone', async () => {
    for (const [last, code, text] of [
      [draining({ done: true, kept: ['its vote'] }), 0, /node-3 is drained: it may be switched off\.\s+keeps its vote/],
      [draining({ overdue: true }), 1, /not drained in time; it waits for agent counter.*--undo/s],
      [draining({}, 'active'), 1, /was cancelled in the meantime/],
    ] as const) {
      let polls = 0;
      here.node.answers.nodes = () => (++polls < 3 ? draining({}) : [...last]);
      const ended = await conclave('drain', 'node-3', '--wait');
      expect([ended.code, ended.out + ended.err]).toEqual([code, expect.stringMatching(text)]);
      expect(ended.err).toMatch(/waits for agent counter/);
    }
  });

  it('drain --wait prints once what the node keeps', async () => {
    let polls = 0;
    here.node.answers.nodes = () => draining({ done: ++polls >= 3, kept: ['its vote'] });
    const { code, out, err } = await conclave('drain', 'node-3', '--wait');
    expect([code, out]).toEqual([0, 'node-3 is drained: it may be switched off.\n  keeps its vote\n']);
    expect(err).toContain('waits for agent counter');
    expect(err).not.toContain('keeps');
  });
});

describe('lead', () => {
  it('lead transfers the leadership, and waits for it', async () => {
    const { code, out } = await conclave('lead', 'node-1');
    expect([code, out.trim()]).toEqual([0, 'node-1 is the leader already.']);
    expect(here.node.asked).toContainEqual({ type: 'lead', node: nodeView(1).id });
  });

  it('lead reports if another node leads in the end', async () => {
    const { code, err } = await conclave('lead', 'node-2');
    expect([code, err]).toEqual([
      1,
      expect.stringMatching(/^node-2 did not become the leader; node-1 leads\. .* Try again\.\n$/),
    ]);
  });
});

describe('task, state, migrate and delete', () => {
  it('task prints the result on several lines, or with --json on one', async () => {
    const { code, out } = await conclave('task', 'counter', '{"add":1}', '--id', 't-1', '--ttl-ms', '900');
    expect([code, out]).toEqual([0, '{\n  "totalCount": 3\n}\n']);
    expect(here.node.asked[0]).toMatchObject({ agent: 'counter', task: 't-1', ttlMs: 900 });
    const { json } = await conclave('task', 'counter', '1', '--id', 't-2', '--json');
    expect(json()).toEqual({ agent: 'counter', task: 't-2', result: { totalCount: 3 } });
  });

  it('task --follow prints progress, and tasks lists what an agent has to do', async () => {
    here.node.says = ['{"done":1}', '2'];
    const followed = await conclave('task', 'counter', '1', '--id', 't-1', '--follow', '--priority', '9', '--key', 'k');
    expect([followed.code, followed.out]).toEqual([0, '{"done":1}\n2\n{\n  "totalCount": 3\n}\n']);
    expect(here.node.asked[0]).toMatchObject({ priority: 9, key: 'k', progress: true });
    here.node.answers.task = ({ agent, task }) => errors.taskSetAside({ agent, task, tries: 3, reason: 'it crashed' });
    const failed = await conclave('task', 'counter', '1', '--id', 't-1', '--follow');
    expect([failed.code, failed.err]).toEqual([1, expect.stringMatching(/^taskSetAside: .*--retry t-1/)]);
    const { out } = await conclave('tasks', 'counter');
    expect(out).toMatch(/now runs, for 12 ms so far; waiting: 2/);
    expect(out).toMatch(/later .*its host/);
    expect(out).toMatch(/behind .*k .*node-2/);
    expect(out).toMatch(/poison.*3.*17.*its thread ended with code 1/);
  });

  it('task keeps numbers to the last digit, in the payload and in the result', async () => {
    const big = '{"order":9007199254740993}';
    here.node.says = [big];
    here.node.answers.task = ({ agent, task, payload }) => ({ agent, task, value: payload });
    const { out } = await conclave('task', 'counter', big, '--follow');
    expect(out).toBe(`${big}\n{\n  "order": 9007199254740993\n}\n`);
  });

  it('task accepts the text of a file that begins with a byte-order mark', async () => {
    expect((await conclave('task', 'counter', '\ufeff{"add":1}\r\n')).code).toBe(0);
  });

  it('publish reports how to repeat the task for agents that have not done it', async () => {
    here.node.answers.agents = () => ['a', 'b'].map((name) => agentView(name, { topics: ['prices'] }));
    here.node.answers.task = ({ agent, task }) =>
      agent === 'a' ? { agent, task, value: Buffer.from('1') } : errors.agentNotReady({ agent, why: 'it starts' });
    const { code, out, err } = await conclave('publish', 'prices', '1');
    expect([code, out]).toEqual([1, expect.stringMatching(/b .*agentNotReady/)]);
    const given = here.node.asked.flatMap((asked) => (asked.type === 'task' ? [asked.task] : []));
    expect(err).toContain(`--id ${given[0]}"`);
    here.node.answers.task = ({ task }) => errors.idReused({ id: task, what: 'another task' });
    expect((await conclave('publish', 'prices', '2', '--id', 'p-1')).err).toMatch(/send this one with another "--id"/);
  });

  it('tasks retries a task or cancels one, and refuses both at once', async () => {
    expect((await conclave('tasks', 'counter', '--retry', 'poison')).out).toBe('{\n  "totalCount": 3\n}\n');
    expect(here.node.asked[0]).toMatchObject({ type: 'task', task: 'poison', retry: expect.any(String) });
    expect((await conclave('tasks', 'counter', '--cancel', 't-1')).out).toBe(
      't-1 was cancelled before it began. It has no effect.\n',
    );
    const both = await conclave('tasks', 'counter', '--retry', 'a', '--cancel', 'b');
    expect([both.code, both.err]).toEqual([2, expect.stringMatching(/Give either --retry or --cancel/)]);
  });

  it('state prints the state, or its bytes in base64', async () => {
    expect((await conclave('state', 'counter')).out).toBe('{\n  "totalCount": 3\n}\n');
    here.node.answers.state = ({ agent }) => ({ agent, epoch: 1, sequence: 0, state: Uint8Array.of(255) });
    expect((await conclave('state', 'counter')).out).toBe('/w==\n');
  });

  it('migrate accepts the name of a node', async () => {
    here.node.answers.migrate = ({ agent }) => ({ agent: agentView(agent, { hostName: 'node-3', epoch: 99 }) });
    expect((await conclave('migrate', 'counter', 'node-3')).out).toMatch(/counter .*node-3/);
    expect(here.node.asked.at(-1)).toEqual({ type: 'migrate', agent: 'counter', target: nodeView(3).id });
  });

  it('migrate reports that the agent is there already', async () => {
    const there = { hostName: 'node-3', epoch: 7 };
    here.node.answers.agent = ({ agent }) => agentView(agent, there);
    here.node.answers.migrate = ({ agent }) => ({ agent: agentView(agent, there) });
    const { code, out } = await conclave('migrate', 'counter', 'node-3', '--wait');
    expect([code, out]).toEqual([0, 'counter is on node-3 already. Nothing was changed.\n']);
    expect(JSON.parse((await conclave('migrate', 'counter', 'node-3', '--json')).out)).toMatchObject({
      already_there: true,
    });
  });

  it('migrate names the task that a move waits for', async () => {
    const migration = { phase: 'preparing' as const, target: nodeView(3).id, targetName: 'node-3', reason: 'why' };
    const more = { since: 12, sinceMs: 0, bytesCopied: 9, bytes: 9, waitsForTask: 'long-1' };
    here.node.answers.agent = ({ agent }) => agentView(agent, { migration: { ...migration, ...more } });
    expect((await conclave('agent', 'counter')).out).toMatch(
      /counter keeps running until task "long-1" ends, then it moves to node-3, which is prepared;/,
    );
  });

  it('agent shows who caused a move, and how many failures the agent can take', async () => {
    const decision = { strategy: 'least_loaded', node: 'n1', ranked: [], rejected: [], ordered: true };
    const failures = { holders: 3, reachable: 3, caughtUp: 3, disks: 1, unreachable: 1, text: 'well', ageMs: 0 };
    here.node.answers.agent = ({ agent }) => agentView(agent, { decision, failures });
    const { out } = await conclave('agent', 'counter');
    expect(out).toMatch(/an operator chose the node/);
    expect(out).toMatch(/\(1 lost disk, 1 out of reach\)/);
  });

  it('agent shows that an agent is stuck, and the missing holders', async () => {
    const missing = [{ node: 'x', name: 'node-8' }];
    const stuck = { sinceMs: 0, missing, survivors: [], last: undefined };
    here.node.answers.agents = () => [agentView('lossy', { status: 'recovering', stuck })];
    expect((await conclave('agents')).out).toMatch(/lossy .*stuck .*holders are missing: node-8/);
  });

  it('migrate --wait shows the progress until the agent has moved', async () => {
    const migration = { phase: 'preparing' as const, target: nodeView(3).id, targetName: 'node-3', reason: 'why' };
    const more = { since: 12, sinceMs: 0, bytesCopied: 4, bytes: 9 };
    const moving = { migration: { ...migration, ...more } };
    here.node.answers.migrate = ({ agent }) => ({ agent: agentView(agent, moving) });
    here.node.answers.agent = ({ agent }) => agentView(agent, { hostName: 'node-3' });
    const { code, out, err } = await conclave('migrate', 'counter', 'node-3', '--wait');
    expect([code, err]).toEqual([0, 'counter keeps running while node-3 is prepared: 4 of 9 bytes are copied\n']);
    expect(out).toMatch(/counter .*node-3/);
    expect(here.node.asked.find(({ type }) => type === 'migrate')).toMatchObject({ wait: false });
  });

  it('migrate --wait exits with 1 if the move fails', async () => {
    const migration = { phase: 'preparing' as const, target: nodeView(3).id, targetName: 'node-3', reason: 'why' };
    const more = { since: 12, sinceMs: 0, bytesCopied: undefined, bytes: undefined };
    here.node.answers.migrate = ({ agent }) => ({
      agent: agentView(agent, { migration: { ...migration, ...more } }),
    });
    const migrationEnd = { since: 12, cancelled: false, reason: 'node-3 died' };
    here.node.answers.agent = ({ agent }) => agentView(agent, { migrationEnd });
    const { code, err } = await conclave('migrate', 'counter', 'node-3', '--wait');
    expect([code, err]).toEqual([1, expect.stringMatching(/was not moved: node-3 died/)]);
  });

  it('migrate --cancel cancels a move, and otherwise a target is required', async () => {
    expect((await conclave('migrate', 'counter', '--cancel')).code).toBe(0);
    expect(here.node.asked.at(-1)).toEqual({ type: 'cancelMigration', agent: 'counter', unseal: false });
    expect((await conclave('migrate', 'counter')).err).toMatch(/Name the target node/);
  });

  it('topics replaces or removes the topics of an agent', async () => {
    const set = await conclave('topics', 'counter', 'prices', 'trades');
    expect([set.code, set.out]).toEqual([0, 'counter has the topics prices, trades.\n']);
    expect(here.node.asked).toEqual([{ type: 'setTopics', agent: 'counter', topics: ['prices', 'trades'] }]);
    expect((await conclave('topics', 'counter', '--none', '--json')).json()).toMatchObject({ topics: [] });
    for (const wrong of [[], ['prices', '--none']]) {
      expect((await conclave('topics', 'counter', ...wrong)).err).toMatch(/either the new list of topics or --none/);
    }
  });

  it('delete deletes an agent', async () => {
    expect((await conclave('delete', 'counter')).out).toBe('counter is deleted.\n');
    expect(here.node.asked).toEqual([{ type: 'delete', agent: 'counter' }]);
  });
});

describe('errors', () => {
  it('errors of the cluster are printed with their code, and the exit code is 1', async () => {
    here.node.answers.agent = ({ agent }) => errors.agentUnknown({ agent });
    const plain = await conclave('agent', 'nobody');
    expect([plain.code, plain.out]).toEqual([1, '']);
    expect(plain.err).toBe(`agentUnknown: ${errors.agentUnknown({ agent: 'nobody' }).message}\n`);
    const { code, json } = await conclave('agent', 'nobody', '--json');
    expect(code).toBe(1);
    expect(json()).toMatchObject({ ok: false, error: { code: 'agentUnknown', details: { agent: 'nobody' } } });
  });

  it('wrong usage exits with 2, and a mistyped command gets a suggestion', async () => {
    const mistyped = await conclave('statsu');
    expect([mistyped.code, mistyped.err]).toEqual([2, expect.stringContaining('Did you mean status?')]);
    for (const argv of [
      ['task', 'counter', '{add:1}'],
      ['task', 'counter'],
      ['deploy', 'x', '--count', '0'],
      ['deploy', 'x', '--isolation', 'none'],
      ['status', '--frobnicate'],
      ['up', 'many'],
      ['up', '3', '--interpreters', 'node=/usr/bin/node', 'python3'],
    ]) {
      const { code, err } = await conclave(...argv);
      expect({ argv, code, err }).toEqual({ argv, code: 2, err: expect.stringMatching(/\w/) });
    }
    expect(here.node.asked).toEqual([]);
  });

  it('wrong usage is an object for programs, too', async () => {
    for (const [argv, message] of [
      [['statsu'], "unknown command 'statsu'\n(Did you mean status?)"],
      [['status', '--frobnicate'], "unknown option '--frobnicate'"],
      [['plan'], 'a command is missing'],
    ] as const) {
      const { code, json, err } = await conclave(...argv, '--json');
      expect([code, json()]).toEqual([2, { ok: false, error: { message } }]);
      expect(err).not.toBe('');
    }
  });

  it.each([
    ['start', '"conclave up 5" starts'],
    ['stop', '"conclave down" stops the whole cluster'],
  ])('the unknown command %s leads to the right one', async (word, hint) => {
    expect(await conclave('--name', 'shop', word)).toMatchObject({ code: 2, err: expect.stringContaining(hint) });
  });

  it('an option that took the argument with its list is named', async () => {
    const { code, err } = await conclave('deploy', '--capability', 'gpu', 'counter');
    expect([code, err]).toEqual([2, expect.stringMatching(/^--capability takes every word up to the next option/m)]);
    expect((await conclave('deploy', '--capability', 'gpu', '--count', '1', 'counter')).code).toBe(0);
    expect((await conclave('deploy')).err).not.toContain('takes every word');
  });

  it('help is no error', async () => {
    const { code, out } = await conclave('--help');
    expect(code).toBe(0);
    for (const word of ['up', 'down', 'kill', 'status', 'deploy', 'task', 'events', 'token', 'Exit codes', '--admin']) {
      expect(out).toContain(word);
    }
    expect((await conclave('task', '--help')).out).toContain("conclave task counter-1 '{");
    expect((await conclave('--version')).code).toBe(0);
  });

  it.each(['plan lose', 'kv put', 'plan', 'deploy'])('help %s prints the help of that command', async (command) => {
    const names = command.split(' ');
    const expected = await conclave(...names, '--help');
    expect(expected.out).toContain(`Usage: conclave ${command} `);
    expect(await conclave('help', ...names)).toMatchObject({ code: 0, out: expected.out });
    // As when "help" is written before a whole command line.
    expect((await conclave('help', ...names, '--site', 'eu')).out).toBe(expected.out);
  });

  it('help refuses an unknown command, also one of a group, and suggests a similar one', async () => {
    for (const [names, similar] of [
      [['statsu'], 'status'],
      [['plan', 'los'], 'lose'],
    ] as const) {
      const { code, out, err } = await conclave('help', ...names);
      expect([code, out, err]).toEqual([2, '', expect.stringContaining(`Did you mean ${similar}?`)]);
    }
  });
});

describe('token and the state directory', () => {
  const bare = async (...argv: string[]) => {
    const console = { out: new Printed(), err: new Printed() };
    return { code: await runCommandLine(argv, console), out: console.out.text, err: console.err.text };
  };

  it('token prints only a bearer token that the API accepts', async () => {
    vi.stubEnv('CONCLAVE_HOME', here.directory);
    const { tokenPublicKey } = await openHome(join(here.directory, 'one')).makeSecrets();
    const { code, out } = await bare('token', '--unsafe-irrevocable', '--name', 'one');
    expect(code).toBe(0);
    expect(out).toMatch(/^[\w-]+\.[\w-]+\.[\w-]+\n$/);
    expect(decodeProtectedHeader(out.trim())).toMatchObject({ alg: 'EdDSA', typ: 'at+jwt' });
    expect(decodeJwt(out.trim()).exp).toBeGreaterThan(Date.now() / 1_000);
    const other = await serve({ tokenPublicKeyPem: Buffer.from(tokenPublicKey).toString('utf8') });
    try {
      vi.stubEnv('CONCLAVE_ADMIN', other.url);
      expect(await bare('delete', 'a', '--name', 'one')).toEqual({ code: 0, out: 'a is deleted.\n', err: '' });
    } finally {
      await other.server.close();
    }
  });

  it('a command without a key says where it looked', async () => {
    vi.stubEnv('CONCLAVE_HOME', here.directory);
    const { code, err } = await bare('status', '--name', 'absent');
    expect([code, err]).toEqual([1, expect.stringContaining(join(here.directory, 'absent'))]);
  });

  it('a command for a cluster that is not there names the others of the directory', async () => {
    vi.stubEnv('CONCLAVE_HOME', join(here.directory, 'several'));
    await openHome(join(here.directory, 'several', 'blue')).writeNote({ kind: 'processes', name: 'blue' });
    // Without this, the commands would look for a Docker engine.
    await openHome(join(here.directory, 'several', 'gone')).writeNote({ kind: 'processes', name: 'gone' });
    const others = 'Other clusters here, for "--name": blue.';
    for (const command of [['status'], ['logs', 'a'], ['kill', 'node-1']]) {
      expect((await bare(...command, '--name', 'gone')).err).toContain(others);
    }
    expect(await bare('down', '--name', 'gone')).toMatchObject({ code: 0, out: expect.stringContaining(others) });
  });

  it('a command without nodes exits with 3', async () => {
    vi.stubEnv('CONCLAVE_HOME', here.directory);
    const home = openHome(join(here.directory, 'empty-one'));
    await home.makeSecrets();
    await home.writeNote({ kind: 'processes', name: 'empty-one' });
    const { code, err } = await bare('status', '--name', 'empty-one');
    expect([code, err]).toEqual([3, expect.stringContaining('There is no cluster "empty-one" here')]);
    // Commands that need no node of the cluster print their errors in the same way.
    const logs = await bare('logs', 'a', '--name', 'empty-one', '--json');
    expect([logs.code, JSON.parse(logs.out)]).toEqual([1, { ok: false, error: { message: logs.err.trim() } }]);
  });
});
