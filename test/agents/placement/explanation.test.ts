import * as fc from 'fast-check';
import { describe, expect, it, test } from 'vitest';
import { drainsProgress } from '../../../node/agents/controllers/drain-progress.ts';
import {
  explanationOf,
  isKnownToWait,
  pendingViews,
  waitsForSilentHost,
  whyPending,
} from '../../../node/agents/placement/explanation.ts';
import { Placer } from '../../../node/agents/placement/placer.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import type { Constraints } from '../../../strategies/need.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import { createAgent } from '../../kernel/create-agent.ts';
import { noLoads as loads } from '../../kernel/no-loads.ts';

interface Node {
  memory: number;
  agentsMax: number;
  taints: string[];
  capabilities: string[];
  machine?: string;
}

interface Wanted extends Constraints {
  type?: string;
  capabilities?: string[];
}

const plain: Node = { memory: 1_000, agentsMax: 9, taints: [], capabilities: [] };

/** A log with the nodes `n1`, `n2`, … */
class Log {
  readonly state = new ClusterState();
  readonly nodes: Node[];

  constructor(...nodes: Partial<Node>[]) {
    this.nodes = nodes.map((node) => ({ ...plain, ...node }));
    for (let at = 0; at < nodes.length; at++) this.join(`n${at + 1}`);
  }

  apply(draft: Draft) {
    const index = this.state.index + 1;
    this.state.index = index;
    return apply(this.state, { ...draft, atMs: 1_000 * index }, index);
  }

  /** Starts with its current settings. */
  join(name: string, changes: Partial<Node> = {}): void {
    const node = Object.assign(this.#of(name), changes);
    const capacity = [{ name: 'memory', amount: node.memory }];
    const offer = { labels: [], taints: node.taints, dedicated: [], capacity };
    const { capabilities, agentsMax, machine = '' } = node;
    const boot = (this.state.members.get(name)?.boot ?? 0) + 1;
    const profile = { name, addresses: [], site: 's', machine, capabilities, admin: '', agentsMax, offer };
    const joined = this.apply({ kind: 'memberJoin', node: name, boot, start: `${name}-${boot}`, profile });
    if (!joined.ok) throw new Error(joined.error.message);
  }

  #of(name: string): Node {
    return this.nodes[Number(name.slice(1)) - 1] as Node;
  }

  create(name: string, { type = 't', capabilities = [], ...constraints }: Wanted = {}): AgentRecord {
    this.apply(createAgent(name, { agentType: type, capabilities, constraints }));
    return this.agent(name);
  }

  agent(name: string): AgentRecord {
    const agent = this.state.agents.get(name);
    if (agent === undefined) throw new Error(`there is no agent ${name}`);
    return agent;
  }

  place(agent: string, host: string, decision = this.decide(agent)) {
    const boot = this.state.members.get(host)?.boot ?? 0;
    const after = this.agent(agent).placement?.epoch ?? 0;
    const what = { after, host, boot, holders: [host], reason: 'deployed', decision };
    const placed = this.apply({ kind: 'agentPlace', agent, ...what });
    if (placed.ok) this.apply({ kind: 'agentActive', agent, epoch: this.state.index });
    return placed;
  }

  preview = (agent: AgentRecord): Decision => new Placer(this.state, loads).preview(agent);
  decide = (agent: string): Decision => this.preview(this.agent(agent));

  explain(agent: string, seen: Partial<Parameters<typeof explanationOf>[2]> = {}, balance?: string): string {
    const view = { status: 'active' as const, host: undefined, hostName: undefined, migration: undefined };
    const known = { ...view, stuck: undefined, ...seen };
    return explanationOf(this.state, this.agent(agent), known, this.decide(agent), balance).text;
  }

  on(node: string, isMeant: (agent: AgentRecord) => boolean): AgentRecord[] {
    return [...this.state.agents.values()].filter((agent) => agent.placement?.host === node && isMeant(agent));
  }
}

