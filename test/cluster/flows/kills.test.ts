import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { FleetNode } from '../../../docker/fleet.ts';
import { rankedFor } from '../../../node/features/flows/model/directory.ts';
import { connect } from '../../../sdk/client/browser.ts';
import type { Client } from '../../../sdk/client/client.ts';
import { findPython } from '../../python.ts';
import { isWhole } from '../harness/storm-faults.ts';
import { Testbed } from '../harness/testbed.ts';
import { OutsideWorld, type Request } from './outside-world.ts';

const examples = fileURLToPath(new URL('../../../examples/', import.meta.url));
const python = findPython();
const inputs = { research: 'tidal power', 'trading-desk': { at: '2009-09-01T10:00-04:00' } };

/** A call that dies with its node counts with its input and a tenth of its cap. The budgets have 70,000 tokens together. */
const lostTokensMax = 7_000 + 500;

/** A moment of a run: so many requests of a kind are held, and the client has seen so much. */
interface Moment {
  holds?: Request;
  passing?: number;
  held?: number;
  seen?: 'firstStep' | 'text' | 'question' | 'approved';
}

const moments: [name: string, research: Moment, desk: Moment][] = [
  ['the start is acknowledged', { holds: 'plan' }, { holds: 'prices' }],
  ['the first step works', { holds: 'plan', held: 1 }, { holds: 'prices', held: 2 }],
  ['the first step is kept', { holds: 'tool', seen: 'firstStep' }, { holds: 'analysis', seen: 'firstStep' }],
  ['the called runs ask the model', { holds: 'tool', held: 3 }, { holds: 'analysis', held: 1 }],
  ['the called runs are halfway', { holds: 'search', held: 3 }, { holds: 'analysis', passing: 1, held: 4 }],
  ['the last called runs are about to answer', { holds: 'finding', held: 3 }, { holds: 'risk', held: 1 }],
  [
    'the stream is in its middle',
    { holds: 'report', held: 1, seen: 'text' },
    { holds: 'summary', held: 1, seen: 'text' },
  ],
  ['a person is asked', { seen: 'question' }, { seen: 'question' }],
  ['the approval is acknowledged', { holds: 'publish', seen: 'approved' }, { holds: 'buy', seen: 'approved' }],
  ['an outside system has a request', { holds: 'publish', held: 1 }, { holds: 'buy', passing: 1, held: 1 }],
];

let testbed: Testbed;
let world: OutsideWorld;
let undisturbed: Awaited<ReturnType<typeof runBoth>>;
let runCount = 0;
/** What the runs of a round say that they have used. */
let countedTokens = 0;

/** The client begins at the node that is going to die. */
function clientAt(victim: FleetNode): Promise<Client> {
  const nodes = [victim, ...testbed.nodes.filter((node) => node !== victim)].map(({ admin }) => admin);
  return connect({ nodes, token: testbed.token });
}

async function deploy(folder: string, ...options: string[]): Promise<void> {
  const { code, err } = await testbed.conclave('deploy', folder, ...options);
  expect(code, err).toBe(0);
}

