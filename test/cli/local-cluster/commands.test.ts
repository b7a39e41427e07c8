import { join } from 'node:path';
import { decodeJwt, decodeProtectedHeader } from 'jose';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { openHome } from '../../../node/cli/local-cluster/home.ts';
import { createProgram, runCommandLine } from '../../../node/cli/program.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { MemoryCluster } from '../../fixtures/memory-cluster.ts';
import { agentView } from '../../fixtures/views.ts';
import { atNode, Printed } from '../run.ts';

const here = atNode();
const { conclave } = here;
const counter = (more = {}) => here.cluster.deploy('counter', more);
const grow = () => here.cluster.add({}, {});
afterEach(() => void vi.unstubAllEnvs());

describe('status', () => {
  it('status shows the leader and its term, every node with its load, and every agent with its replicas', async () => {
    await here.cluster.add({}, {}, { CONCLAVE_CAPABILITIES: 'gpu' }, {}, {});
    const { epoch } = await counter({ capabilities: ['gpu'] });
    const { code, out } = await conclave('status');
    expect(code).toBe(0);
    expect(out).toMatch(/node-1 leads in term \d+/);
    expect(out).toMatch(/mode quorum/);
    expect(out).toMatch(
      new RegExp(
        `node-1 .*${here.node.id.slice(-7)} .*leader .*votes: founder .*active .*0/1000 .*25 % .*96 MB .*${here.url}`,
      ),
    );
    expect(out).toMatch(/node-2 .*voter/);
    expect(out).toMatch(/node-6 .*learner/);
    expect(out).toMatch(new RegExp(`counter .*active .*node-4 .*${epoch} .*3/3 .*least_loaded .*deployed`));
    expect(out).not.toContain('\u001b');
  });

  it('status --json prints one object: nodes, leader, agents and mode', async () => {
    await grow();
    await counter({ on: 2 });
    const { code, json } = await conclave('status', '--json');
    expect(code).toBe(0);
    expect(json()).toMatchObject({
      mode: 'quorum',
      leader: { id: here.node.id, term: expect.any(Number) },
      nodes: [{ name: 'node-1' }, { name: 'node-2' }, { name: 'node-3' }],
      agents: [{ id: 'counter', host_name: 'node-2' }],
    });
  });

  it('status reports that there is no leader', async () => {
    await grow();
    here.cluster.network.isolate(here.node.id);
    await here.cluster.pass(5_000);
    const { code, out } = await conclave('status');
    expect(code).toBe(0);
    expect(out).toMatch(/no leader/);
    expect(out).toMatch(/autonomous/);
    expect(out).toMatch(/No agents yet/);
  });
});

describe('nodes, agents and agent', () => {
  it('nodes and agents print lists, and agent shows why each node was or was not chosen', async () => {
    await here.cluster.add({ CONCLAVE_CAPABILITIES: 'gpu' }, {});
    await counter({ capabilities: ['gpu'] });
    expect((await conclave('nodes')).out).toMatch(/node-3/);
    expect((await conclave('nodes', '--json')).json()).toMatchObject({ nodes: [{ name: 'node-1' }, {}, {}] });
    expect((await conclave('agents')).out).toMatch(/counter/);
    const { out } = await conclave('agent', 'counter');
    expect(out).toMatch(/node-2: .*cpu.* \(score \d+\.\d\d\)/);
    expect(out).toMatch(/not node-3: .*gpu/);
  });
});

describe('the size of a state', () => {
  it.each([
    [700, '700 KB'],
    [800, '800 KB of 1.0 MB'],
  ])('agents shows a state of %i KB, and the limit when it is near', async (kilobytes, size) => {
    here.node.intercepts.agents = () => [agentView('a', { size: { bytes: kilobytes * 1024, bytesMax: 1024 * 1024 } })];
    expect((await conclave('agents')).out).toContain(` ${size} `);
  });
});

describe('rebalance', () => {
  it('rebalance shows what the cluster does about uneven nodes, and sends orders', async () => {
    await here.cluster.deploy('a', { count: 12 });
    await grow();
    expect((await conclave('rebalance', '--suspend')).out).toBe('Rebalancing: suspended by an operator.\n');
    expect(await conclave('rebalance')).toMatchObject({ code: 0, out: 'Rebalancing: suspended by an operator.\n' });
    expect((await conclave('rebalance', '--resume', '--json')).json()).not.toMatchObject({ phase: 'suspended' });
    expect((await conclave('rebalance', '--now')).out).toMatch(/^Rebalancing: (?!begins at once).*\.\n$/);
    await here.cluster.until(async () => (await here.cluster.call('GET', '/nodes/node-1')).agents < 12);
    const moving = { phase: 'moving', text: '3 of 12 moves done', moves: { done: 3, failed: 0, all: 12 } } as const;
    here.node.intercepts.rebalance = async (_, real) => ({ ...(await real()), ...moving });
    expect((await conclave('rebalance')).out).toBe('Rebalancing: 3 of 12 moves done.\n');
    expect((await conclave('rebalance', '--json')).json()).toMatchObject({ phase: 'moving', moves: { all: 12 } });
    expect((await conclave('rebalance', '--now', '--suspend')).code).toBe(2);
  });
});

