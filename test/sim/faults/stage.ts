import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';
import type { Instant } from '../../../node/node.ts';
import type { WorldAct } from '../../../sim/engine/checker.ts';
import { Director } from '../../../sim/faults/director.ts';
import type { Moment } from '../../../sim/faults/fault.ts';
import { counter } from '../../../sim/world/counter.ts';
import { Operators } from '../../../sim/world/operators.ts';
import { Losses } from '../../../sim/world/oracle/losses.ts';
import type { World } from '../../../sim/world/world.ts';
import { activated, bytes, created, ledgerOf, placed, report, votersAre } from '../invariants/planted.ts';
import { type Seen, scriptedWorld, send } from '../scripted-node.ts';

const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'];
const readyMs = 2_000;

/** The log: three nodes vote, n1 leads, and n2 hosts two agents with the replicas n3 and n4. */
const decided = [
  votersAre(1, 'n1', 'n2', 'n5'),
  report(2, 'leaderElected', { leader: 'n1', term: 1 }),
  created(3, 'counter'),
  placed(4, 'counter', 'n2', 4, ['n2', 'n3', 'n4']),
  activated(5, 'counter', 4),
  report(6, 'agentsCreated', { agents: ['tally'], type: 'tally' }),
  placed(7, 'tally', 'n2', 7, ['n2', 'n3', 'n4']),
  activated(8, 'tally', 7),
];

const entry = (kind: number, command: object): Entry => ({
  index: 9,
  term: 1,
  kind,
  data: bytes(JSON.stringify(command)),
});
const place = { kind: 'agentPlace', agent: 'a', host: 'n1' };

/** What nodes say at the critical moments for which some faults wait. */
const critical: readonly Message[] = [
  { type: 'voteReply', body: { term: 1, pre: false, granted: true } },
  { type: 'activate', body: { agent: 'a', epoch: 1 } },
  { type: 'branchDone', body: { agent: 'a', branch: 'b', number: 1, outcome: 'merged', reason: '', steps: 0 } },
  { type: 'sealed', body: { agent: 'a', epoch: 1, granted: true, sealedEpoch: 1, entries: [] } },
  {
    type: 'statePiece',
    body: { round: 1, position: { epoch: 1, sequence: 1, checksum: 0 }, to: bytes(''), writes: bytes('') },
  },
  {
    type: 'snapshotChunk',
    body: {
      term: 1,
      index: 1,
      snapshotTerm: 1,
      configuration: bytes('{}'),
      length: 1,
      checksum: 0,
      round: 1,
      offset: 0,
      data: bytes('x'),
      leader: '',
      ageMs: 0,
    },
  },
  {
    type: 'appendRequest',
    body: {
      term: 1,
      previousIndex: 8,
      previousTerm: 1,
      entries: [
        entry(entryKinds.configuration, {}),
        entry(entryKinds.command, place),
        entry(entryKinds.command, { kind: 'agentsClose', agents: ['a'] }),
        entry(entryKinds.command, { ...place, migration: 7 }),
      ],
      round: 1,
      leader: '',
      ageMs: 0,
      commitIndex: 1,
    },
  },
];

/** Messages that are rare, since they begin only when a stage is ready for its fault. */
const rareAt = (nowMs: number): Message[] =>
  nowMs < readyMs
    ? []
    : [
        { type: 'confirm', body: { agent: 'a', epoch: 1, round: 1 } },
        { type: 'branchKept', body: { agent: 'a', branch: 'b', number: 1, accepted: true } },
      ];

/**
 * A node that is connected to all others and does a bit of everything each second: writes, sends, and gives its agent a
 * task.
 */
function busy(event: Event, at: Instant, id: string, world: World): Effect[] {
  const agent = `agent-${id}`;
  const start = { type: 'startAgent', agent, agentType: 'counter', epoch: 1, source: '', state: undefined } as const;
  switch (event.type) {
    case 'wake':
      return [start, ...world.nodes.map((node): Effect => ({ type: 'dial', node, addresses: [] }))];
    case 'load':
      return [
        { type: 'persist', id: 1, writes: [{ key: keys.hardState, value: bytes('something') }] },
        ...[...critical, ...rareAt(world.nowMs)].map(
          (message): Effect => ({ ...send(id === 'n1' ? 'n2' : 'n1', 0), message }) as Effect,
        ),
        ...nodes.filter((node) => node !== id).map((node) => send(node, Math.floor(world.nowMs))),
        {
          type: 'runTask',
          agent,
          epoch: 1,
          task: `${at.nowMs}`,
          payload: bytes('{"serial":1}'),
          deadlineMs: at.nowMs + 1_000,
        },
      ];
    case 'disconnected':
      return [{ type: 'dial', node: event.node, addresses: [] }];
    case 'agentFailed':
      return [start];
    case 'stop':
      return [{ type: 'exit', code: 0, reason: 'asked to' }];
    case 'request':
      return [{ type: 'reply', request: event.request, outcome: { ok: true, result: { agents: [] } } }];
    default:
      return [];
  }
}

