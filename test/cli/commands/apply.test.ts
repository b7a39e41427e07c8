import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { GroupSpec, GroupView } from '../../../node/agents/model/agent-spec.ts';
import type { Plan } from '../../../node/agents/model/plan.ts';
import { plannerInputOf } from '../../../node/agents/placement/placer.ts';
import { makePlan, type PlanGrounds } from '../../../node/agents/placement/plan-maker.ts';
import type { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { apply as applyCommand } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { agentTypeView, groupViewOf, rolloutView } from '../../http/fake-node.ts';
import { createAgent } from '../../kernel/create-agent.ts';
import { run, type Served, serve } from '../run.ts';

let served: Served;
let folder: string;
let file: string;
/** The state of the cluster behind the fake node. */
let groups: Map<string, GroupView>;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'conclave-apply-'));
  file = join(folder, 'cluster.yaml');
  await mkdir(join(folder, 'code'));
  await writeFile(join(folder, 'code', 'agent.js'), 'export default { init: () => 1 };');
  served = await serve();
  groups = new Map();
  const agentsOf = (group: string, count: number) => Array.from({ length: count }, (_, at) => `${group}-${at + 1}`);
  const become = (spec: GroupSpec): { group: GroupView } => {
    const { group, replicas } = spec;
    const agents = agentsOf(group, replicas);
    groups.set(group, { ...spec, agents, active: replicas, outdated: 0, reason: undefined, isLeaving: false });
    return { group: groups.get(group) ?? groupViewOf(group) };
  };
  Object.assign(served.node.answers, {
    groups: () => [...groups.values()],
    group: ({ group }: { group: string }) => groups.get(group),
    setGroup: ({ type: _type, source: _source, ...spec }: GroupSpec & { type: string; source?: string }) =>
      become(spec),
    scaleGroup: ({ group, replicas }: GroupSpec) => become({ ...(groups.get(group) ?? groupViewOf(group)), replicas }),
    deleteGroup: ({ group }: { group: string }) => {
      groups.delete(group);
      return { group };
    },
  });
});
afterEach(async () => {
  await served.server.close();
  await rm(folder, { recursive: true });
});

const conclave = (...argv: string[]) => run([served.url], ...argv);
const apply = async (text: string, ...options: string[]) => {
  await writeFile(file, text);
  return conclave('apply', '-f', file, ...options);
};
const changing = (): string[] =>
  served.node.asked
    .map(({ type }) => type)
    .filter((type) => !['groups', 'group', 'compareCode', 'plan'].includes(type));

const declared = (replicas: number, more = '') => `groups:\n  web: { type: t, replicas: ${replicas}${more} }\n`;

/** Lets the leader's own code make the plans, for one node that has room only for its agent `low` of the type `t`. */
function planForFullNode(change = (plan: Plan): Plan => plan, ...more: Draft[]): void {
  const state = new ClusterState();
  const profile = { name: 'n1', addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 1 };
  const decision = { strategy: 'least_loaded', node: 'n1', ranked: [], rejected: [] };
  const drafts: Draft[] = [
    { kind: 'memberJoin', node: 'n1', boot: 1, start: '1', profile },
    createAgent('low', { agentType: 't', priority: 1 }),
    { kind: 'agentPlace', agent: 'low', after: 0, host: 'n1', boot: 1, holders: ['n1'], reason: '', decision },
    ...more,
  ];
  for (const draft of drafts) expect(applyCommand(state, { ...draft, atMs: 0 }, ++state.index).ok).toBe(true);
  const loads = { of: () => undefined, ageMs: () => 0 } as unknown as LoadBoard;
  const planner = plannerInputOf(state, loads);
  const grounds = {
    state,
    loads,
    planner,
    remote: { decide: () => undefined },
    bytesOf: () => 0,
    isLastResort: () => false,
  };
  served.node.answers.plan = ({ asked }) => change(makePlan(grounds as unknown as PlanGrounds, asked));
}

describe('what apply foresees', () => {
  const important = ', priority: 9, preempt: true';

  it('apply names the agents that would be preempted, and does not count them as agents of the group', async () => {
    planForFullNode();
    const { out } = await apply(declared(2, important), '--dry-run');
    expect(out.split('\n').slice(1, -1)).toEqual([
      'web: deployed; low would be preempted',
      expect.stringMatching(/^web: low would wait: is preempted by t-1, and no node can take it/),
      expect.stringMatching(/^1 of 2 agents of web would wait: no node can take it/),
    ]);
  });

  it('apply knows a preemption by its field, whatever the reason says', async () => {
    const told = { reason: 'in other words' };
    planForFullNode((plan) => ({ ...plan, moves: plan.moves.map((move) => ({ ...move, ...told })) }));
    expect((await apply(declared(1, important), '--dry-run')).out).toContain(`\nweb: ${told.reason}\n`);
  });

  it('apply creates and changes a group of a remote type, for which the cluster makes no plans', async () => {
    planForFullNode(undefined, createAgent('far', { agentType: 'r', source: undefined, remote: true }));
    const remote = (more: string) => apply(`groups:\n  far: { type: r, ${more} }\n`);
    expect(await remote('replicas: 1')).toMatchObject({ code: 0, out: 'Applied.\n' });
    expect(await remote('replicas: 2')).toMatchObject({ code: 0, out: 'Applied.\n' });
    expect(await remote('replicas: 3, strategy: magic')).toMatchObject({
      code: 1,
      err: expect.stringContaining('magic'),
    });
    expect(changing()).toEqual(['setGroup', 'setGroup']);
  });
});