describe('drain', () => {
  /** A task keeps the agent on node-3 until it is cancelled. */
  beforeEach(async () => {
    await grow();
    await counter({ on: 3 });
    await here.cluster.hang('counter');
  });

  /** Runs `drain --wait`, and does something once the command has shown what it waits for. */
  async function drainAnd(act: () => Promise<unknown>, ...options: string[]) {
    const console = { out: new Printed(), err: new Printed() };
    const access = ['--admin', here.url, '--token', here.cluster.token];
    const ended = runCommandLine(['drain', 'node-3', '--wait', ...options, ...access], console);
    await expect.poll(() => console.err.text).toMatch(/waits for agent counter/);
    await act();
    return { code: await ended, out: console.out.text, err: console.err.text };
  }

  it('drain begins a drain, and --undo ends it', async () => {
    const begun = await conclave('drain', 'node-3', '--deadline', '60');
    expect([begun.code, begun.out]).toEqual([
      0,
      expect.stringMatching(/node-3 is draining; remaining agents: 1, .*waits for agent counter/s),
    ]);
    expect(here.node.askedFor('drain')).toMatchObject([{ deadlineMs: 60_000 }]);
    const undone = await conclave('drain', 'node-3', '--undo');
    expect([undone.code, undone.out]).toEqual([
      0,
      expect.stringMatching(/node-3 is not draining: it takes agents again/),
    ]);
  });

  it('drain --wait exits with 1 if the drain is overdue or undone', async () => {
    const overdue = await drainAnd(() => here.cluster.pass(2_000), '--deadline', '1');
    expect([overdue.code, overdue.err]).toEqual([
      1,
      expect.stringMatching(/not drained in time; it waits for agent counter.*--undo/s),
    ]);
    await conclave('drain', 'node-3', '--undo');
    const undone = await drainAnd(() => conclave('drain', 'node-3', '--undo'));
    expect([undone.code, undone.err]).toEqual([1, expect.stringMatching(/was cancelled in the meantime/)]);
  });

  it('drain --wait prints once what the node keeps', async () => {
    const { code, out, err } = await drainAnd(() => conclave('tasks', 'counter', '--cancel', 'now'));
    expect([code, out]).toEqual([
      0,
      expect.stringMatching(/^node-3 is drained: it may be switched off\.\n( {2}keeps .*\n)+$/),
    ]);
    expect(out).toContain('keeps its vote');
    expect(err).not.toContain('keeps');
  });
});

describe('lead', () => {
  it('lead transfers the leadership, and waits for it', async () => {
    const { code, out } = await conclave('lead', 'node-1');
    expect([code, out.trim()]).toEqual([0, 'node-1 is the leader already.']);
    await grow();
    expect((await conclave('lead', 'node-2')).code).toBe(0);
    expect((await here.cluster.call('GET', '/status')).leader.name).toBe('node-2');
  });

  it('lead reports if another node leads in the end', async () => {
    await grow();
    here.node.intercepts.lead = ({ node }) => ({ node, from: here.node.id });
    const { code, err } = await conclave('lead', 'node-2');
    expect([code, err]).toEqual([
      1,
      expect.stringMatching(/^node-2 did not become the leader; node-1 leads\. .* Try again\.\n$/),
    ]);
  });
});