/** Makes one change that a hint names, as an operator would. */
function obey(log: Log, node: string, wanted: Wanted, said: string): Wanted {
  const given = log.nodes[Number(node.slice(1)) - 1] as Node;
  const [, count = '1'] = /(\d+)/.exec(said) ?? [];
  const name = said.split(' ').at(-1) ?? '';
  const end = (agents: AgentRecord[]): void => {
    for (const { id } of agents) log.apply({ kind: 'agentDelete', agent: id });
  };
  if (/^\d+ MB more memory$/.test(said)) log.join(node, { memory: given.memory + Number(count) });
  else if (/^room for \d+ more agents?$/.test(said)) log.join(node, { agentsMax: given.agentsMax + Number(count) });
  else if (said === 'gpu in CONCLAVE_CAPABILITIES') log.join(node, { capabilities: [...given.capabilities, 'gpu'] });
  else if (said === 'it no longer drains') log.apply({ kind: 'drainUndo', node });
  else if (/^a toleration of \S+$/.test(said)) return { ...wanted, tolerations: [name] };
  else if (said === 'port 80 is free') end(log.on(node, ({ constraints }) => constraints?.ports !== undefined));
  else if (/^an agent of type db is there$/.test(said)) {
    log.create('late-db', { type: 'db', tolerations: ['spot'] });
    expect(log.place('late-db', node)).toMatchObject({ ok: true });
  } else if (/^\d+ agents? of type \w+ leaves?$/.test(said)) {
    const [, type] = /type (\w+)/.exec(said) ?? [];
    end(log.on(node, (agent) => agent.type === type).slice(0, Number(count)));
  } else throw new Error(`nobody knows how to do that: ${said}`);
  return wanted;
}

const partsOf = (hint: string): string[] =>
  hint
    .replace('fits ', '')
    .split(/, (?=with |when )/)
    .flatMap((part) => part.replace(/^(with|when started with|when) /, '').split(/, | and /));

const anyNode = fc.record({
  memory: fc.constantFrom(100, 300),
  agentsMax: fc.integer({ min: 1, max: 3 }),
  taints: fc.subarray(['spot']),
  capabilities: fc.subarray(['gpu']),
});
const anyResident = fc.record({
  node: fc.constantFrom('n1', 'n2'),
  wanted: fc.constantFrom<Wanted>(
    { type: 'db', resources: { memory: 100 }, tolerations: ['spot'] },
    { type: 'web', ports: [80], tolerations: ['spot'] },
  ),
});
const anyWanted: fc.Arbitrary<Wanted> = fc
  .record({
    memory: fc.constantFrom(50, 250, 400),
    capabilities: fc.subarray(['gpu']),
    ports: fc.subarray([80]),
    perNodeMax: fc.integer({ min: 1, max: 2 }),
    db: fc.constantFrom(-1, 0, 1),
  })
  .map(({ memory, db, ...others }) => ({
    type: 'web',
    resources: { memory },
    ...others,
    affinities: db === 0 ? [] : [{ kind: 'type', to: 'db', weight: db, required: true }],
  }));

