import { GroupController } from '../../node/agents/controllers/group-controller.ts';
import { MigrationController } from '../../node/agents/controllers/migration-controller.ts';
import type { GroupCondition, GroupSpec } from '../../node/agents/model/agent-spec.ts';
import { groupView } from '../../node/agents/operations/groups.ts';
import type { Health } from '../../node/agents/placement/health.ts';
import { LastResort } from '../../node/agents/placement/last-resort.ts';
import { Placer } from '../../node/agents/placement/placer.ts';
import type { Context } from '../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../node/kernel/model/settings.ts';
import { apply } from '../../node/kernel/state/apply.ts';
import { ClusterState } from '../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../node/kernel/state/command.ts';
import { noLoads as loads } from './no-loads.ts';
import { proposals } from './proposals.ts';

export const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log with two nodes, one of which has a disk and a GPU, and leaders that read it one after the other. */
export class GroupLog {
  readonly state = new ClusterState();
  /** Proposals of the leader that the log does not have yet. */
  proposed: Draft[] = [];
  readonly degraded = new Set<string>();
  /** Nodes without room for any state. */
  readonly full = new Set<string>();
  /** The agents for which the leader has looked for another node. */
  readonly searched: string[] = [];
  groups!: GroupController;
  migrations!: MigrationController;
  #nowMs = 0;

  constructor() {
    this.#lead();
    for (const [node, labels, capabilities] of [
      ['n1', [], []],
      ['n2', ['disk=ssd'], ['gpu']],
    ] as const) {
      const profile = {
        name: node,
        addresses: [],
        site: 'a',
        capabilities: [...capabilities],
        admin: '',
        agentsMax: 10,
      };
      const offer = { labels: [...labels], taints: [], dedicated: [], capacity: [] };
      this.apply({ kind: 'memberJoin', node, boot: 1, start: node, profile: { ...profile, offer } });
    }
  }

  #lead(): void {
    const context = { wallMs: 0, settings: defaultSettings } as unknown as Context;
    Object.defineProperty(context, 'nowMs', { get: () => this.#nowMs });
    const log = {
      state: this.state,
      isReady: () => true,
      mayLead: () => true,
      ...proposals((draft, done: (result: { ok: boolean }) => void) => {
        this.proposed.push(draft);
        this.#dones.push(done);
      }),
    } as unknown as ReplicatedLog;
    const isDegraded = (node: string): boolean => this.degraded.has(node);
    const placer = new Placer(this.state, loads, { isSilent: () => false, isDegraded, nodes: () => this.degraded });
    const view = {
      isSilent: () => false,
      taskBefore: () => undefined,
      copyProgress: () => 0,
      apartFrom: () => new Set<string>(),
      onTargetFull: () => {},
      replicasOn: (_: unknown, host: string) => [host],
    };
    this.migrations = new MigrationController(context, log, placer, view);
    const health = { isAvoided: isDegraded, isLastResort: isDegraded } as unknown as Health;
    const lastResort = new LastResort(context, this.state, health, placer, () => false);
    const barredFor = ({ id }: { id: string }): Set<string> => {
      this.searched.push(id);
      return this.full;
    };
    const parts = { placer, lastResort, migrations: this.migrations, barredFor };
    this.groups = new GroupController(context, log, parts);
  }

  readonly #dones: ((result: { ok: boolean }) => void)[] = [];

  apply(draft: Draft) {
    this.state.index += 1;
    return apply(this.state, { ...draft, atMs: 0 }, this.state.index);
  }

  codeOf(draft: Draft): string {
    const applied = this.apply(draft);
    return applied.ok ? applied.kind : applied.error.message;
  }

  set(changes: Partial<GroupSpec & GroupCondition> = {}) {
    const spec = { group: 'web', agentType: 't', replicas: 3, strategy: 'least_loaded', capabilities: [], holders: 1 };
    return this.codeOf({ kind: 'groupSet', source: 'x', ...spec, ...changes });
  }

  /** Lets the leader propose and the log apply until there is nothing more to do; returns the agents. */
  correct(): string {
    for (let rounds = 0; rounds < 20; rounds++) {
      this.#nowMs += 60_000;
      this.groups.tick();
      if (this.proposed.length === 0) break;
      this.take();
      this.end();
    }
    return this.agents;
  }

  /** The leader's next pass, after this time, ms. */
  pass(afterMs: number): void {
    this.#nowMs += afterMs;
    this.groups.tick();
  }

  /** The log accepts or refuses the proposals. */
  take(): void {
    const dones = this.#dones.splice(0);
    for (const [at, draft] of this.proposed.splice(0).entries()) dones[at]?.(this.apply(draft));
  }

  /** The backlog is full. */
  putOff(): void {
    const result = { ok: false, error: { code: 'backlogFull' } };
    this.proposed = [];
    for (const done of this.#dones.splice(0)) done(result);
  }

  /** Moving agents, with their targets. */
  get moving(): string[] {
    return [...this.state.agents.values()].flatMap(({ id, migration }) =>
      migration === undefined ? [] : `${id} to ${migration.target}`,
    );
  }

  /** The target of an agent is prepared, and the agent continues there. */
  arrive(agent: string): void {
    const { placement, migration } = this.state.agents.get(agent) ?? {};
    const said = { agent, since: migration?.since ?? 0, bytes: 1, reason: '' };
    this.migrations.onPrepared(placement?.host ?? '', said);
    this.take();
    const epoch = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    this.apply({ kind: 'agentActive', agent, epoch });
  }

  /** A deleted agent is gone: its name is free. */
  end(): void {
    for (const [agent, { index }] of this.state.deletedAgents) this.apply({ kind: 'agentGone', agent, index });
  }

  place(agent: string, host: string): void {
    const what = { after: 0, host, boot: 1, holders: [host], reason: 'why', decision: { ...decision, node: host } };
    if (!this.apply({ kind: 'agentPlace', agent, ...what }).ok) throw new Error(`${agent} is not placed`);
    this.apply({ kind: 'agentActive', agent, epoch: this.state.index });
  }

  /** Another node leads, which knows only the log. */
  changeLeader(): void {
    this.proposed = [];
    this.#dones.length = 0;
    this.#lead();
  }

  get agents(): string {
    return [...this.state.agents.keys()].sort().join(' ');
  }

  view(group = 'web') {
    const record = this.state.groups.get(group);
    return record && groupView(this.state, record);
  }
}
