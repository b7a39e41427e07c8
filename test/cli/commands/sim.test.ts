import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCommandLine } from '../../../node/cli/program.ts';
import { Printed } from '../run.ts';

const root = join(import.meta.dirname, '..', '..', '..');
let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'sim-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function sim(...argv: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  const code = await runCommandLine(['sim', ...argv, '--out', folder], console);
  return { code, out: console.out.text, err: console.err.text, json: () => JSON.parse(console.out.text) };
}

const short = ['--nodes', '3', '--minutes', '0.1'];

describe('one run of the simulator', () => {
  test('a run is printed as a story with a verdict, and has only the requested faults', async () => {
    const { code, out } = await sim('--seed', '3', '--nodes', '3', '--minutes', '0.2', '--faults', 'crash');
    expect(code).toBe(0);
    expect(out).toContain('Seed 3');
    expect(out).toMatch(/leads in term/);
    expect(out).toContain('Every promise held.');
    // At 12 s the faults of the run end, and a last one begins that stays.
    const faults = out.split('\n').filter((line) => line.includes('✗') && Number.parseFloat(line) < 12);
    expect(faults).not.toEqual([]);
    for (const fault of faults) expect(fault).toMatch(/crash/);
    expect(out).not.toContain('none of the chosen faults');
  });

  test('a run says so if its seed drew none of the requested faults', async () => {
    const { out } = await sim('--seed', '7', ...short, '--faults', 'atMerge');
    expect(out).toContain('This seed drew none of the chosen faults.');
  });

  test.each(['--sites', '--consensus'])('%s warns of faults that no seed can draw', async (option) => {
    const { code, out, err } = await sim('--seed', '7', option, '--minutes', '0.01', '--faults', 'regroup');
    expect(code).toBe(0);
    expect(err).toContain(`None of the chosen faults occurs with ${option}`);
    expect(out).not.toContain('Try another seed');
  });

  test('a run is repeated by its seed, printed as one object, and written as a self-contained page', async () => {
    const file = join(folder, 'out.html');
    const one = await sim('--seed', '7', ...short, '--json');
    const other = await sim('--seed', '7', ...short, '--json', '--report', file);
    expect(one.json()).toMatchObject({ seed: '7', ok: true, nodes: 3 });
    expect(one.json().hash).toMatch(/^[0-9a-f]{16}$/);
    expect(other.json()).toEqual({ ...one.json(), report: file });
    const page = readFileSync(file, 'utf8');
    expect(page).toContain('<!doctype html>');
    expect(page).not.toMatch(/(src|href)="https?:/);
  });
});

describe('many runs', () => {
  test('many runs are summed up, with the marks that none hit', async () => {
    const { code, out } = await sim('--runs', '2', '--jobs', '2', '--seed', '10', ...short);
    expect(code).toBe(0);
    expect(out).toMatch(/2 of 2 seeds/);
    expect(out).toMatch(/Coverage marks: \d+ of \d+ hit\. Never hit:/);
  });
});

describe('a scenario', () => {
  test.each(['split-brain', 'host-suspended', 'rolling-restart'])('the scenario %s holds', async (name) => {
    const { code, out, err } = await sim(
      '--scenario',
      join(root, 'examples', 'scenarios', `${name}.ts`),
      '--seed',
      '1',
    );
    expect(code, out + err).toBe(0);
  });

  test('a scenario that disconnects an unknown node is an error, not a violation', async () => {
    const file = join(folder, 'mistake.ts');
    writeFileSync(
      file,
      `export default { title: 'x', nodes: 3, story(stage) { stage.settle(); stage.partition([['n9']]); } };`,
    );
    const { code, err } = await sim('--scenario', file);
    expect(code).toBe(2);
    expect(err).toContain('There is no node n9. There are n1, n2, n3.');
  });

  test('a scenario whose expectation fails is a violation', async () => {
    const file = join(folder, 'fails.ts');
    const story = `stage.settle(); stage.expect('the moon is made of cheese', false);`;
    writeFileSync(file, `export default { title: 'x', nodes: 3, story(stage) { ${story} } };`);
    const { code, out } = await sim('--scenario', file);
    expect(code).toBe(1);
    expect(out).toContain('the moon is made of cheese');
  });

  test('an asynchronous story is refused, since its failures would be lost', async () => {
    const file = join(folder, 'async.ts');
    writeFileSync(file, `export default { title: 'x', nodes: 1, async story(stage) { stage.expect('no', false); } };`);
    const { code, err } = await sim('--scenario', file, '--seed', '1');
    expect(code).toBe(2);
    expect(err).toContain('The story returned a promise');
  });

  test('an invalid scenario is refused', async () => {
    const file = join(folder, 'none.ts');
    writeFileSync(file, 'export default 7;');
    expect(await sim('--scenario', file)).toMatchObject({ code: 2 });
  });
});

describe('agents of the user', () => {
  const tasks = (): string => {
    const file = join(folder, 'ticks.jsonl');
    writeFileSync(file, '{"symbol":"MSFT","price":39.81}\n{"symbol":"AAPL","price":25.94}\n');
    return file;
  };

  test('the agents are compared with an undisturbed instance', async () => {
    const agent = join(root, 'examples', 'trading');
    const { code, json } = await sim('--seed', '4', ...short, '--agent', agent, '--tasks', tasks(), '--json');
    expect(code).toBe(0);
    const { guests } = json();
    expect(guests).toHaveLength(3);
    for (const guest of guests) {
      expect(guest.tasks).toBeGreaterThan(5);
      expect(guest).not.toHaveProperty('notCompared');
    }
  });

  test('the agents may send messages and set timers', async () => {
    const agent = join(folder, 'chatty');
    mkdirSync(agent);
    const code = `export default {
      init: () => ({ done: 0, heard: 0, replies: 0, ticks: 0 }),
      handle(state, { tick, hello, reply }) {
        if (tick) state.ticks += 1;
        else if (reply) state.replies += 1;
        else if (hello) state.heard += 1;
        else {
          state.done += 1;
          const key = String(state.done % 3);
          const send = [{ to: { type: 'chatty', key }, task: { hello: true }, reply: 'thanks' }];
          const timers = [{ name: 'tick', afterMs: 300, task: { tick: true } }];
          return { state, result: state.done, send, timers };
        }
        return { state, result: null };
      },
    };`;
    writeFileSync(join(agent, 'agent.js'), code);
    const { code: exit, json } = await sim('--seed', '2', ...short, '--agent', agent, '--tasks', tasks(), '--json');
    expect(exit).toBe(0);
    const { guests } = json();
    for (const guest of guests) expect(guest).not.toHaveProperty('notCompared');
  });

  test('a scenario runs the agents, and the command that repeats it names them', async () => {
    const file = join(folder, 'with-agents.ts');
    const story = `stage.expect('it has a second host', stage.hostOf('trading-2') === 'nowhere');`;
    writeFileSync(file, `export default { title: 'x', nodes: 3, story(stage) { ${story} } };`);
    const agent = join(root, 'examples', 'trading');
    const { code, out, err } = await sim('--scenario', file, '--agent', agent, '--tasks', tasks(), '--count', '2');
    expect(code, err).toBe(1);
    expect(out).toMatch(/See it again: .*--agent .*trading.* --tasks .*ticks\.jsonl.* --count 2 --scenario /);
  });

  test('the agents need tasks', async () => {
    const { code, err } = await sim('--agent', join(root, 'examples', 'trading'));
    expect(code).toBe(2);
    expect(err).toContain('--tasks');
  });
});

describe('a replay', () => {
  let simulator: typeof import('../../../sim/main.ts');
  let plan: ReturnType<typeof simulator.drawPlan>;
  let told: ReturnType<typeof simulator.runPlan>;
  beforeAll(async () => {
    simulator = await import(join(root, 'dist', 'sim.mjs'));
    plan = simulator.drawPlan('9', { nodes: 3, minutes: 0.1 });
    told = simulator.runPlan(plan);
  });

  const replayOf = (changes: object): string => {
    const { hash, steps } = told;
    const program = simulator.programHash();
    const file = join(folder, `replay-${Object.keys(changes).join('-')}.json`);
    const replay = { version: 'unbuilt', program, plan, modules: {}, hash, steps, footprints: '', ...changes };
    writeFileSync(file, simulator.replayText(replay));
    return file;
  };

  test('a replay with a changed binary is refused, and with --force it leads to the same event', async () => {
    const file = replayOf({ program: 'another' });
    const refused = await sim('--replay', file);
    expect(refused.code).toBe(2);
    expect(refused.err).toContain('--force');
    const { code, out, err } = await sim('--replay', file, '--force');
    expect(code, err).toBe(0);
    expect(out).toContain('The same run, to the same event');
  });

  test('a replay that diverges says so', async () => {
    const { code, out, err } = await sim('--replay', replayOf({ hash: '0000000000000000' }));
    expect(code, err).toBe(0);
    expect(out).toContain('This is no longer the same run');
  });

  test('a regression, which has only a plan, runs without --force and is compared with no earlier run', async () => {
    const file = join(folder, 'regression.json');
    const { plan } = JSON.parse(readFileSync(replayOf({}), 'utf8')) as { plan: object };
    const replay = (more: object) => {
      writeFileSync(file, JSON.stringify({ found: 'A cause.', checker: 'any', plan, ...more }));
      return sim('--replay', file);
    };
    const { code, out, err } = await replay({});
    expect(code, err).toBe(0);
    expect(out).toContain('Every promise held.');
    expect(out).not.toContain('same run');
    expect(await replay({ limits: { branchesEndedMax: 1 } })).toMatchObject({
      code: 2,
      err: expect.stringContaining('fixed limits'),
    });
    expect(await replay({ plan: { ...plan, nodes: 0 } })).toMatchObject({
      code: 2,
      err: expect.stringContaining('plan.nodes'),
    });
  });

  test('a damaged file is refused', async () => {
    const file = replayOf({ plan: { seed: '1', nodes: 0 } });
    expect(await sim('--replay', file)).toMatchObject({ code: 2 });
  });
});

describe('wrong usage of sim', () => {
  test.each([
    [['--runs', '0'], 'whole number'],
    [['--seed', 'x'], 'whole number'],
    [['--minutes', '-1'], 'above 0'],
    [['--faults', 'gremlins'], 'There is no fault "gremlins"'],
    [['--replay', 'nowhere.json'], 'There is no file'],
    [['--replay', 'docs'], 'docs is a folder'],
    [['--scenario', 'nowhere.ts'], 'There is no file'],
    [['--replay', 'package.json'], 'not a replay file'],
    [['--runs', '2', '--replay', 'x.json'], 'leave --runs out'],
  ])('the options %j exit with 2 and run nothing', async (argv, words) => {
    const { code, out, err } = await sim(...argv);
    expect(code).toBe(2);
    expect(err).toContain(words);
    expect(out).toBe('');
  });

  test('"--faults list" describes the faults', async () => {
    const { code, out } = await sim('--faults', 'list');
    expect(code).toBe(0);
    expect(out).toMatch(/partition +the network splits in two/);
    expect(existsSync(folder) && readdirSync(folder).some((name) => name.startsWith('conclave-sim'))).toBe(false);
  });
});