describe('apply', () => {
  it('apply reads a declaration in any common encoding, or says that it is not UTF-8', async () => {
    const text = 'groups:\n  web:\n    type: t\n    replicas: 1\n    capabilities: [naïve]\n';
    expect((await apply(text)).code).toBe(0);
    const saved = [
      Buffer.from(`\ufeff${text}`, 'utf16le'),
      Buffer.from(text.replaceAll('\n', '\r')),
      Buffer.from(text.replaceAll('  ', '\u00a0 ').replaceAll(': ', ':\u00a0')),
    ];
    for (const one of saved) {
      await writeFile(file, one);
      expect(await conclave('apply', '-f', file)).toMatchObject({ code: 0, err: 'Nothing to change.\n' });
    }
    await writeFile(file, text, 'latin1');
    const garbled = await conclave('apply', '-f', file);
    expect([garbled.code, garbled.err]).toEqual([
      2,
      expect.stringMatching(/not valid UTF-8\. Save it as UTF-8\. Nothing was/),
    ]);
  });

  it('apply prints the changes and makes them, and changes nothing the second time', async () => {
    const text = declared(3, ', constraints: {affinities: [{kind: site, to: eu}]}');
    const first = await apply(text);
    expect([first.code, first.out]).toEqual([0, 'Applied.\n']);
    expect(first.err).toMatch(/^create group web: 3 agents of type t\n1 of 1 done: group web\n$/);
    // As the cluster returns it, with the omitted fields.
    expect([...groups.values()]).toMatchObject([{ constraints: { affinities: [{ weight: 50, required: false }] } }]);
    const second = await apply(text);
    expect([second.code, second.err, second.out]).toEqual([
      0,
      'Nothing to change.\n',
      'The cluster matches the file.\n',
    ]);
    expect(changing()).toEqual(['setGroup']);
  });

  it('apply describes changes of a group, and --dry-run only prints them', async () => {
    await apply(declared(3));
    const { out } = await apply(declared(5, ', holders: 1, capabilities: [gpu]'), '--dry-run');
    expect(out).toBe('scale web from 3 to 5\nchange web: capabilities from [] to [gpu]; holders from 3 to 1\n');
    const told = await apply(declared(5), '--dry-run', '--json');
    expect(told.json()).toMatchObject({ applied: false, changes: [{ kind: 'group', name: 'web', deletes: [] }] });
    expect(changing()).toEqual(['setGroup']);
  });

  it('apply names agents that would wait, and changes nothing if a group would be refused', async () => {
    const nothing = { version: 42, moves: [], cut: undefined, copies: { states: 0, bytes: 0, unknown: 0 } };
    const unplaced = [{ agent: 't-3', from: undefined, reason: 'no node can take it' }];
    const planned = { ...nothing, unplaced, nodes: [], voters: undefined };
    served.node.answers.plan = () => planned;
    const { out } = await apply(declared(3), '--dry-run');
    expect(out).toMatch(/\n1 of 3 agents of web would wait: no node can take it\n$/);
    served.node.answers.plan = ({ asked }) => {
      if (asked.kind === 'deploy' && asked.deploy.strategy === 'magic')
        throw errors.strategyUnknown({ strategy: 'magic', known: ['round_robin'] });
      return planned;
    };
    const refused = await apply(`${declared(1)}  api: { type: t, replicas: 1, strategy: magic }\n`);
    expect([refused.code, refused.err]).toEqual([1, expect.stringContaining('magic')]);
    expect(changing()).toEqual([]);
  });

  it('apply deletes no state without --yes', async () => {
    await apply(declared(3));
    const refused = await apply(declared(1));
    expect(refused.code).toBe(4);
    expect(refused.err).toMatch(
      /^scale web from 3 to 1: deletes web-3, web-2, with their states\nThis deletes 2 agents/,
    );
    expect(groups.get('web')?.replicas).toBe(3);
    expect((await apply(declared(1), '--yes')).code).toBe(0);
    expect(groups.get('web')?.replicas).toBe(1);
  });

  it('apply deletes undeclared groups only with --prune', async () => {
    await apply(declared(2));
    expect((await apply('groups:\n')).out).toBe('The cluster matches the file.\n');
    const { err } = await apply('groups:\n', '--prune', '--yes');
    expect(err).toMatch(/^remove group web: deletes web-2, web-1, with their states\n/);
    expect(groups.size).toBe(0);
  });

  it('apply deploys the code of a new type, and rolls out changed code', async () => {
    const text = `types:\n  t: code\n${declared(1)}`;
    served.node.answers.compareCode = ({ agentType: type }) => ({ type, known: false, same: false });
    await apply(text);
    expect(served.node.asked.at(-1)).toMatchObject({ type: 'setGroup', source: expect.stringContaining('init') });
    served.node.answers.compareCode = ({ agentType: type }) => ({ type, known: true, same: false });
    served.node.answers.upgrade = () => ({ type: agentTypeView({ type: 't', rollout: rolloutView() }) });
    const rolloutEnd = { since: 40, from: 1, to: 2, outcome: 'rolledBack' as const, reason: 'it failed', stays: [] };
    served.node.answers.agentType = () => agentTypeView({ type: 't', rolloutEnd });
    const { code, err } = await apply(text, '--wait');
    expect(err).toMatch(/^upgrade type t: roll its new code out/);
    expect([code, changing()]).toEqual([1, ['setGroup', 'upgrade', 'agentType']]);
    expect(err).toMatch(/was rolled back/);
  });

  it('apply --wait waits until all agents answer, and says what they wait for', async () => {
    await apply(declared(2));
    const web = groups.get('web') ?? groupViewOf('web');
    groups.set('web', { ...web, active: 1, reason: 'web-2: no node can take it' });
    const late = await apply(declared(2), '--wait', '--timeout', '1');
    expect(late.code).toBe(1);
    expect(late.err).toMatch(/web: 1 of 2 agents answer \(web-2: no node can take it\)/);
  });

  it.each([
    ['groups:\n  web:\n    replica: 3\n', 'group web has the unknown field "replica"'],
    ['groups:\n  web:\n    holders: 3\n', '"replicas" of group web has to be a whole number'],
    ['groups: [web]\n', '"groups" is no mapping'],
    ['agents: {}\n', '"agents" is unknown'],
    ['a: [1\n', 'at line'],
    ['{"groups": ', 'at line 1'],
    ['types:\n  t: nowhere\n', 'There is no folder'],
    ['types:\n  t: [a]\n', 'type t needs the folder'],
  ])('apply refuses an invalid file as a whole: %j', async (text, message) => {
    const { code, err } = await apply(text);
    expect([code, changing()]).toEqual([2, []]);
    expect(err).toContain(message);
  });

  it('apply names the place of a syntax error, without an excerpt of the file', async () => {
    const { err } = await apply('groups:\n\tweb: 1\n');
    expect(err).toMatch(/^In .*: Tabs are not allowed as indentation at line 2, column 1\. Nothing was changed\.\n$/);
  });

  it('apply refuses to change the type of existing agents, and a type without code', async () => {
    await apply(declared(2));
    const other = await apply('groups:\n  web: {type: u, replicas: 2}\n');
    expect([other.code, other.err]).toEqual([2, expect.stringMatching(/agents of group web are of type t and fenced/)]);
    served.node.answers.compareCode = ({ agentType: type }) => ({ type, known: false, same: false });
    expect((await apply('types:\n  t: code\n')).err).toMatch(/No group has agents of type t, which is new/);
  });
});