/** At its time of day, the schedule of an example would start a run of its own, whose calls would be on the bill. */
async function deployWithoutSchedule(example: string): Promise<void> {
  const scratch = await mkdtemp(join(tmpdir(), 'conclave-example-'));
  try {
    const agent = join(scratch, example, 'agent.ts');
    await cp(examples + example, join(scratch, example), { recursive: true });
    await symlink(join(examples, '..', 'node_modules'), join(scratch, 'node_modules'));
    const code = (await readFile(agent, 'utf8')).replace(/^ *schedule: .*\n/m, '');
    expect(code).not.toContain('cron');
    await writeFile(agent, code);
    await deploy(join(scratch, example));
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

async function put(path: string, body: object): Promise<void> {
  const answer = await testbed.call(testbed.nodes[0]?.admin ?? '', `/../${path}`, body, 30_000, 'PUT');
  expect(answer.status, JSON.stringify(answer.body)).toBeLessThan(300);
}

/** Returns an id whose run goes to an agent on the victim. It moves one there if there is none. */
async function idOn(victim: FleetNode, type: string): Promise<string> {
  const agents = (await testbed.status()).agents.filter((agent) => agent.type === type);
  const isCrowded = ({ host }: (typeof agents)[number]) => agents.filter((other) => other.host === host).length > 1;
  const agent = agents.find(({ host_name: host }) => host === victim.name) ?? agents.find(isCrowded) ?? agents[0];
  if (agent?.host_name !== victim.name)
    await testbed.ask('POST', `/agents/${agent?.id}/migrate`, { target: victim.name });
  const entries = agents.map(({ id }) => ({ id, created: 0, host: undefined }));
  for (;;) if (rankedFor(`run-${++runCount}`, entries)[0]?.id === agent?.id) return `run-${runCount}`;
}

/** Starts a run and follows it as its user would. The user answers the approval, at the moment `question` after the kill. */
async function follow(client: Client, type: keyof typeof inputs, id: string, moment: Moment, killed: Promise<void>) {
  const hold = moment.holds && world.hold(moment.holds, moment.passing);
  const run = await client.start(type, inputs[type], { id });
  const seen = new Set<Moment['seen']>([undefined]);
  const positions: number[] = [];
  let text = '';
  const readText = async (): Promise<void> => {
    for await (const piece of run.text()) {
      text += piece;
      seen.add('text');
    }
  };
  const readEvents = async (): Promise<void> => {
    for await (const event of run.events()) {
      positions.push(event.position);
      if (event.type === 'closed') seen.add('firstStep');
      if (event.type !== 'opened' || !event.approval) continue;
      seen.add('question');
      if (moment.seen === 'question') await killed;
      await client.approve(event.approval);
      seen.add('approved');
    }
  };
  const ended = Promise.all([run.result(), readText(), readEvents()]).then(async ([result]) => {
    const { position, usage } = await run.get();
    expect(positions).toEqual(Array.from({ length: position }, (_, at) => at + 1));
    countedTokens += usage.tokens;
    return { result, text };
  });
  return { ended, isThere: () => seen.has(moment.seen) && (hold?.held ?? 0) >= (moment.held ?? 0) };
}

/** Held requests are answered when the survivors know of the death, so the victim's connections have closed by then. */
async function kill(victim: FleetNode): Promise<void> {
  await testbed.fleet.kill(victim.name);
  await testbed.until('the agents have left', async () =>
    (await testbed.status()).agents.every(({ host_name: host }) => host !== victim.name),
  );
  world.release();
}

async function bringBack(victim: FleetNode): Promise<void> {
  await testbed.fleet.start(victim.name);
  await testbed.until('the cluster is whole', async () => isWhole(await testbed.status(), 3));
}

/** The requests that the provider has charged for since the last call. */
const takePaid = (): string[] =>
  world.provider.calls
    .splice(0)
    .flatMap(({ paid, prompt, toolResults }) => (paid ? [`${prompt} ${toolResults}`] : []))
    .sort();

/** Runs both examples with their main runs on the victim, and kills it when both are at their moments. */
async function runBoth(victim: FleetNode, at?: [research: Moment, desk: Moment]) {
  const client = await clientAt(victim);
  countedTokens = 0;
  const killed = Promise.withResolvers<void>();
  const ids = [await idOn(victim, 'research'), await idOn(victim, 'trading-desk')] as const;
  const runs = await Promise.all([
    follow(client, 'research', ids[0], at?.[0] ?? {}, killed.promise),
    follow(client, 'trading-desk', ids[1], at?.[1] ?? {}, killed.promise),
  ]);
  if (at !== undefined) {
    await testbed.until('both runs are at their moments', async () => runs.every(({ isThere }) => isThere()));
    await kill(victim).then(killed.resolve);
  }
  const [research, desk] = await Promise.all(runs.map(({ ended }) => ended));
  const lostTokens = countedTokens - world.provider.paid.reduce((sum, { tokens }) => sum + tokens, 0);
  expect(lostTokens).toBeGreaterThanOrEqual(0);
  expect(lostTokens).toBeLessThanOrEqual(at === undefined ? 0 : lostTokensMax);
  // An outside system applies each key once.
  const effects = [
    ...new Map(world.effects.splice(0).map(({ key, request, body }) => [key, `${request} ${body}`])).values(),
  ];
  return { research, desk, paid: takePaid(), effects: effects.sort() };
}

beforeAll(async () => {
  world = await OutsideWorld.open();
  testbed = await Testbed.open('processes', {
    programs: python ? { interpreters: [`python3=${python.program}`] } : {},
  });
  await testbed.up(3);
  await testbed.tolerateStalls();
  await put('providers/mock', { url: world.provider.url });
  const addresses = { SEARCH_URL: 'search', PUBLISH_URL: 'publish', PRICES_URL: 'prices', BROKER_URL: 'buy' };
  for (const [name, path] of Object.entries(addresses))
    await put(`secrets/${name}`, { value: `${world.url}/${path}`, all_types: true });
  await Promise.all(Object.keys(inputs).map(deployWithoutSchedule));
  undisturbed = await runBoth(testbed.nodes[0] as FleetNode);
});

afterAll(async () => {
  await testbed?.close();
  await world?.close();
});

test('without a failure, the research team publishes its report and the desk places its orders', () => {
  const { research, desk, paid, effects } = undisturbed;
  expect(research?.result).toMatchObject({ approved: true });
  expect(research?.text).toContain('Facts about technology of tidal power.');
  // Each symbol was above its mean of a year on that day.
  const shares = { MSFT: 409, AMZN: 123, IBM: 85, GOOG: 21, AAPL: 59 };
  expect(desk?.result).toMatchObject({
    market: 'open',
    placed: Object.entries(shares).map(([symbol, shares]) => ({ symbol, shares })),
  });
  expect([paid.length, effects.length]).toEqual([8 + 7, 1 + 5]);
  expect(effects).toContain(`publish ${research?.text}`);
});

test.for(moments.map((moment, at) => [...moment, at] as const))(
  'a node is killed when %s: the same results and streams, each model call paid once',
  async ([, research, desk, at]) => {
    const victim = testbed.nodes[at % 3] as FleetNode;
    const disturbed = await runBoth(victim, [research, desk]);
    await bringBack(victim);
    expect(disturbed).toEqual(undisturbed);
  },
);

test('frameworks that are killed between two calls of the model pay for neither twice', async () => {
  const frameworks = ['langgraph', 'ai-sdk', 'openai-agents', ...(python ? ['python-loop'] : [])];
  await Promise.all(frameworks.map((name) => deploy(`${examples}frameworks/${name}`, '--count', '1')));
  const victim = testbed.nodes[1] as FleetNode;
  const client = await clientAt(victim);
  const hold = world.hold('finding');
  const runs = await Promise.all(
    frameworks.map(async (name) => client.start(name, name, { id: await idOn(victim, name) })),
  );
  await testbed.until('each has its first answer', async () => hold.held === frameworks.length);
  await kill(victim);
  const results = await Promise.all(runs.map((run) => run.result()));
  expect(results).toEqual(frameworks.map((name) => `Answer to: ${name} Facts about ${name}.`));
  expect(takePaid()).toEqual(frameworks.flatMap((name) => [`${name} `, `${name} Facts about ${name}.`]).sort());
  for (const run of runs) expect((await run.get()).steps).toMatchObject([{ tries: 2 }]);
});
