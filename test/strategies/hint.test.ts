import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Candidate } from '../../strategies/candidate.ts';
import { wayOut } from '../../strategies/hint.ts';
import { leastLoaded } from '../../strategies/least-loaded.ts';
import { alone } from '../../strategies/mix.ts';
import type { Affinity, PlacementRequest } from '../../strategies/need.ts';
import { choose } from '../../strategies/planner/ranking.ts';
import type { ReasonCode } from '../../strategies/reason.ts';
import { countsText, whyNone } from '../../strategies/rejections.ts';
import { anyCandidates, anyRequest, candidate, request } from './candidates.ts';
import { feasibleNodes } from './feasible.ts';

type Case = [ReasonCode, Partial<Candidate>, Partial<PlacementRequest>, string | undefined];

const near = (to: string, kind: Affinity['kind'], weight = 1) => ({ kind, to, weight, required: true });
const counts = (count: number) => new Map([['a', count]]);

const cases: Case[] = [
  ['draining', { draining: true }, {}, 'fits when it no longer drains'],
  ['silent', { silent: true }, {}, 'fits when it answers again'],
  ['degraded', { degraded: true }, {}, 'fits when it is healthy again'],
  ['dedicated', { dedicated: ['db'] }, {}, 'fits when started with a in CONCLAVE_DEDICATED'],
  ['tainted', { taints: ['gpu'] }, {}, 'fits with a toleration of gpu'],
  ['tainted', { taints: ['gpu', 'team=red'] }, {}, 'fits with tolerations of gpu and team=red'],
  ['capability', {}, { capabilities: ['gpu>=2'] }, 'fits when started with gpu=2 in CONCLAVE_CAPABILITIES'],
  [
    'capability',
    { draining: true },
    { capabilities: ['interpreter:python3', 'gpu', 'ssd', 'container:a.example:5000/talk:1'] },
    'fits when started with "conclave up --interpreters python3=PATH", "conclave up --containers a.example:5000/talk:1" and ' +
      'gpu and ssd in CONCLAVE_CAPABILITIES, when it no longer drains',
  ],
  [
    'engine',
    { capabilities: ['container:talk:1'], engineDown: true },
    { capabilities: ['container:talk:1'] },
    'fits when its container engine answers again',
  ],
  ['place', {}, { affinities: [near('disk=ssd', 'label')] }, 'fits when started with disk=ssd in CONCLAVE_LABELS'],
  [
    'place',
    {},
    { affinities: [near('disk', 'label'), near('disk=ssd', 'label')] },
    'fits when started with disk=ssd in CONCLAVE_LABELS',
  ],
  [
    'place',
    { labels: { disk: 'hdd' } },
    { affinities: [near('disk=hdd', 'label', -1)] },
    'fits when started without disk=hdd in CONCLAVE_LABELS',
  ],
  ['place', {}, { affinities: [near('eu', 'site')] }, undefined],
  ['place', {}, { affinities: [near('n', 'node', -1)] }, undefined],
  ['agents', { agents: 51 }, {}, 'fits with room for 2 more agents'],
  [
    'resource',
    { capacity: { memory: 1_000 }, used: { memory: 700 } },
    { resources: { memory: 500 } },
    'fits with 200 MB more memory',
  ],
  ['resource', {}, { resources: { cpu: 500, licence: 2 } }, 'fits with 2 more of licence and 0.5 more cores'],
  ['port', { portsUsed: new Set([80, 443]) }, { ports: [80] }, 'fits when port 80 is free'],
  ['per_node', { byType: counts(3), agents: 3 }, { perNodeMax: 2 }, 'fits when 2 agents of type a leave'],
  ['company', {}, { affinities: [near('cache', 'type')] }, 'fits when an agent of type cache is there'],
  ['company', {}, { affinities: [near('db-1', 'agent')] }, 'fits when agent db-1 is there'],
  [
    'company',
    { agentIds: new Set(['db-1']), agents: 50 },
    { affinities: [near('db-1', 'agent', -1)] },
    'fits when agent db-1 leaves',
  ],
];

/** Applies a hint to a node or a request, without code of the product. */
const deeds: [RegExp, (node: Candidate, asked: PlacementRequest, said: string[]) => [Partial<Candidate>, object?]][] = [
  [/^it no longer drains$/, () => [{ draining: false }]],
  [/^it is healthy again$/, () => [{ degraded: false }]],
  [/^(\w+) in CONCLAVE_DEDICATED$/, ({ dedicated = [] }, _asked, [type = '']) => [{ dedicated: [...dedicated, type] }]],
  [/^a toleration of (\S+)$/, (_node, { tolerations = [] }, [taint]) => [{}, { tolerations: [...tolerations, taint] }]],
  [
    // Of several hints the last one names the setting.
    /^(\S+)(?: in CONCLAVE_CAPABILITIES)?$/,
    ({ capabilities }, _asked, [name = '']) => [{ capabilities: [...capabilities, name] }],
  ],
  [
    /^(\S+) in CONCLAVE_LABELS$/,
    ({ labels }, _asked, [text = '']) => {
      const [key = '', value = 'any'] = text.split('=');
      return [{ labels: { ...labels, [key]: value } }];
    },
  ],
  [/^room for (\d+) more agents?$/, ({ agentsMax }, _asked, [more]) => [{ agentsMax: agentsMax + Number(more) }]],
  [
    /^([\d.]+) more cores$/,
    ({ capacity }, _asked, [more]) => [
      { capacity: { ...capacity, cpu: (capacity?.['cpu'] ?? 0) + Math.round(1_000 * Number(more)) } },
    ],
  ],
  [
    /^(\d+) MB more memory$/,
    ({ capacity }, _asked, [more]) => [
      { capacity: { ...capacity, memory: (capacity?.['memory'] ?? 0) + Number(more) } },
    ],
  ],
  [
    /^(\d+) more of licence$/,
    ({ capacity }, _asked, [more]) => [
      { capacity: { ...capacity, licence: (capacity?.['licence'] ?? 0) + Number(more) } },
    ],
  ],
];