/** A world for faults, with their visible effects. */
export class Stage {
  readonly world: World;
  readonly director: Director;
  readonly operators: Operators;
  readonly acts: WorldAct[] = [];
  readonly ended: string[] = [];
  readonly #seen: Seen[];
  #from = 0;

  constructor(seed: string) {
    const { world, seen } = scriptedWorld((event, at, { id }) => busy(event, at, id, this.world), {
      seed,
      nodes: nodes.length,
      programs: { counter },
      runner: { runMsMin: 10, runMsMax: 10, taskTimeoutMs: 2_500 },
      network: { latencyMsMin: 1, latencyMsMax: 1, tailChance: 0 },
      disk: { syncMsMin: 1, syncMsMax: 1, stallChance: 0 },
      checkers: [{ acted: (act) => void this.acts.push(act), ended: (node) => void this.ended.push(node) }],
    });
    this.world = world;
    this.#seen = seen;
    this.operators = new Operators(world);
    this.director = new Director(world, new Losses(world, ledgerOf(...decided)), this.operators);
    world.run(1_500);
    for (const node of nodes)
      world.host(node).disk.rows.write([{ table: 'counter', batches: [], position: undefined }]);
    // An agent that an operator may delete.
    this.operators.deploy();
    world.run(readyMs);
    this.acts.length = 0;
    this.#from = seen.length;
  }

  /** Events of the nodes since the beginning. */
  get seen(): Seen[] {
    return this.#seen.slice(this.#from);
  }

  /** Whether a node was struck at such a moment, and is off, paused or cut off now. */
  isStruckAt(moment: Moment): boolean {
    const isStruck = this.acts.some(({ text }) => text === `struck at a ${moment}`);
    return isStruck && (this.states('running') < nodes.length || this.cuts().length > 0);
  }

  failed(reason: string): number {
    return this.seen.filter(({ event }) => event.type === 'agentFailed' && event.reason.includes(reason)).length;
  }

  /** The longest transmission of a frame, ms. */
  slowestFrameMs(sinceMs = 0): number {
    const times = this.seen.map(({ event, atMs }) =>
      event.type === 'message' && event.message.type === 'probe' && atMs >= sinceMs
        ? atMs - event.message.body.sequence
        : 0,
    );
    return Math.max(0, ...times);
  }

  /** The longest task, by the clock of its node, ms. */
  slowestTaskMs(sinceMs = 0): number {
    const times = this.seen.map(({ event, atMs, nowMs }) =>
      event.type === 'taskRan' && atMs >= sinceMs ? nowMs - Number(event.task) : 0,
    );
    return Math.max(0, ...times);
  }

  asked(operation: string): boolean {
    return this.seen.some(({ event }) => event.type === 'request' && event.operation.type === operation);
  }

  disconnections(): string[] {
    return this.seen.flatMap(({ node, event }) => (event.type === 'disconnected' ? [node] : []));
  }

  exits(code: number, reason: string): boolean {
    return this.world.exits.some((exit) => exit.code === code && exit.reason.includes(reason));
  }

  /** Directions of a partition, such as `n1>n2`. */
  cuts(): string[] {
    const { network } = this.world;
    const pairs = this.world.nodes.flatMap((one) => this.world.nodes.map((other) => [one, other] as const));
    return pairs.filter(([one, other]) => !network.reaches(one, other)).map(([one, other]) => `${one}>${other}`);
  }

  /** Groups of nodes that reach only each other. */
  groups(): number {
    const { world } = this;
    return new Set(world.nodes.map((one) => world.nodes.filter((other) => world.network.reaches(one, other)).join(' ')))
      .size;
  }

  states(state: string): number {
    return this.world.nodes.filter((node) => this.world.host(node).state === state).length;
  }

  /** Wall clocks that are off by more than a second. */
  wallClocksOff(): number {
    const { world } = this;
    const shown = world.nodes.map((node) => world.host(node).clock.wallMs(world.nowMs));
    const usual = shown.toSorted((a, b) => a - b)[2] ?? 0;
    return shown.filter((ms) => Math.abs(ms - usual) > 1_000).length;
  }

  /** Remaining effects of a fault: none in a healthy world. */
  lasting(): string[] {
    const { world } = this;
    const recentlyMs = world.nowMs - 2_000;
    const found = {
      'not all run': world.running.length < world.nodes.length,
      'not all reach each other': this.cuts().length > 0,
      'frames are slow': this.slowestFrameMs(recentlyMs) > 10,
      'tasks are slow': this.slowestTaskMs(recentlyMs) > 100,
      'a disk is in trouble': world.nodes.some((node) => world.host(node).disk.trouble !== undefined),
      'a disk is slow': world.nodes.some((node) => world.host(node).disk.slowness !== 1),
      'a node makes nothing ready': world.nodes.some((node) => world.host(node).runner?.isFull),
      'a machine is overloaded': world.nodes.some((node) => world.host(node).serviceMs !== 0),
      'a clock is fast or slow': world.nodes.some((node) => world.host(node).clock.rate !== 1),
    };
    return Object.entries(found).flatMap(([what, is]) => (is ? [what] : []));
  }
}