describe('the explanation for an agent that no node can take', () => {
  test('the agent fits exactly after the change that the hint names', async () => {
    let tried = 0;
    const drained = fc.subarray(['n1', 'n2']);
    await fc.assert(
      fc.property(
        fc.tuple(anyNode, anyNode),
        fc.array(anyResident, { maxLength: 4 }),
        drained,
        anyWanted,
        (nodes, residents, drains, wanted) => {
          /** The same small cluster each time, with a new agent. */
          const begin = (): Log => {
            const log = new Log(...nodes.map((node) => ({ ...node })));
            for (const [at, { node, wanted: there }] of residents.entries()) {
              log.create(`r${at}`, there);
              log.place(`r${at}`, node);
            }
            for (const node of drains) log.apply({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined });
            return log;
          };
          const first = begin();
          first.create('x', wanted);
          const { node: chosen, rejected } = first.decide('x');
          if (chosen !== undefined) return;
          for (const { node, hint = '' } of rejected) {
            const log = begin();
            const asked = partsOf(hint).reduce((now, part) => obey(log, node, now, part), wanted);
            log.create('x', asked);
            expect(
              log.decide('x').ranked.map((one) => one.node),
              `${node} ${hint}`,
            ).toContain(node);
            tried += 1;
            const [, missing] = /^fits with (\d+) MB more memory$/.exec(hint) ?? [];
            if (missing === undefined) continue;
            obey(first, node, wanted, `${Number(missing) - 1} MB more memory`);
            expect(first.decide('x').rejected.find((one) => one.node === node)?.hint).toBe(
              'fits with 1 MB more memory',
            );
          }
        },
      ),
    );
    expect(tried).toBeGreaterThan(20);
  });

  test('the explanation begins with the smallest change, and says since when the agent waits', () => {
    const log = new Log({ memory: 100 }, { memory: 400 });
    log.create('x', { resources: { memory: 500 } });
    const why =
      'it waits for a node: n2 lacks 100 MB of memory (400 free, 500 wanted), but fits with 100 MB more memory; ' +
      'n1 lacks 400 MB of memory (100 free, 500 wanted)';
    expect(log.explain('x')).toBe(why);
    const wait = (reason: string) => log.apply({ kind: 'agentPending', agent: 'x', reason, decision: log.decide('x') });
    wait('one');
    const since = log.agent('x').sinceMs;
    wait('another');
    expect([since, log.agent('x').sinceMs]).toEqual([1_000 * (log.state.index - 1), since]);
    const copy = new ClusterState();
    loadState(copy, encodeState(log.state));
    expect(copy.agents.get('x')?.sinceMs).toBe(since);
    log.join('n2', { memory: 500 });
    expect(log.explain('x')).toBe('n2 can take it: it is placed there next');
  });
});

test('agents that are placed together wait for each other, not for a node', () => {
  const log = new Log({});
  log.apply({
    kind: 'agentsCreate',
    request: undefined,
    agentType: 't',
    source: 's',
    name: undefined,
    base: 'pair',
    count: 2,
    strategy: 'least_loaded',
    capabilities: [],
    holders: 1,
    together: true,
  });
  expect(log.explain('pair-1')).toMatch(/^it waits until there is room for all/);
});

test('an explanation says why a rebalance leaves an agent where it is', () => {
  const log = new Log({}, {});
  for (const name of ['a', 'b']) {
    log.create(name);
    log.place(name, 'n1');
  }
  expect(log.explain('a', {}, 'it was moved 40 s ago')).toMatch(
    /^n2 would be chosen now.* It stays on n1: .*; a rebalance leaves it there: it was moved 40 s ago$/,
  );
});

test('on a large cluster unsuitable nodes are counted by reason, and only the smallest change is shown', () => {
  const log = new Log(...Array.from({ length: 70 }, (_, at) => ({ memory: at })));
  log.create('x', { resources: { memory: 100 } });
  log.apply({ kind: 'drainBegin', node: 'n70', boot: undefined, deadlineMs: undefined });
  const placer = new Placer(log.state, loads);
  let looks = 0;
  const say = (): string => {
    placer.look();
    return whyPending({}, placer.decide(log.agent('x')), () => {
      looks += 1;
      return placer.decide(log.agent('x'), { isWhole: true });
    });
  };
  const said =
    'no node can take it: 69 have too little of a resource, 1 is draining; the nearest: ' +
    'n69 lacks 32 MB of memory (68 free, 100 wanted), but fits with 32 MB more memory';
  expect([say(), looks]).toEqual([said, 1]);
  log.apply({ kind: 'drainUndo', node: 'n70' });
  expect(say()).toMatch(/^no node can take it: 70 have too little of a resource; the nearest: n70 lacks 31 MB/);
});

