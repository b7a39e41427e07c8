import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { atNode } from '../run.ts';

const here = atNode({ nodes: [{}, { CONCLAVE_SITE: 'us' }, { CONCLAVE_SITE: 'eu' }] });
const { conclave } = here;

async function counterOn3(more = {}): Promise<void> {
  await here.cluster.deploy('counter', { on: 3, ...more });
  await here.cluster.pass(5_000);
}

describe('plan', () => {
  it('plan shows the moves, their cost and how full the nodes would be', async () => {
    await counterOn3();
    here.node.intercepts.plan = async (_, real) => {
      const plan = await real();
      const moves = plan.moves.map((move) => ({ ...move, bytes: 2_048, pauseMs: 50 }));
      return { ...plan, moves, copies: { states: 2, bytes: 2_048, unknown: 1 } };
    };
    const { code, out } = await conclave('plan', 'drain', 'node-3');
    expect(code).toBe(0);
    expect(out).toMatch(/1 agent would move, 0 would have no place/);
    expect(out).toMatch(/counter .*node-3 .*node-1 .*2 KB .*50 ms .*\w/);
    expect(out).toMatch(/node-1 .*0 → 1 .*\d+ → \d+ %/);
    expect(out).not.toMatch(/node-2/);
    expect(out).toMatch(/2 copies of states \(2 KB, and 1 of unknown size\); .* some 50 ms/);
  });

  it('plan lose --remote-site shows where the agents of that site could start anew, and what is lost', async () => {
    const agents = [
      { agent: 'a', type: 't', node: here.cluster.node(2).id },
      { agent: 'b', type: 't', site: 'us-1', reason: 'at home\u001b[2J no room' },
    ];
    const remoteSite = { site: 'eu-1', cutSinceMs: 0, intentsPending: 2, agents };
    const empty = { version: 7, moves: [], unplaced: [], cut: undefined, voters: undefined };
    const nodes = [
      { node: here.cluster.node(2).id, name: 'node-2', before: { agents: 0, full: 0 }, after: { agents: 1, full: 1 } },
    ];
    here.node.intercepts.plan = () => ({ ...empty, nodes, copies: { states: 0, bytes: 0, unknown: 0 }, remoteSite });
    const { code, out } = await conclave('plan', 'lose', '--remote-site', 'eu-1');
    expect(code).toBe(0);
    expect(here.node.asked.at(-1)).toMatchObject({ asked: { kind: 'lose', remoteSite: 'eu-1' } });
    expect(out).toMatch(
      /2 agents would be lost with eu-1; 2 could start anew.*node-2.*site us-1.*states would be lost/s,
    );
    expect(out).toMatch(/2 intents .* not connected/s);
    expect(out).not.toContain('\u001b[2J');
    expect((await conclave('plan', 'lose', 'node-2', '--remote-site', 'eu-1')).code).toBe(2);
  });

  it('plan exits with 1 if an agent would have no node, and reports the fate of the majority', async () => {
    await counterOn3();
    here.node.intercepts.plan = async (_, real) => ({ ...(await real()), cut: '3 more agents are concerned' });
    const { code, out } = await conclave('plan', 'lose', 'node-2', '--site', 'eu', 'us');
    expect(code).toBe(1);
    expect(out).toMatch(/counter .*node-3 .*(majority|holders)/);
    expect(out).toMatch(/node-3 .*1 → lost/);
    expect(out).toMatch(/1 voter would be left, and 2 are a majority: nothing could be decided/);
    expect(out).toMatch(/The plan is incomplete: 3 more agents are concerned/);
    expect((await conclave('plan', 'lose')).code).toBe(2);
  });

  it('plan deploy has the options of deploy', async () => {
    const { out } = await conclave(
      'plan',
      'deploy',
      'counter',
      ...'--count 5 --resource memory=5000 --spread'.split(' '),
    );
    expect(out).toMatch(/3 agents would .*, 2 would have no place/);
    expect(here.node.asked.at(-1)).toMatchObject({ asked: { deploy: { constraints: { spread: {} } } } });
  });

  it('plan apply accepts the printed plan, and is refused when it is outdated', async () => {
    await counterOn3();
    const file = join(here.directory, 'plan.json');
    // The encoding of PowerShell.
    await writeFile(file, `\ufeff${(await conclave('plan', 'drain', 'node-3', '--json')).out}`, 'utf16le');
    const applied = await conclave('plan', 'apply', file);
    expect([applied.code, applied.out]).toEqual([
      0,
      expect.stringMatching(/drain has begun: 1 agent moves as planned/),
    ]);
    await here.cluster.until(async () => (await here.cluster.agent('counter')).host_name === 'node-1');
    const outdated = await conclave('plan', 'apply', file);
    expect([outdated.code, outdated.err]).toEqual([1, expect.stringMatching(/^planOutdated: .*index \d+,.*index \d+/)]);
  });

  it('plan apply explains what is wrong with an invalid file', async () => {
    const file = join(here.directory, 'other.json');
    await writeFile(file, '{}');
    expect(await conclave('plan', 'apply', file)).toMatchObject({
      code: 2,
      err: expect.stringMatching(/no plan in it/),
    });
    await writeFile(file, '\n');
    expect((await conclave('plan', 'apply', file)).err).toMatch(/other\.json is empty\. Nothing was changed/);
    const missing = await conclave('plan', 'apply', join(here.directory, 'none.json'));
    expect(missing).toMatchObject({ code: 2, err: expect.stringMatching(/cannot be read/) });
  });
});
