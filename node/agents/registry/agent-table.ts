import type { Decision } from '../../../strategies/strategy.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { type AgentLoss, isSuperseded } from '../model/agent-loss.ts';
import type { AgentSpec, CrashLoop, GroupMark } from '../model/agent-spec.ts';
import type { BranchEntry, EpochParent } from '../model/branch.ts';
import type { LastMove, Migration, MigrationEnd } from '../model/migration.ts';
import type { RemoteSpec } from '../model/placement-target.ts';
import type { Arrival, Origin, Pause } from '../model/restored-agent.ts';
import type { Upgrade } from '../model/rollout.ts';

/** Where an agent runs: its host, its epoch and its replicas. */
export interface Placement {
  /** Fencing token: the log index of the decision, so it grows with every placement of any agent. */
  epoch: number;
  host: NodeId;
  /** The boot number of the host. A restart of the host voids the placement. */
  boot: number;
  holders: NodeId[];
  /** Nodes that copy the rows in order to become replicas, and count for nothing yet, like learners in Raft. */
  learners?: NodeId[];
  /** The placement target in which the code of a remote agent runs. The host reaches it. */
  registrant?: string;
  /** Why the agent had to leave that placement target. The placement is void then, as if its host had died. */
  lost?: string;
}

/**
 * An agent in the cluster state. Records are immutable: a change replaces the record, so a snapshot in progress
 * and data that is cached for a record stay valid.
 */
export interface AgentRecord extends Readonly<Omit<AgentSpec, 'agentType' | 'holders'>> {
  readonly id: string;
  readonly type: string;
  readonly holdersWanted: number;
  /** Log index of its creation. */
  readonly created: number;
  /** The latest placement. The agent answers tasks once `active` has the same epoch. */
  readonly placement: Placement | undefined;
  /** The last placement whose state reached a majority of its replicas. The next recovery seals these replicas. */
  readonly active: Placement | undefined;
  /** Cause of the leader's last decision about the agent. */
  readonly reason: string;
  /** Why the agent came to its host, if a later placement there, as for other replicas, has replaced `reason`. */
  readonly hostReason?: string | undefined;
  readonly decision: Decision | undefined;
  /**
   * Time since which the agent has been on its host, or has waited for a node: wall clock of the leader, ms since 1970.
   * Undefined until the first decision.
   */
  readonly sinceMs?: number | undefined;
  /** The planned move or upgrade that is in progress. */
  readonly migration?: Migration | undefined;
  readonly migrationEnd?: MigrationEnd | undefined;
  readonly lastMove?: LastMove | undefined;
  /** The latest epochs that became active, oldest first; only autonomous agents have them. */
  readonly lineage?: readonly EpochParent[] | undefined;
  /** The agent's branches: those still to be reconciled, the forks, and the latest of those that ended otherwise. */
  readonly branches?: readonly BranchEntry[] | undefined;
  /** The highest sequence number from which a branch began that has ended and is no longer in `branches`. */
  readonly branchesBelow?: number | undefined;
  readonly crashLoop?: CrashLoop | undefined;
  /** The version of the type's code that the agent's placement runs; the first if left out. */
  readonly version?: number | undefined;
  readonly upgrade?: Upgrade | undefined;
  /**
   * A newer version that may have written the agent's state: its rollout was rolled back, and ended before the agent
   * had answered again.
   */
  readonly writtenBy?: number | undefined;
  /**
   * The first version that may have written the state, if later rollouts have changed `writtenBy`. The versions between
   * the two are not kept, so that an agent that keeps failing cannot use up the versions of its type.
   */
  readonly firstWrittenBy?: number | undefined;
  /** The last decision of an operator to let the agent continue without a majority of its replicas. */
  readonly loss?: AgentLoss | undefined;
  /**
   * The agent that preempted this one. Until its next placement this agent is on no node, whatever `placement` says.
   */
  readonly gaveWay?: string | undefined;
  /**
   * Log index of the last recovery of the whole cluster from one log. Before it, the agent may have taken other steps,
   * which are lost.
   */
  readonly wentOnAt?: number | undefined;
  readonly group?: GroupMark | undefined;
  /** Log index at which the agent left its group, which had shrunk: see `NodeCode.retires`. */
  readonly retiredAt?: number | undefined;
  /** The node on which the agent has a reservation. Meaningful only until its first placement. */
  readonly seat?: NodeId | undefined;
  /** Only agents of the runtime `remote` have this. */
  readonly remote?: RemoteSpec | undefined;
  /** Only agents that began from a checkpoint have this. */
  readonly origin?: Origin | undefined;
  /** No placement is accepted while this is present. */
  readonly arrival?: Arrival | undefined;
  /**
   * The id of a move between home and a site. Until that move ends, this copy of the agent is placed and replicated,
   * but runs no code and takes no step.
   */
  readonly sealedFor?: number | undefined;
  /** Present from the restore of this single agent until its resumption; see `isPaused`. */
  readonly pause?: Pause | undefined;
}

