import type { DeadMembers } from '../../kernel/membership/dead-members.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { AgentRecord, ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Changes } from '../../lib/change-feed.ts';

/** A member as the last pass saw it. `since` changes with each death, return and restart. */
interface MemberSeen {
  since: number;
  drains: boolean;
  isSilent: boolean;
  isEngineDown: boolean;
}

/**
 * WorkQueue has the agents that the leader has to look at, so that a pass costs nothing for agents that run where they
 * should. As in the controllers of Kubernetes, an agent enters when its record changes or something happens to one of its
 * holders, and leaves when a pass finds nothing to do for it.
 */
export class WorkQueue {
  readonly #state: ClusterState;
  readonly #deadMembers: Pick<DeadMembers, 'silent'>;
  readonly #loads: Pick<LoadBoard, 'of' | 'watch'>;
  readonly #memberChanges: Changes;
  readonly #loadChanges: Changes;
  #silent: ReadonlySet<NodeId> = new Set();
  readonly #ids = new Set<string>();
  readonly #members = new Map<NodeId, MemberSeen>();

  constructor(state: ClusterState, deadMembers: Pick<DeadMembers, 'silent'>, loads: Pick<LoadBoard, 'of' | 'watch'>) {
    this.#state = state;
    this.#deadMembers = deadMembers;
    this.#loads = loads;
    this.#memberChanges = state.members.watch();
    this.#loadChanges = loads.watch();
  }

  /** The next `look` adds all agents. */
  requeueAll(): void {
    this.#state.agents.forget(this);
    this.#memberChanges.forget();
    this.#ids.clear();
    this.#members.clear();
  }

  /** Adds the agents that changed, and those of members that changed, since the last call. */
  look(): void {
    const { agents, members } = this.#state;
    for (const id of agents.takeChanges(this) ?? this.#allIds()) {
      if (agents.has(id)) this.#ids.add(id);
      else this.#ids.delete(id);
    }
    const before = this.#silent;
    this.#silent = new Set(this.#deadMembers.silent());
    const changed = [...this.#memberChanges.take(this.#members), ...this.#loadChanges.take(this.#members)];
    for (const node of [...changed, ...before, ...this.#silent]) {
      const member = members.get(node);
      if (member === undefined) this.#members.delete(node);
      else if (this.#hasChanged(member)) this.add(agents.idsOn(node));
    }
  }

  #allIds(): Iterable<string> {
    this.#ids.clear();
    return this.#state.agents.keys();
  }

  #hasChanged({ node, since, drain }: Member): boolean {
    const seen = this.#members.get(node);
    const drains = drain !== undefined;
    const isSilent = this.#silent.has(node);
    const isEngineDown = this.#loads.of(node)?.engineDown === true;
    const isSame =
      seen?.since === since &&
      seen.drains === drains &&
      seen.isSilent === isSilent &&
      seen.isEngineDown === isEngineDown;
    if (!isSame) this.#members.set(node, { since, drains, isSilent, isEngineDown });
    return !isSame;
  }

  add(ids: Iterable<string>): void {
    for (const id of ids) if (this.#state.agents.has(id)) this.#ids.add(id);
  }

  /** Removes an agent that needs no decision until it, one of its holders or the whole cluster changes. */
  remove(id: string): void {
    this.#ids.delete(id);
  }

  /** The queued agents, oldest first. */
  agents(): AgentRecord[] {
    return this.#state.agents.named(this.#ids);
  }
}
