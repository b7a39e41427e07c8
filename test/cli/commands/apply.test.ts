import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { register, registrantNetworks } from '../../fixtures/container.ts';
import { counterSource } from '../../fixtures/memory-runner.ts';
import { atNode } from '../run.ts';

const here = atNode({ variables: { CONCLAVE_CAPABILITIES: 'gpu,naïve', ...registrantNetworks } });
const { conclave } = here;
let file: string;

beforeEach(async () => {
  file = join(here.directory, 'cluster.yaml');
  await mkdir(join(here.directory, 'code'), { recursive: true });
  await writeFile(join(here.directory, 'code', 'agent.js'), counterSource);
});

const apply = async (text: string, ...options: string[]) => {
  await writeFile(file, text);
  const done = await conclave('apply', '-f', file, ...options);
  await settled();
  return done;
};
const changing = (): string[] =>
  here.node.asked.map(({ type }) => type).filter((type) => !['groups', 'group', 'compareCode', 'plan'].includes(type));

const groups = async () => (await here.cluster.call('GET', '/groups')).groups;
/** Waits until no group has an agent to create or to delete. */
const settled = () => here.cluster.pass(2_000);

const declared = (replicas: number, more = '') => `groups:\n  web: { type: counter, replicas: ${replicas}${more} }\n`;

/** The node has room for only one such agent. */
const large = ', constraints: { resources: { cpu: 1.5 } }';
const fill = () => here.cluster.deploy('low', { priority: 1, constraints: { resources: { cpu: 1.5 } } });

describe('what apply foresees', () => {
  const important = `${large}, priority: 9, preempt: true`;

  it('apply names the agents that would be preempted, and does not count them as agents of the group', async () => {
    await fill();
    const { out } = await apply(declared(2, important), '--dry-run');
    expect(out.split('\n').slice(1, -1)).toEqual([
      'web: deployed; low would be preempted',
      expect.stringMatching(/^web: low would wait: is preempted by counter-1, and no node can take it/),
      expect.stringMatching(/^1 of 2 agents of web would wait: no node can take it/),
    ]);
  });

  it('apply knows a preemption by its field, whatever the reason says', async () => {
    const told = { reason: 'in other words' };
    await fill();
    here.node.intercepts.plan = async (_, real) => {
      const plan = await real();
      return { ...plan, moves: plan.moves.map((move) => ({ ...move, ...told })) };
    };
    expect((await apply(declared(1, important), '--dry-run')).out).toContain(`\nweb: ${told.reason}\n`);
  });

  it('apply creates and changes a group of a remote type, for which the cluster makes no plans', async () => {
    await register(here.cluster, 'worker');
    await here.cluster.call('POST', '/agents/deploy', { agent_type: 'r', runtime: 'remote' });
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
    const text = 'groups:\n  web:\n    type: counter\n    replicas: 1\n    capabilities: [naïve]\n';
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
    expect(first.err).toMatch(/^create group web: 3 agents of type counter\n1 of 1 done: group web\n$/);
    // As the cluster returns it, with the omitted fields.
    expect(await groups()).toMatchObject([{ constraints: { affinities: [{ weight: 50, required: false }] } }]);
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
    const { out } = await apply(declared(3, ', constraints: { resources: { cpu: 1 } }'), '--dry-run');
    expect(out).toMatch(/\n1 of 3 agents of web would wait: no node can take it.*\n$/);
    const refused = await apply(`${declared(1)}  api: { type: counter, replicas: 1, strategy: magic }\n`);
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
    expect((await groups())[0].replicas).toBe(3);
    expect((await apply(declared(1), '--yes')).code).toBe(0);
    expect((await groups())[0].replicas).toBe(1);
  });

  it('apply deletes undeclared groups only with --prune', async () => {
    await apply(declared(2));
    expect((await apply('groups:\n')).out).toBe('The cluster matches the file.\n');
    const { err } = await apply('groups:\n', '--prune', '--yes');
    expect(err).toMatch(/^remove group web: deletes web-2, web-1, with their states\n/);
    expect(await groups()).toEqual([]);
  });

  it('apply deploys the code of a new type, and rolls out changed code', async () => {
    const text = 'types:\n  t: code\ngroups:\n  web: { type: t, replicas: 1 }\n';
    await apply(text);
    expect(await here.cluster.task('web-1', { add: 1 })).toEqual({ totalCount: 1 });
    await writeFile(join(here.directory, 'code', 'agent.js'), 'export default {};');
    const { code, err } = await apply(text, '--wait');
    expect(err).toMatch(/^upgrade type t: roll its new code out/);
    expect([code, changing().slice(0, 2)]).toEqual([1, ['setGroup', 'upgrade']]);
    expect(err).toMatch(/was rolled back/);
  });

  it('apply --wait waits until all agents answer, and says what they wait for', async () => {
    await apply(declared(2, large));
    const late = await apply(declared(2, large), '--wait', '--timeout', '1');
    expect(late.code).toBe(1);
    expect(late.err).toMatch(/web: 1 of 2 agents answer \(web-2: no node can take it.*\)/);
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
    expect([other.code, other.err]).toEqual([
      2,
      expect.stringMatching(/agents of group web are of type counter and fenced/),
    ]);
    expect((await apply('types:\n  t: code\n')).err).toMatch(/No group has agents of type t, which is new/);
  });
});

describe('groups and scale', () => {
  it('scale sends the expected number of agents, so that no later one is deleted', async () => {
    await apply(declared(5));
    await apply(declared(4), '--yes');
    await conclave('scale', 'web', '3', '--yes');
    await conclave('groups', '--delete', 'web', '--yes');
    await settled();
    await apply(declared(2));
    await apply('groups: {}\n', '--prune', '--yes');
    const seen = here.node.asked.flatMap((asked) => ('ifReplicas' in asked ? asked.ifReplicas : []));
    expect(seen).toEqual([0, 5, 4, 3, 0, 2]);
  });

  it('scale refuses an empty number, which a variable without a value leaves', async () => {
    await apply(declared(2));
    for (const empty of ['', ' ']) expect((await conclave('scale', 'web', empty, '--yes')).code).toBe(2);
    expect((await groups())[0].replicas).toBe(2);
  });

  it('groups lists the groups, and scale changes their size without deleting states unasked', async () => {
    await apply(declared(2));
    expect((await conclave('groups')).out).toMatch(/web .*counter .*2 .*2 .*0/);
    expect((await conclave('scale', 'web', '4', '--wait')).out).toBe('Group web is scaled to 4 agents.\n');
    expect((await conclave('scale', 'web', '1')).code).toBe(4);
    expect((await conclave('scale', 'web', '1', '--yes')).err).toMatch(/deletes web-4, web-3, web-2/);
    expect((await conclave('groups', '--delete', 'web')).code).toBe(4);
    expect((await conclave('groups', '--delete', 'web', '--yes')).out).toMatch(/web is deleted/);
    await settled();
    expect((await conclave('groups')).out).toMatch(/No groups yet/);
  });
});
