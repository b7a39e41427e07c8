import { describe, expect, test } from 'vitest';
import { MigrationController } from '../../../node/agents/controllers/migration-controller.ts';
import type { Placer } from '../../../node/agents/placement/placer.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { AgentRecord, Member } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { proposals } from '../../kernel/proposals.ts';

const { migrationTimeoutMs } = defaultSettings;
const lookEveryMs = 200;

const moveSince = (since: number) => {
  const decision = { strategy: 'least_loaded', node: 'n2', ranked: [], rejected: [] };
  return { since, target: 'n2', boot: 1, reason: 'why', preparedBytes: 1, decision };
};

type Decided = { ok: true } | { ok: false; error: { message: string; code?: string } };

/** A leader with agent `a` on its way from n1 to n2. */
class Scene {
  readonly proposed: Draft[] = [];
  /** The targets that the leader has noted as full. */
  readonly full: string[] = [];
  task: string | undefined;
  copyProgress = 0;
  readonly #context = { settings: defaultSettings, nowMs: 0 } as unknown as Context;
  readonly #migrations: MigrationController;
  readonly #agent: AgentRecord;
  #since = 7;
  #done = (_result: Decided): void => {};

  constructor() {
    const member = { node: 'n2', boot: 1, membership: 'alive', profile: { name: 'n2' } } as unknown as Member;
    const placement = { host: 'n1', boot: 1, epoch: 3, holders: ['n1'] };
    const agent = { id: 'a', holdersWanted: 1, placement, migration: moveSince(7) } as unknown as AgentRecord;
    this.#agent = agent;
    const log = {
      mayLead: () => true,
      state: {
        agents: new AgentTable().set('a', agent),
        members: new Map([['n2', member]]),
        alive: () => [],
        isAlive: () => true,
      },
      ...proposals((draft, done: (result: Decided) => void) => {
        this.proposed.push(draft);
        this.#done = done;
      }),
    };
    const view = {
      isSilent: () => false,
      taskBefore: () => this.task,
      copyProgress: () => this.copyProgress,
      replicasOn: () => ['n2'],
      apartFrom: () => new Set<string>(),
      onTargetFull: (node: string) => void this.full.push(node),
    };
    const decision = { strategy: 'least_loaded', node: 'n2', ranked: [], rejected: [] };
    const placer = { arrived: () => {}, preview: () => decision } as unknown as Placer;
    this.#migrations = new MigrationController(this.#context, log as unknown as ReplicatedLog, placer, view);
    this.#migrations.tick();
  }

  /** The log accepts the proposal, and the agent moves again. */
  again(): void {
    this.#done({ ok: true });
    this.begin();
  }