describe('the explanation for an agent that has a node', () => {
  test("the explanation has the strategy's reasons, and since when the agent is there", () => {
    const log = new Log({}, {});
    log.create('x');
    expect(log.place('x', 'n1')).toMatchObject({
      text: 'x on n1: deployed; chosen by least_loaded: 0 agents, 10 % full with it, cpu 0.00',
    });
    const { sinceMs } = log.agent('x');
    // The same host with other replicas.
    expect(log.place('x', 'n1')).toMatchObject({ text: 'x on n1: deployed' });
    expect(log.agent('x').sinceMs).toBe(sinceMs);
    expect(log.place('x', 'n2', { ...log.decide('x'), ordered: true })).toMatchObject({ text: 'x on n2: deployed' });
    expect(log.agent('x').sinceMs).toBeGreaterThan(sinceMs ?? 0);
  });

  test('the agent stays even if another node would be chosen now, or its own could not take it now', () => {
    const log = new Log({}, {});
    log.create('x');
    log.place('x', 'n1');
    expect(log.explain('x')).toBe('n1 would be chosen now, too');
    log.create('y');
    log.place('y', 'n1');
    expect(log.explain('x')).toMatch(
      /^n2 would be chosen now \(score \d+\.\d\d, n1 has \d+\.\d\d\)\. It stays on n1: a running agent .* "conclave migrate x n2"$/,
    );
    log.state.changeAgent(log.agent('x'), { capabilities: ['gpu'] });
    expect(log.explain('x')).toMatch(
      /^no node could take it now; n1 lacks capability gpu, but fits when started with gpu in CONCLAVE_CAPABILITIES\. It stays on n1: .*moves it$/,
    );
  });

  test('the explanation names what a drain waits for, in the words of the drain', () => {
    const log = new Log({ capabilities: ['gpu'] }, {}, { capabilities: ['gpu'] });
    log.create('x', { capabilities: ['gpu'] });
    log.place('x', 'n1');
    for (const node of ['n1', 'n3']) log.apply({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined });
    const why =
      'no other node can take it: n2 lacks capability gpu, but fits when started with gpu in CONCLAVE_CAPABILITIES; n3 is draining';
    expect(log.explain('x')).toBe(`n1 is draining, but ${why}`);
    const { waitsFor } =
      drainsProgress(log.state, log.preview, { leader: 'n2', voters: ['n2'] }, ['n1']).get('n1') ?? {};
    expect(waitsFor).toEqual([`agent x: ${why}`]);
    log.apply({ kind: 'drainUndo', node: 'n3' });
    expect(log.explain('x')).toBe('n1 is draining: it moves to n3 next');
  });

  test('the explanation names what else the agent waits for: a task, its replicas, its code', () => {
    const log = new Log({}, {});
    log.create('x');
    log.place('x', 'n1');
    const migration = { phase: 'preparing' as const, target: 'n2', targetName: 'n2', reason: 'an operator' };
    const more = { since: 9, sinceMs: 0, bytesCopied: 1, bytes: 1 };
    const moving = (changes: object) => log.explain('x', { migration: { ...migration, ...more, ...changes } });
    expect(moving({})).toBe('it is being moved to n2 (an operator): n2 is being prepared for it');
    expect(moving({ waitsForTask: 'long' })).toMatch(/: it waits for task "long" to end$/);
    expect(moving({ phase: 'switching' })).toMatch(/: its tasks wait until it answers there$/);
    const stuck = { sinceMs: 0, missing: [{ node: 'n3', name: 'n3' }], survivors: [], last: undefined };
    expect(log.explain('x', { stuck })).toMatch(/^most of its holders are missing \(n3\).*"conclave recover-agent x"$/);
    const crashLoop = { failures: 3, reason: 'no code', since: 1, sinceMs: 0, nextMs: 0 };
    expect(log.explain('x', { crashLoop: crashLoop as never })).toBe('it keeps failing on n1: no code');
  });
});

