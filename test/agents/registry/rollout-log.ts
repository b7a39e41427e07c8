import { versionOf } from '../../../node/agents/registry/type-version.ts';
import type { Applied } from '../../../node/kernel/state/applied.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Command, Draft } from '../../../node/kernel/state/command.ts';
import { modules } from '../../../node/modules.ts';

const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log in which three agents of a type run on the only node. */
export class Log {
  readonly state: ClusterState;
  index = 0;
  readonly #apply: (state: ClusterState, command: Command, index: number) => Applied;

  /** The arguments are those of another state machine, such as that of a release. */
  constructor(state = new ClusterState(modules), applyCommand = apply) {
    this.state = state;
    this.#apply = applyCommand;
    const profile = { name: 'n1', addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 100 };
    this.apply({ kind: 'memberJoin', node: 'n1', boot: 1, start: 's', profile });
    this.deploy('v1', ['a', 'b', 'c']);
  }

  apply(draft: Draft) {
    this.index += 1;
    this.state.index = this.index;
    return this.#apply(this.state, { ...draft, atMs: 7 }, this.index);
  }

  deploy(source: string | undefined, names: string[]) {
    const results = names.map((name) => {
      const fields = { request: undefined, agentType: 't', source, name, base: name, count: 1 };
      const made = this.apply({
        kind: 'agentsCreate',
        ...fields,
        strategy: 'least_loaded',
        capabilities: [],
        holders: 1,
      });
      if (made.ok) this.place(name);
      return made;
    });
    return results[0];
  }

  agent(id: string) {
    const agent = this.state.agents.get(id);
    if (agent === undefined) throw new Error(`no ${id}`);
    return agent;
  }

  get type() {
    const type = this.state.types.get('t');
    if (type === undefined) throw new Error('no type');
    return type;
  }

  versions() {
    return [...this.state.agents.values()].map((agent) => `${agent.id}${versionOf(agent)}`).join(' ');
  }

  place(
    id: string,
    more: { version?: number; stays?: string; migration?: number; waitsAnew?: boolean } = {},
    active = true,
  ) {
    const after = this.agent(id).placement?.epoch ?? 0;
    const placed = this.apply({
      kind: 'agentPlace',
      agent: id,
      after,
      host: 'n1',
      boot: 1,
      holders: ['n1'],
      reason: 'why',
      decision,
      ...more,
    });
    if (placed.ok && active) this.apply({ kind: 'agentActive', agent: id, epoch: this.index });
    return placed;
  }

  begin(source: string | undefined, more: { previous?: boolean; request?: string } = {}) {
    const fields = { request: undefined, source, maxFailures: 1, settleMs: 10, ...more };
    return this.apply({ kind: 'rolloutBegin', type: 't', ...fields });
  }

  prepare(id: string, version: number) {
    const after = this.agent(id).placement?.epoch ?? 0;
    return this.apply({ kind: 'migrationBegin', agent: id, after, target: 'n1', boot: 1, reason: 'why', version });
  }

  get since(): number {
    return this.type.rollout?.since ?? 0;
  }

  settle(id: string) {
    const epoch = this.agent(id).placement?.epoch ?? 0;
    return this.apply({ kind: 'rolloutSettled', type: 't', since: this.since, agent: id, epoch });
  }

  /** Upgrades an agent to a version until it is active. */
  upgrade(id: string, version: number) {
    this.prepare(id, version);
    return this.place(id, { migration: this.index, version });
  }

  turn(reason = 'it failed') {
    return this.apply({ kind: 'rolloutTurn', type: 't', since: this.since, agent: 'a', reason });
  }

  end() {
    return this.apply({ kind: 'rolloutEnd', type: 't', since: this.since });
  }
}

export const codeIn = (result: ReturnType<Log['apply']>): string => (result.ok ? result.kind : result.error.code);