/** The order in which agents were created: one command creates `a-9` before `a-10`. */
const byAge = (a: AgentRecord, b: AgentRecord): number =>
  a.created - b.created || a.id.length - b.id.length || (a.id < b.id ? -1 : 1);

/** Whether the record shows that the agent waits for a node, is not active in its latest epoch, or moves. */
const isUnsettled = (agent: AgentRecord): boolean =>
  agent.placement === undefined ||
  agent.active?.epoch !== agent.placement.epoch ||
  agent.migration !== undefined ||
  isSuperseded(agent);

const none: readonly never[] = [];
const noIds: ReadonlySet<string> = new Set();
const optional = <K>(key: K | undefined): readonly K[] => (key === undefined ? none : [key]);

/** After the recovery of a cluster that lost its majority, a host may be missing among the replicas. */
const nodesOf = (placement: Placement | undefined): readonly NodeId[] =>
  placement === undefined ? none : [placement.host, ...placement.holders];

/** An index or aggregate that `AgentTable` updates at every change of a record. */
export interface Derived {
  update(id: string, before: AgentRecord | undefined, after: AgentRecord | undefined): void;
}

/** The ids of agents by keys of their records. An agent keeps its place under a key for as long as it has that key. */
class Index<K> implements Derived {
  readonly #keysOf: (agent: AgentRecord) => readonly K[];
  readonly #ids = new Map<K, Set<string>>();

  constructor(keysOf: (agent: AgentRecord) => readonly K[]) {
    this.#keysOf = keysOf;
  }

  of(key: K): ReadonlySet<string> {
    return this.#ids.get(key) ?? noIds;
  }

  update(id: string, before: AgentRecord | undefined, after: AgentRecord | undefined): void {
    const keys = after === undefined ? none : this.#keysOf(after);
    for (const key of before === undefined ? none : this.#keysOf(before)) {
      const ids = this.#ids.get(key);
      if ((keys as readonly K[]).includes(key) || ids === undefined) continue;
      ids.delete(id);
      if (ids.size === 0) this.#ids.delete(key);
    }
    for (const key of keys) {
      const ids = this.#ids.get(key);
      if (ids === undefined) this.#ids.set(key, new Set([id]));
      else ids.add(id);
    }
  }
}

/** The number of agents by keys of their records. */
class Counts<K> implements Derived {
  readonly #keysOf: (agent: AgentRecord) => readonly K[];
  readonly byKey = new Map<K, number>();

  constructor(keysOf: (agent: AgentRecord) => readonly K[]) {
    this.#keysOf = keysOf;
  }