describe('groups and scale', () => {
  it('scale sends the expected number of agents, so that no later one is deleted', async () => {
    await apply(declared(5));
    await apply(declared(4), '--yes');
    await conclave('scale', 'web', '3', '--yes');
    await conclave('groups', '--delete', 'web', '--yes');
    await apply(declared(2));
    await apply('groups: {}\n', '--prune', '--yes');
    const seen = served.node.asked.flatMap((asked) => ('ifReplicas' in asked ? asked.ifReplicas : []));
    expect(seen).toEqual([0, 5, 4, 3, 0, 2]);
  });

  it('scale refuses an empty number, which a variable without a value leaves', async () => {
    await apply(declared(2));
    for (const empty of ['', ' ']) expect((await conclave('scale', 'web', empty, '--yes')).code).toBe(2);
    expect(groups.get('web')?.replicas).toBe(2);
  });

  it('groups lists the groups, and scale changes their size without deleting states unasked', async () => {
    await apply(declared(2));
    expect((await conclave('groups')).out).toMatch(/web .*t .*2 .*2 .*0/);
    expect((await conclave('scale', 'web', '4', '--wait')).out).toBe('Group web is scaled to 4 agents.\n');
    expect((await conclave('scale', 'web', '1')).code).toBe(4);
    expect((await conclave('scale', 'web', '1', '--yes')).err).toMatch(/deletes web-4, web-3, web-2/);
    expect((await conclave('groups', '--delete', 'web')).code).toBe(4);
    expect((await conclave('groups', '--delete', 'web', '--yes')).out).toMatch(/web is deleted/);
    expect((await conclave('groups')).out).toMatch(/No groups yet/);
  });
});