function done(node: Candidate, asked: PlacementRequest, hint: string): [Candidate, PlacementRequest] | undefined {
  let [then, wanted] = [node, asked];
  for (const part of hint
    .replace(/^fits (with|when started with|when) /, '')
    .split(/, with |, when started with |, when |, | and /)) {
    const found = deeds.find(([pattern]) => pattern.test(part));
    if (found === undefined) return undefined;
    const [changes, more] = found[1](then, wanted, (found[0].exec(part) ?? []).slice(1));
    [then, wanted] = [
      { ...then, ...changes },
      { ...wanted, ...more },
    ];
  }
  return [then, wanted];
}

describe('hints for unsuitable nodes', () => {
  test.each(cases)('%s: %j for %j: %s', (_code, but, wanted, text) => {
    expect(wayOut(candidate('n', but), request(wanted))?.text).toBe(text);
  });

  test('a suitable node has no hint', () => {
    expect(wayOut(candidate('n'), request())).toBeUndefined();
  });

  test('a hint is complete and minimal, and considers leaving and arriving agents', () => {
    const full = { agents: 2, agentsMax: 2, draining: true };
    const db = { ...full, byType: new Map([['db', 1]]) };
    expect(wayOut(candidate('n', db), request({ affinities: [near('db', 'type', -1)] }))?.text).toBe(
      'fits when it no longer drains and 1 agent of type db leaves',
    );
    expect(wayOut(candidate('n', full), request({ affinities: [near('db', 'type')] }))?.text).toBe(
      'fits with room for 2 more agents, when it no longer drains and an agent of type db is there',
    );
  });

  test('there is no hint for contradictory requirements', () => {
    const both = [near('disk=ssd', 'label'), near('disk=hdd', 'label')];
    expect(wayOut(candidate('n'), request({ affinities: both }))).toBeUndefined();
    expect(wayOut(candidate('n'), request({ affinities: [near('a', 'type')], perNodeMax: 1 }))).toBeUndefined();
  });

  test('a hint may concern the site', () => {
    const nodes = [candidate('a', { site: 'eu', byType: counts(3) }), candidate('b', { site: 'us' })];
    const { rejected } = choose(alone(leastLoaded), request({ spread: { skewMax: 1 } }), nodes);
    expect(rejected.map(({ hint }) => hint)).toEqual(['fits when 3 agents of type a leave site eu']);
  });

  test('a node becomes suitable after the change in the hint', async () => {
    let tried = 0;
    await fc.assert(
      fc.property(anyRequest, anyCandidates, (asked, nodes) => {
        // A change on one site also changes the spread over the others.
        const { spread: _none, ...alike } = asked;
        for (const { node, hint } of choose(alone(leastLoaded), alike, nodes).rejected) {
          const before = nodes.find((each) => each.node === node) as Candidate;
          const then = hint === undefined ? undefined : done(before, alike, hint);
          if (then === undefined) continue;
          tried += 1;
          expect(feasibleNodes(then[1], [then[0]]), `${hint}`).toHaveLength(1);
        }
      }),
    );
    expect(tried).toBeGreaterThan(50);
  });
});

describe('hints if no node can take an agent', () => {
  const nodes = [
    candidate('a', { draining: true, capacity: { memory: 100 } }),
    candidate('b', { capacity: { memory: 100 } }),
    candidate('c', { capacity: { memory: 400 } }),
    candidate('d', { site: 'us', capacity: { memory: 500 } }),
  ];
  const asked = request({ resources: { memory: 500 }, affinities: [near('here', 'site')] });

  test('the node that needs the fewest and smallest changes comes first', () => {
    const decision = choose(alone(leastLoaded), asked, nodes);
    expect(decision.rejected.map(({ node }) => node)).toEqual(['c', 'b', 'a', 'd']);
    expect(whyNone(decision, 2)).toBe(
      'name-of-c lacks 100 MB of memory (400 free, 500 wanted), but fits with 100 MB more memory; ' +
        'name-of-b lacks 400 MB of memory (100 free, 500 wanted); and 2 more',
    );
  });

  test('many unsuitable nodes are counted by reason, the most frequent first', () => {
    const rejections = { draining: 1, resource: 70, spread: 0 };
    expect(countsText(rejections)).toBe('70 have too little of a resource, 1 is draining');
    const omitted = { ranked: 0, rejected: 71 };
    expect(whyNone({ strategy: '', node: undefined, rejected: [], omitted, rejections }, 8)).toBe(
      countsText(rejections),
    );
    expect(whyNone({ strategy: '', node: undefined, rejected: [] }, 8)).toBe('there is none');
  });
});