  /** The log has the next move of the agent. */
  begin(): void {
    this.#since += 1;
    Object.assign(this.#agent, { migration: moveSince(this.#since) });
    this.#migrations.tick();
  }

  /** The log refuses the proposal. */
  refuse(message: string, code = 'commandRefused'): void {
    this.#done({ ok: false, error: { message, code } });
  }

  /** The log accepts the end of the move. */
  end(): void {
    Object.assign(this.#agent, { migration: undefined, migrationEnd: { since: this.#since } });
    this.#done({ ok: true });
  }

  get mayBegin(): boolean {
    return this.#migrations.mayBegin('a');
  }

  /** The host reports that the target is prepared, or why not. */
  prepared(reason = ''): void {
    this.#migrations.onPrepared('n1', { agent: 'a', since: this.#since, bytes: 1, reason });
  }

  pass(ms: number): void {
    for (let left = ms; left > 0; left -= lookEveryMs) {
      this.#context.nowMs += Math.min(left, lookEveryMs);
      this.#migrations.tick();
    }
  }
}

const failed = { kind: 'migrationFail', agent: 'a', since: 7, reason: 'its target was not prepared in time' };

describe('a planned move', () => {
  test('a move fails when its target is not prepared in time', () => {
    const scene = new Scene();
    scene.pass(migrationTimeoutMs - 1);
    expect(scene.proposed).toEqual([]);
    scene.pass(1);
    expect(scene.proposed).toEqual([failed]);
  });

  test('a move after a timeout has twice as long', () => {
    const scene = new Scene();
    scene.pass(migrationTimeoutMs);
    scene.again();
    scene.pass(2 * migrationTimeoutMs - lookEveryMs);
    expect(scene.proposed).toHaveLength(1);
    scene.pass(2 * lookEveryMs);
    expect(scene.proposed).toHaveLength(2);
  });

  test('a move after a successful one has the usual time', () => {
    const scene = new Scene();
    scene.pass(migrationTimeoutMs);
    scene.again();
    scene.prepared();
    expect(scene.proposed.at(-1)).toMatchObject({ kind: 'agentPlace', host: 'n2', migration: 8 });
    scene.again();
    scene.pass(migrationTimeoutMs + lookEveryMs);
    expect(scene.proposed.at(-1)).toMatchObject({ kind: 'migrationFail', since: 9 });
  });

  test('a failed move pauses the next one for a second, however often a full backlog has refused its end', () => {
    const scene = new Scene();
    for (let i = 0; i < 8; i++) {
      scene.prepared('its code cannot be loaded');
      scene.refuse('the backlog is full', 'backlogFull');
    }
    scene.prepared('its code cannot be loaded');
    scene.end();
    scene.pass(999);
    expect(scene.mayBegin).toBe(false);
    scene.pass(1);
    expect(scene.mayBegin).toBe(true);
  });

  test.each([
    { calmMs: 60_000, pauseMs: 60_000 },
    { calmMs: 3_600_000, pauseMs: 1_000 },
  ])('a move that fails $calmMs ms after a series of failures pauses for $pauseMs ms', ({ calmMs, pauseMs }) => {
    const scene = new Scene();
    for (const passMs of [0, 0, 0, 0, 0, 0, calmMs]) {
      scene.prepared('its code cannot be loaded');
      scene.end();
      scene.pass(passMs);
      scene.begin();
    }
    scene.prepared('its code cannot be loaded');
    scene.end();
    scene.pass(pauseMs - 1);
    expect(scene.mayBegin).toBe(false);
    scene.pass(1);
    expect(scene.mayBegin).toBe(true);
  });

  test.each(['backlogFull', 'notLeader'])('a move continues when its switch is refused with %s', (code) => {
    const scene = new Scene();
    scene.prepared();
    scene.refuse('not now', code);
    scene.prepared();
    expect(scene.proposed.map(({ kind }) => kind)).toEqual(['agentPlace', 'agentPlace']);
  });

  test.each(['backlogFull', 'notLeader'])('a late move gets no more time when its end is refused with %s', (code) => {
    const scene = new Scene();
    scene.pass(migrationTimeoutMs);
    scene.refuse('not now', code);
    scene.pass(lookEveryMs);
    expect(scene.proposed).toEqual([failed, failed]);
  });

  test('a move ends with the reason when the log refuses its switch', () => {
    const scene = new Scene();
    scene.prepared();
    scene.refuse('n2 runs b, which it may not be beside');
    scene.prepared();
    const reason = 'n2 runs b, which it may not be beside';
    expect(scene.proposed).toMatchObject([{ kind: 'agentPlace' }, { kind: 'migrationFail', since: 7, reason }]);
  });

  test.each([
    ['its target has no room for its state', ['n2']],
    ['its code cannot be loaded', []],
  ])('a move fails at once when its host reports that %s', (reason, full) => {
    const scene = new Scene();
    scene.prepared(reason);
    expect([scene.proposed, scene.full]).toMatchObject([[{ kind: 'migrationFail', reason }], full]);
  });

  test('a move has time for as long as its copy gets on', () => {
    const scene = new Scene();
    for (; scene.copyProgress < 10; scene.copyProgress++) scene.pass(migrationTimeoutMs / 2);
    scene.pass(migrationTimeoutMs / 2);
    expect(scene.proposed).toEqual([]);
    scene.pass(migrationTimeoutMs / 2 + lookEveryMs);
    expect(scene.proposed).toEqual([failed]);
  });

  test('a move waits for a long task without losing time for its own steps', () => {
    const scene = new Scene();
    scene.pass(migrationTimeoutMs / 2);
    scene.task = 'long';
    scene.pass(10 * migrationTimeoutMs);
    scene.task = undefined;
    scene.pass(migrationTimeoutMs / 2 - 1);
    expect(scene.proposed).toEqual([]);
    scene.pass(1);
    expect(scene.proposed).toEqual([failed]);
  });
});