  update(_id: string, before: AgentRecord | undefined, after: AgentRecord | undefined): void {
    if (before !== undefined) for (const key of this.#keysOf(before)) this.#add(key, -1);
    if (after !== undefined) for (const key of this.#keysOf(after)) this.#add(key, 1);
  }

  #add(key: K, change: 1 | -1): void {
    const count = (this.byKey.get(key) ?? 0) + change;
    if (count === 0) this.byKey.delete(key);
    else this.byKey.set(key, count);
  }
}

/** Changed ids that are kept beyond the number of agents, since deleted agents count as well. */
const changesSpare = 1_024;

/**
 * The agents of the cluster by id, oldest first, with indexes that follow every change. They let the leader find the
 * agents that concern it without going through all. The indexes are derived from the records, and not in snapshots.
 */
export class AgentTable extends Map<string, AgentRecord> {
  readonly #unsettled = new Index((agent) => (isUnsettled(agent) ? [true] : none));
  readonly #autonomous = new Index(({ partition }) => (partition === 'autonomous' ? [true] : none));
  readonly #retired = new Index(({ retiredAt }) => (retiredAt === undefined ? none : [true]));
  readonly #byType = new Index(({ type }) => [type]);
  readonly #byGroup = new Index(({ group }) => optional(group?.name));
  readonly #byTopic = new Index(({ topics }) => topics ?? none);
  readonly #byNode = new Index(({ placement, active }) => [...nodesOf(placement), ...nodesOf(active)]);
  readonly #hosted = new Counts(({ placement, gaveWay }) => (gaveWay === undefined ? optional(placement?.host) : none));
  readonly #running = new Counts(({ placement, active }) =>
    active?.epoch === placement?.epoch ? optional(active?.host) : none,
  );
  readonly #held = new Counts(({ placement }) => placement?.holders ?? none);
  readonly #declared = new Counts(({ group }) => optional(group?.since));
  readonly #derived: Derived[] = [
    this.#unsettled,
    this.#autonomous,
    this.#retired,
    this.#byType,
    this.#byGroup,
    this.#byTopic,
    this.#byNode,
    this.#hosted,
    this.#running,
    this.#held,
    this.#declared,
  ];
  readonly #views = new Map<new () => Derived, Derived>();
  /** For each reader of `takeChanges`, the ids that changed since its last call. */
  readonly #changedIds = new Map<object, Set<string>>();
  /** The result of `unsettled`, which several loops of a pass ask for; undefined after a change. */
  #unsettledInOrder: readonly AgentRecord[] | undefined;

  // biome-ignore lint/complexity/noUselessConstructor: Map's own would call `set` before the indexes exist.
  constructor() {
    super();
  }

  override set(id: string, agent: AgentRecord): this {
    const before = this.get(id);
    super.set(id, agent);
    this.#update(id, before, agent);
    return this;
  }

  override delete(id: string): boolean {
    const before = this.get(id);
    if (!super.delete(id)) return false;
    this.#update(id, before, undefined);
    return true;
  }

  override clear(): void {
    for (const id of this.keys()) this.delete(id);
  }

  #update(id: string, before: AgentRecord | undefined, after: AgentRecord | undefined): void {
    this.#unsettledInOrder = undefined;
    for (const derived of this.#derived) derived.update(id, before, after);
    for (const [reader, ids] of this.#changedIds) if (ids.add(id).size > this.size + changesSpare) this.forget(reader);
  }

  /**
   * The ids of the agents that were created, changed or deleted since `reader` last asked. Undefined when any agent may
   * have changed: at the first call, after `forget`, and in a table that came with a snapshot.
   */
  takeChanges(reader: object): ReadonlySet<string> | undefined {
    const ids = this.#changedIds.get(reader);
    if (ids?.size === 0) return noIds;
    this.#changedIds.set(reader, new Set());
    return ids;
  }

  /** Records no changes for a reader until its next `takeChanges`. */
  forget(reader: object): void {
    this.#changedIds.delete(reader);
  }

  /** Forgets all readers, so that the table keeps none alive that is no longer in use. */
  forgetReaders(): void {
    this.#changedIds.clear();
  }

  /**
   * The table's one instance of the view `kind`. The first call builds it from all records; from then on the table
   * updates it.
   */
  view<View extends Derived>(kind: new () => View): View {
    const known = this.#views.get(kind);
    if (known !== undefined) return known as View;
    const view = new kind();
    for (const [id, agent] of this) view.update(id, undefined, agent);
    this.#views.set(kind, view);
    this.#derived.push(view);
    return view;
  }

  /** An empty table with the same kinds of views, so that they are built incrementally while it is filled. */
  emptyCopy(): AgentTable {
    const table = new AgentTable();
    for (const kind of this.#views.keys()) table.view(kind);
    return table;
  }

  /** The existing agents among these ids, each once, oldest first. */
  named(...ids: Iterable<string>[]): AgentRecord[] {
    const found = new Set<AgentRecord>();
    for (const some of ids) {
      for (const id of some) {
        const agent = this.get(id);
        if (agent !== undefined) found.add(agent);
      }
    }
    return [...found].sort(byAge);
  }

  /** An agent gets its type, group and partition policy at its creation, so these indexes have the oldest agent first. */
  #records(ids: ReadonlySet<string>): AgentRecord[] {
    return [...ids].map((id) => this.get(id) as AgentRecord);
  }

  /** Agents that wait for a node, are not active in their latest epoch, or move; oldest first. */
  unsettled(): readonly AgentRecord[] {
    this.#unsettledInOrder ??= this.named(this.#unsettled.of(true));
    return this.#unsettledInOrder;
  }

  /** Agents with the partition policy `autonomous`, oldest first. */
  autonomous(): AgentRecord[] {
    return this.#records(this.#autonomous.of(true));
  }

  /** Agents that have `retiredAt`, oldest first. */
  retired(): AgentRecord[] {
    return this.named(this.#retired.of(true));
  }

  hasType(type: string): boolean {
    return this.#byType.of(type).size > 0;
  }

  /** The agents of a type, oldest first. */
  ofType(type: string): AgentRecord[] {
    return this.#records(this.#byType.of(type));
  }

  /** The agents of a group, oldest first. */
  ofGroup(group: string): AgentRecord[] {
    return this.#records(this.#byGroup.of(group));
  }

  /** The subscribers of a topic, oldest first. */
  ofTopic(topic: string): AgentRecord[] {
    return this.named(this.#byTopic.of(topic));
  }

  countOfGroup(group: string): number {
    return this.#byGroup.of(group).size;
  }

  /** Number of agents that have the needs that their group declared at this log index. */
  countDeclaredAt(since: number): number {
    return this.#declared.byKey.get(since) ?? 0;
  }

  /** Ids of the agents of which a node is the host or a replica, in the latest or the last active epoch. */
  idsOn(node: NodeId): ReadonlySet<string> {
    return this.#byNode.of(node);
  }

  /** The agents of `idsOn` for several nodes, oldest first. */
  on(nodes: readonly NodeId[]): AgentRecord[] {
    return this.named(...nodes.map((node) => this.idsOn(node)));
  }

  /** Number of agents placed on each node. */
  get countsByHost(): ReadonlyMap<NodeId, number> {
    return this.#hosted.byKey;
  }

  /** Number of agents whose state each node holds. */
  get replicaCounts(): ReadonlyMap<NodeId, number> {
    return this.#held.byKey;
  }

  /** Whether an agent is active on this node in its latest epoch. */
  runsAny(node: NodeId): boolean {
    return this.#running.byKey.has(node);
  }
}

const basesMax = 1_024;

/** Finds the first free names `base-1`, `base-2`, … without going through all taken ones each time. */
export class NumberedNames {
  readonly #isTaken: (name: string) => boolean;
  /** By base: all lower numbers are taken. Only a cache, so it is not in snapshots and may be forgotten. */
  readonly #firstFree = new Map<string, number>();

  constructor(isTaken: (name: string) => boolean) {
    this.#isTaken = isTaken;
  }

  /** The free names with the lowest numbers. */
  free(base: string, count: number): string[] {
    const names: string[] = [];
    let number = this.#firstFree.get(base) ?? 1;
    while (this.#isTaken(`${base}-${number}`)) number += 1;
    if (this.#firstFree.size >= basesMax) this.forget();
    this.#note(base, number);
    for (; names.length < count; number++) if (!this.#isTaken(`${base}-${number}`)) names.push(`${base}-${number}`);
    return names;
  }

  /** Must be called for every name that may have become free. */
  onReleased(name: string): void {
    const [, base = '', number] = /^(.*)-([1-9]\d*)$/s.exec(name) ?? [];
    const known = this.#firstFree.get(base);
    if (known !== undefined && Number(number) < known) this.#note(base, Number(number));
  }

  /** Nothing is kept of a base whose agents are all gone. */
  #note(base: string, firstFree: number): void {
    if (firstFree === 1) this.#firstFree.delete(base);
    else this.#firstFree.set(base, firstFree);
  }

  forget(): void {
    this.#firstFree.clear();
  }
}