describe('agents that wait for a node, in the log', () => {
  it('the log records once that an agent waits, and again only to release a useless reservation', () => {
    const log = new Log({ memory: 100 }, { memory: 100 });
    log.create('x', { resources: { memory: 500 } });
    expect(isKnownToWait(log.agent('x'))).toBe(false);
    log.apply({ kind: 'agentPending', agent: 'x', reason: 'no node can take it', decision: log.decide('x') });
    expect(isKnownToWait(log.agent('x'))).toBe(true);
    log.join('n2', { memory: 200 });
    expect(isKnownToWait(log.agent('x'))).toBe(true);
    expect(isKnownToWait({ ...log.agent('x'), seat: 'n1' })).toBe(false);
    expect(isKnownToWait({ ...log.agent('x'), seat: 'n1', together: true })).toBe(true);
  });

  it('views compute the current reasons, once for all agents with the same needs', () => {
    const log = new Log({ memory: 100 }, { memory: 50 });
    const alike = ['x', 'y', 'z'];
    for (const name of alike) {
      log.create(name, { resources: { memory: 500 } });
      log.apply({ kind: 'agentPending', agent: name, reason: 'as it was then', decision: log.decide(name) });
    }
    log.create('placed');
    log.place('placed', 'n1');
    let looks = 0;
    const reasons = (): (string | undefined)[] => {
      const pendingOf = pendingViews(
        log.state,
        () => false,
        ({ id }) => {
          looks += 1;
          return log.decide(id);
        },
      );
      return [...alike, 'placed'].map((name) => pendingOf(log.agent(name))?.reason);
    };
    const lacking =
      'no node can take it: n1 lacks 400 MB of memory (100 free, 500 wanted), but fits with 400 MB more memory; ' +
      'n2 lacks 450 MB of memory (50 free, 500 wanted)';
    expect(reasons()).toEqual([lacking, lacking, lacking, undefined]);
    expect(looks).toBe(1);
    log.join('n2', { memory: 500 });
    expect(reasons()[0]).toBe('n2 can take it: it is placed there next');
  });
});

test('the explanation says that the spread over machines outweighs a better score', () => {
  const log = new Log({ machine: 'a' }, { machine: 'a' }, { machine: 'b' });
  for (const [agent, type, host] of [
    ['x', 't', 'n1'],
    ['y', 't', 'n2'],
    ['z', 't', 'n3'],
    ['db', 'db', 'n3'],
    ['w', 't', 'n1'],
  ] as const) {
    log.create(agent, { type });
    log.place(agent, host);
  }
  expect(log.explain('w')).toMatch(/^n3 would be chosen now \(to spread the agents of its type\)\. It stays on n1/);
  const placer = new Placer(log.state, loads);
  placer.look();
  const [first] = placer.decide(log.agent('w'), { isWhole: false }).ranked;
  expect(first).toMatchObject({ node: 'n3', why: 'spreads type t: 1 on this machine, 2 on the machine of n1' });
});

test.each<[string, Partial<Decision>, boolean]>([
  ['its host was silent', { rejected: [{ node: 'n1', name: 'n1', reason: 'does not answer right now' }] }, true],
  ['the nodes are only counted', { rejections: { silent: 1 } }, true],
  ['its host answers but is unfit', { rejected: [{ node: 'n1', name: 'n1', reason: 'is degraded' }] }, false],
])('the log tells whether an active agent waits for a silent host when %s', (_name, refusals, expected) => {
  const log = new Log({});
  log.create('x');
  log.place('x', 'n1');
  const decision = { strategy: 'round_robin', node: undefined, ranked: [], rejected: [], ...refusals };
  log.apply({ kind: 'agentPending', agent: 'x', reason: 'no node can take it', decision });
  expect(waitsForSilentHost(log.state, log.agent('x'))).toBe(expected);
});
