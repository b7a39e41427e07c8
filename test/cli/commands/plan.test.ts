import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Plan } from '../../../node/agents/model/plan.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { nodeView } from '../../http/fake-node.ts';
import { atNode } from '../run.ts';

const here = atNode();
const { conclave } = here;
const site = { before: { agents: 2, full: 20 }, after: undefined };

const loss: Plan = {
  version: 7,
  moves: [],
  cut: '3 more agents are concerned',
  copies: { states: 0, bytes: 0, unknown: 0 },
  unplaced: [{ agent: 'a', from: nodeView(2).id, reason: 'it waits for its holders' }],
  nodes: [{ node: nodeView(2).id, name: 'node-2', ...site }],
  voters: { lost: [nodeView(2).id], left: 1, needed: 2 },
};

describe('plan', () => {
  it('plan shows the moves, their cost and how full the nodes would be', async () => {
    const { code, out } = await conclave('plan', 'drain', 'node-3');
    expect(code).toBe(0);
    expect(out).toMatch(/1 agent would move, 0 would have no place/);
    expect(out).toMatch(/counter .*node-3 .*node-1 .*2 KB .*50 ms .*as it is/);
    expect(out).toMatch(/node-1 .*1 → 2 .*10 → 20 %/);
    expect(out).not.toMatch(/node-2/);
    expect(out).toMatch(/2 copies of states \(2 KB, and 1 of unknown size\); .* some 50 ms/);
  });

  it('plan lose --remote-site shows where the agents of that site could start anew, and what is lost', async () => {
    const agents = [
      { agent: 'a', type: 't', node: nodeView(2).id },
      { agent: 'b', type: 't', site: 'us-1', reason: 'at home\u001b[2J no room' },
    ];
    const remoteSite = { site: 'eu-1', cutSinceMs: 0, intentsPending: 2, agents };
    here.node.answers.plan = () => ({ ...loss, unplaced: [], voters: undefined, remoteSite });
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
    here.node.answers.plan = () => loss;
    const { code, out } = await conclave('plan', 'lose', 'node-2', '--site', 'eu', 'us');
    expect(code).toBe(1);
    expect(out).toMatch(/a .*node-2 .*it waits for its holders/);
    expect(out).toMatch(/2 → lost/);
    expect(out).toMatch(/1 voter would be left, and 2 are a majority: nothing could be decided/);
    expect(out).toMatch(/The plan is incomplete: 3 more agents are concerned/);
    const asked = { kind: 'lose', nodes: [nodeView(2).id], sites: ['eu', 'us'] };
    expect(here.node.asked.at(-1)).toMatchObject({ type: 'plan', asked });
    expect((await conclave('plan', 'lose')).code).toBe(2);
  });

  it('plan deploy has the options of deploy', async () => {
    const { code } = await conclave(
      'plan',
      'deploy',
      'counter',
      '--count',
      '5',
      '--resource',
      'memory=200',
      '--spread',
    );
    expect(code).toBe(0);
    const deploy = { agentType: 'counter', count: 5, constraints: { resources: { memory: 200 }, spread: {} } };
    expect(here.node.asked.at(-1)).toMatchObject({ asked: { kind: 'deploy', deploy } });
  });

  it('plan apply accepts the printed plan, and is refused when it is outdated', async () => {
    const file = join(here.directory, 'plan.json');
    // The encoding of PowerShell.
    await writeFile(file, `\ufeff${(await conclave('plan', 'drain', 'node-3', '--json')).out}`, 'utf16le');
    const applied = await conclave('plan', 'apply', file);
    expect([applied.code, applied.out]).toEqual([
      0,
      expect.stringMatching(/drain has begun: 1 agent moves as planned/),
    ]);
    const moves = [{ agent: 'counter', to: nodeView(1).id }];
    expect(here.node.asked.at(-1)).toMatchObject({ type: 'applyPlan', version: 42, drain: nodeView(3).id, moves });
    here.node.answers.applyPlan = ({ version }) => errors.planOutdated({ version, index: 50 });
    const outdated = await conclave('plan', 'apply', file);
    expect([outdated.code, outdated.err]).toEqual([1, expect.stringMatching(/^planOutdated: .*index 42,.*index 50/)]);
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