describe('task, state, migrate and delete', () => {
  beforeEach(async () => void (await counter()));

  it('task prints the result on several lines, or with --json on one', async () => {
    const { code, out } = await conclave('task', 'counter', '{"add":3}', '--id', 't-1', '--ttl-ms', '9000');
    expect([code, out]).toEqual([0, '{\n  "totalCount": 3\n}\n']);
    expect(here.node.asked[0]).toMatchObject({ agent: 'counter', task: 't-1', ttlMs: 9_000 });
    const { json } = await conclave('task', 'counter', '1', '--id', 't-2', '--json');
    expect(json()).toEqual({ agent: 'counter', task: 't-2', result: { totalCount: 3 } });
  });

  it('task --follow prints progress, and tasks lists what an agent has to do', async () => {
    const payload = JSON.stringify({ add: 3, progress: [{ done: 1 }, 2] });
    const followed = await conclave('task', 'counter', payload, '--follow', '--priority', '9', '--key', 'k');
    expect([followed.code, followed.out]).toEqual([0, '{"done":1}\n2\n{\n  "totalCount": 3\n}\n']);
    expect(here.node.asked[0]).toMatchObject({ priority: 9, key: 'k', progress: true });
    await here.cluster.deadLetter('counter');
    const failed = await conclave('task', 'counter', '1', '--id', 'poison', '--follow');
    expect([failed.code, failed.err]).toEqual([1, expect.stringMatching(/^taskSetAside: .*--retry poison/)]);
    await here.cluster.hang('counter');
    for (const id of ['later', 'behind']) {
      void here.node.send('POST', '/api/v1/cluster/agents/counter/tasks', { id, payload: 1, key: 'k' });
      await here.cluster.until(() => here.node.askedFor('task').at(-1)?.task === id);
    }
    const { out } = await conclave('tasks', 'counter');
    expect(out).toMatch(/now runs, for \d+ ms so far; waiting: 2/);
    expect(out).toMatch(/later .*its host/);
    expect(out).toMatch(/behind .*k .*node-1/);
    expect(out).toMatch(/poison.*3.*\d+.*its thread ended with code 1/);
  });

  it('task keeps numbers to the last digit, in the payload and in the result', async () => {
    const big = '{"order":9007199254740993}';
    // A JavaScript agent would round the number itself.
    here.node.intercepts.task = ({ agent, task, payload }, _, progress) => {
      progress?.(1, payload);
      return { agent, task, value: payload };
    };
    const { out } = await conclave('task', 'counter', big, '--follow');
    expect(out).toBe(`${big}\n{\n  "order": 9007199254740993\n}\n`);
  });

  it('task accepts the text of a file that begins with a byte-order mark', async () => {
    expect((await conclave('task', 'counter', '\ufeff{"add":1}\r\n')).code).toBe(0);
  });

  it('publish reports how to repeat the task for agents that have not done it', async () => {
    await here.cluster.deploy('b');
    for (const name of ['counter', 'b']) await conclave('topics', name, 'prices');
    here.node.intercepts.task = ({ agent }, real) =>
      agent === 'b' ? errors.agentNotReady({ agent, why: 'it starts' }) : real();
    const { code, out, err } = await conclave('publish', 'prices', '1');
    expect([code, out]).toEqual([1, expect.stringMatching(/b .*agentNotReady/)]);
    const given = here.node.asked.flatMap((asked) => (asked.type === 'task' ? [asked.task] : []));
    expect(err).toContain(`--id ${given[0]}"`);
    here.node.intercepts = {};
    await conclave('publish', 'prices', '1', '--id', 'p-1');
    expect((await conclave('publish', 'prices', '2', '--id', 'p-1')).err).toMatch(/send this one with another "--id"/);
  });

  it('tasks retries a task or cancels one, and refuses both at once', async () => {
    await here.cluster.deadLetter('counter');
    expect((await conclave('tasks', 'counter', '--retry', 'poison')).out).toBe('{\n  "totalCount": 3\n}\n');
    await here.cluster.hang('counter');
    void conclave('task', 'counter', '1', '--id', 't-1');
    await expect.poll(() => here.cluster.call('GET', '/agents/counter/tasks')).toMatchObject({ waiting: 1 });
    expect((await conclave('tasks', 'counter', '--cancel', 't-1')).out).toBe(
      't-1 was cancelled before it began. It has no effect.\n',
    );
    const both = await conclave('tasks', 'counter', '--retry', 'a', '--cancel', 'b');
    expect([both.code, both.err]).toEqual([2, expect.stringMatching(/Give either --retry or --cancel/)]);
  });

  it('state prints the state, or its bytes in base64', async () => {
    await here.cluster.task('counter', { add: 3 });
    expect((await conclave('state', 'counter')).out).toBe('{\n  "totalCount": 3\n}\n');
    here.node.intercepts.state = ({ agent }) => ({ agent, epoch: 1, sequence: 0, state: Uint8Array.of(255) });
    expect((await conclave('state', 'counter')).out).toBe('/w==\n');
  });

  it('migrate accepts the name of a node, and agent shows who caused the move', async () => {
    await grow();
    expect((await conclave('migrate', 'counter', 'node-3')).out).toMatch(/counter .*node-3/);
    await here.cluster.pass(5_000);
    const { out } = await conclave('agent', 'counter');
    expect(out).toMatch(/an operator chose the node/);
    expect(out).toMatch(/\(1 lost disk, 1 out of reach\)/);
  });

  it('migrate reports that the agent is there already', async () => {
    const { code, out } = await conclave('migrate', 'counter', 'node-1', '--wait');
    expect([code, out]).toEqual([0, 'counter is on node-1 already. Nothing was changed.\n']);
    expect((await conclave('migrate', 'counter', 'node-1', '--json')).json()).toMatchObject({ already_there: true });
  });

  /** Begins a move to node-3 that waits for the task `long-1`. */
  async function waitingMove() {
    await grow();
    await here.cluster.hang('counter', 'long-1');
    const ended = conclave('migrate', 'counter', 'node-3', '--wait');
    await expect.poll(() => here.cluster.agent('counter')).toMatchObject({ migration: { waits_for_task: 'long-1' } });
    return { ended };
  }

  it('migrate --wait shows the progress until the agent has moved, and agent names the task that it waits for', async () => {
    here.node.intercepts.migrate = async (_, real) => {
      const { agent } = await real();
      return { agent: { ...agent, migration: agent.migration && { ...agent.migration, bytesCopied: 4, bytes: 9 } } };
    };
    const { ended } = await waitingMove();
    expect((await conclave('agent', 'counter')).out).toMatch(
      /counter keeps running until task "long-1" ends, then it moves to node-3, which is prepared;/,
    );
    await conclave('tasks', 'counter', '--cancel', 'long-1');
    const { code, out, err } = await ended;
    expect([code, err]).toEqual([
      0,
      expect.stringMatching(/^counter keeps running while node-3 is prepared: 4 of 9 bytes are copied\n/),
    ]);
    expect(out).toMatch(/counter .*node-3/);
  });

  it('migrate --wait exits with 1 if the move fails', async () => {
    const { ended } = await waitingMove();
    await here.cluster.lose(3);
    expect(await ended).toMatchObject({ code: 1, err: expect.stringMatching(/was not moved: .*node-3/) });
  });

  it('migrate --cancel cancels a move, and otherwise a target is required', async () => {
    const { ended } = await waitingMove();
    expect((await conclave('migrate', 'counter', '--cancel')).code).toBe(0);
    expect((await ended).err).toContain('an operator cancelled it');
    expect((await conclave('migrate', 'counter')).err).toMatch(/Name the target node/);
  });

  it('agent shows that an agent is stuck, and the missing replicas', async () => {
    await grow();
    await here.cluster.deploy('lossy', { holders: 1, on: 3 });
    await here.cluster.pass(5_000);
    await here.cluster.lose(3);
    await here.cluster.until(async () => (await here.cluster.agent('lossy')).stuck);
    expect((await conclave('agents')).out).toMatch(/lossy .*stuck .*holders are missing: node-3/);
  });

  it('topics replaces or removes the topics of an agent', async () => {
    const set = await conclave('topics', 'counter', 'prices', 'trades');
    expect([set.code, set.out]).toEqual([0, 'counter has the topics prices, trades.\n']);
    expect((await here.cluster.agent('counter')).topics).toEqual(['prices', 'trades']);
    expect((await conclave('topics', 'counter', '--none', '--json')).json()).toMatchObject({ topics: [] });
    for (const wrong of [[], ['prices', '--none']]) {
      expect((await conclave('topics', 'counter', ...wrong)).err).toMatch(/either the new list of topics or --none/);
    }
  });

  it('delete deletes an agent', async () => {
    expect((await conclave('delete', 'counter')).out).toBe('counter is deleted.\n');
    expect((await conclave('agents')).out).toContain('No agents');
  });
});

describe('errors', () => {
  it('errors of the cluster are printed with their code, and the exit code is 1', async () => {
    const plain = await conclave('agent', 'nobody');
    expect([plain.code, plain.out]).toEqual([1, '']);
    expect(plain.err).toBe(`agentUnknown: ${agentErrors.agentUnknown({ agent: 'nobody' }).message}\n`);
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

  it('wrong usage is an object for scripts, too', async () => {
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
    expect((await conclave('deploy', '--capability', 'gpu', '--count', '1', 'counter')).err).toMatch(
      /^agentUnplaceable: .*gpu/,
    );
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

  it('the help fits on two screens, begins with the first steps, and names every command', async () => {
    const [{ out }, { out: full }] = [await conclave('--help'), await conclave('help', '--all')];
    expect(out.split('\n').length).toBeLessThanOrEqual(60);
    expect(out).toMatch(/\nFirst steps:\n {2}init /);
    const listed = /\nAll commands:\n(.*?)\n\n/s.exec(out)?.[1]?.split(/[\s,]+/);
    const { program } = createProgram({ out: new Printed(), err: new Printed() });
    for (const name of program.commands.map((command) => command.name()).filter((name) => name !== 'help')) {
      expect(listed).toContain(name);
      expect(full).toMatch(new RegExp(`\n  ${name}  +\\w`));
    }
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
    const other = await MemoryCluster.start({ tokenPublicKeyPem: Buffer.from(tokenPublicKey).toString('utf8') });
    vi.stubEnv('CONCLAVE_ADMIN', other.node().url);
    expect(await bare('kv', 'delete', 'a', '--name', 'one')).toEqual({ code: 0, out: 'There is no key a.\n', err: '' });
    other.token = out.trim();
    expect(await other.call('GET', '/token')).toMatchObject({ role: 'admin' });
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
