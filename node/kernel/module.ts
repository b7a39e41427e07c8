import type { Federation } from '../agents/model/federation.ts';
import type { NodeCode } from '../agents/model/node-code.ts';
import type { PlacementTargets, TargetLoad } from '../agents/model/placement-target.ts';
import type { ClusterPause } from '../agents/model/restored-agent.ts';
import type { SystemType } from '../agents/model/system-types.ts';
import type { Replication } from '../agents/replication/replication.ts';
import type { ViewExtension } from '../agents/requests/views.ts';
import type { AgentServices } from '../agents/services.ts';
import type { Controller, PerTerm } from './controller.ts';
import type { ModuleMessageType, Typed, TypeIn } from './declared.ts';
import type { Context } from './interface/context.ts';
import type { Report } from './interface/effect.ts';
import type { EventOf, ModuleEventType } from './interface/event.ts';
import type { Done, Operation, OperationOf, Outcome } from './interface/operation.ts';
import type { ReplicatedLog } from './log/replicated-log.ts';
import type { Fitness } from './membership/fitness.ts';
import type { Peers } from './membership/peers.ts';
import { ConclaveError, type ErrorBody, type ErrorCode, refusal } from './model/errors.ts';
import type { EventLevel } from './model/event-codes.ts';
import type { NodeKeys } from './model/keys.ts';
import type { Attributed, AuditedChange, RequesterLine } from './model/requester.ts';
import type { AnyModule, BackupPart, Codec, Gate } from './registry.ts';
import { refuseInLog } from './rpc/conclusion.ts';
import type { Detour } from './rpc/route.ts';
import type { Rpc, RpcModules } from './rpc/rpc.ts';
import type { RemovedNode } from './state/admissions.ts';
import type { Applied } from './state/applied.ts';
import type { AgentRecord, ClusterState } from './state/cluster-state.ts';
import type { Command as AnyCommand, CommandEnvelope, Draft } from './state/command.ts';
import type { Message, MessageOf, MessageType, NodeId, TraceContext } from './wire/message.ts';

/**
 * What a module declares. It has no handlers, so the kernel's unions can be derived from its type while the handlers
 * use those unions.
 */
export interface Declared
  extends Pick<AnyModule, 'name' | 'state' | 'isSecret' | 'errors' | 'events' | 'operations' | 'records'> {
  /** The heading of the module's routes in OpenAPI and in docs/reference/routes.md. */
  title: string;
  /** The messages between nodes that `Hooks.messages` handles. Each type has one owner. */
  messages?: readonly MessageType[];
  /** Limits that the simulator may lower, with their defaults. `state` gets the lowered ones. */
  quotas?: Readonly<Record<string, number>>;
  /**
   * The module's commands may come in thousands a second, and no controller depends on them. Their events are neither
   * logged nor passed to `onLogEvent`, and they displace neither other events nor the results of other commands.
   */
  isHighVolume?: true;
}

/** A module without a slice of its own works on the whole state. */
type StateOf<D> = D extends { state: (quotas: never) => infer State } ? State : ClusterState;
type OperationsOf<D> = D extends { operations: infer Operations } ? Operations : Record<never, never>;

/** The kernel would overwrite or misread a field that has a name of the envelope. */
type OwnCommand = { kind: string } & { [_ in keyof CommandEnvelope]?: never };

/** A feature's pure part. `D` is the type of what it declares, and `Command` the union of its log commands. */
export type Module<D extends Declared, Command extends OwnCommand = never> = D &
  Typed<{ command: Command }> & {
    operations?: {
      [_ in keyof OperationsOf<D>]: { route: { url: string; errors?: readonly ErrorCode[] } | undefined };
    };
    /**
     * Applies each command on every node, so it is deterministic. It checks the command against the state at its log
     * index, whatever the proposer believed, and changes nothing if it refuses. `atMs` is the leader's wall clock.
     */
    apply?: {
      [C in Command as C['kind']]: (
        state: StateOf<D>,
        command: C & { atMs: number; by?: Attributed },
        index: number,
        cluster: ClusterState,
      ) => Applied;
    };
    /** Follows each command that has an event, of whatever module. As deterministic as `apply`, and may change the state. */
    afterApply?(cluster: ClusterState, command: AnyCommand, event: Extract<Applied, { ok: true }>): void;
    /** Gets each event of the log, also elections, but none of a module that `isHighVolume`. May change the slice. */
    onLogEvent?(state: StateOf<D>, event: Report, level: EventLevel): void;
    /** Gets each change that a user asked for, when its entry is applied. May change the slice. */
    onAudited?(state: StateOf<D>, change: AuditedChange, cluster: ClusterState): void;
    /** The commands on which no decision of a controller depends, so that applying one wakes none. */
    bookkeeping?: readonly Command['kind'][];
    /** The commands by which a node reports what it has seen. They have a serial number, but no user asked for them. */
    unaudited?: readonly Command['kind'][];
    gate?: Gate<ClusterState, AgentRecord>;
    systemType?: SystemType<ClusterState>;
    /** Present if the module's host runs the agents whose source is a `nodeCodeSource` with the module's name. */
    nodeCode?: NodeCode;
    /** Provides `ClusterState.pause`. At most one module does. */
    pause?(state: StateOf<D>): ClusterPause;
    /** Each is called once for a state, and returns a live view of it. At most one module provides each. */
    placementTargets?(cluster: ClusterState): PlacementTargets;
    federation?(cluster: ClusterState): Federation;
    codec?: Codec<Command & { atMs: number }>;
    /** Called once, when the node starts. */
    start(kernel: Kernel<StateOf<D>>): Hooks<OperationsOf<D>, Command>;
  } & (D extends { records: infer R } ? { backup: BackupPart<StateOf<D>, TypeIn<R, 'record'>> } : unknown);

/** What a module gets of its node. */
export interface Kernel<State = ClusterState> {
  /** The module's slice. Only `apply` changes it. */
  state: State;
  /** The node's identity, the time, the settings and the outbox for effects. */
  context: Context;
  /** The replicated log, with the whole state. */
  log: ReplicatedLog;
  peers: Peers;
  /** Which members are fit to lead. */
  fitness: Fitness;
  keys: NodeKeys;
  /** Performs an operation, on whichever node can. */
  ask(operation: Operation, done: Done): void;
  /** For a `Detour`. `rpc.hops` says whether a node is in reach. */
  rpc: Rpc;
  agents: AgentServices;
}

/** An operation that has arrived at the node that runs it. */
export interface Call<Output> {
  /** Unique in the cluster, and the same for every attempt. */
  id: string;
  trace?: TraceContext | undefined;
  /** Only if the operation `isAudited`. */
  requester?: RequesterLine | undefined;
  /** Answers the operation, now or later. */
  done: (outcome: { ok: true; result: Output } | { ok: false; error: ErrorBody }) => void;
}

export interface CommandCall<Output, Command> extends Pick<Call<Output>, 'done'> {
  /** The serial number by which the command takes effect once. */
  by: Attributed;
  /**
   * Writes a command into the log, and answers once it is applied. `index` is where it took effect, perhaps in an
   * earlier attempt. `ifRefused` may turn the log's refusal into a result.
   */
  propose(
    command: Command,
    answer: (index: number) => Output | ConclaveError,
    ifRefused?: (error: ErrorBody) => Output | undefined,
  ): void;
}

/** An error that the handler of a command returns is logged, so that a delayed copy of the command gets it too. */
type Handler<O, Command, Input = TypeIn<O, 'input'>, Output = TypeIn<O, 'output'>> = O extends { kind: 'query' }
  ? (input: Input) => Output | ConclaveError
  : O extends { kind: 'command' }
    ? (input: Input, call: CommandCall<Output, Command>) => ConclaveError | void
    : (input: Input, call: Call<Output>) => void;

/** The handlers of some operations that may propose any command. */
export type Handlers<Operations> = Hooks<Operations, Draft>['handle'];

type Intercepted = 'delete' | 'cancelMigration';

/** The places at which the kernel calls a module, in the order of the list. */
export interface Hooks<Operations = Record<never, never>, Command = never> {
  handle: { [Name in keyof Operations]: Handler<Operations[Name], Command> };
  /** Finds the node for an operation, in place of `runsOn`; undefined while there is none. `attempts`: those sent so far. */
  targets?: {
    [Name in keyof Operations]?: (input: TypeIn<Operations[Name], 'input'>, attempts: number) => NodeId | undefined;
  };
  /** At most one module has it. */
  detour?: Detour;
  /** Takes over a command about an agent on the leader, and returns whether it has. */
  intercept?: { [T in Intercepted]?: (operation: OperationOf<T>, by: Attributed, done: Done<T>) => boolean };
  /** Handles the events of the module's host. Each type has one owner. */
  events?: { [T in ModuleEventType]?: (event: EventOf<T>) => void };
  /** Handles the declared messages, from admitted nodes of this cluster. */
  messages?: { [T in ModuleMessageType]?: (from: NodeId, body: MessageOf<T>) => void };
  /** This node has applied a command with an event. Not called for the events of a module that `isHighVolume`. */
  onApplied?(event: Extract<Applied, { ok: true }>): void;
  /** A snapshot has replaced the state, so `onApplied` has missed events. */
  onSnapshotInstalled?(): void;
  /**
   * The module's control loop. It runs after each pass of the leader's own loops, so after each change of the state and a
   * few times a second, and is dropped at the end of the term.
   */
  lead?: PerTerm<Controller>;
  views?: ViewExtension;
  /** On the leader: what one of the module's `placementTargets` has last reported. */
  loadOfTarget?(id: string): TargetLoad | undefined;
  /** Called about every `Settings.tickMs`, and less often while the node is idle. */
  tick?(): void;
  /** Called after each batch of events, and again while the log grows or advances because of it. */
  reconcile?(): void;
  /** The time at which the node has to run `reconcile` at the latest. */
  deadlineMs?(): number;
  /** The leader, its term, its readiness or the voters have changed. */
  onLeadershipChanged?(): void;
  /** This node is removed from the cluster. It is about to end, and gets no more answers from other nodes. */
  onRemoved?(removal: RemovedNode): void;
  /** Gets each event that only this node saw. */
  onReport?(report: Report): void;
  /** May create an unknown agent that a request names. The error, returned if it does, has the request sent again. */
  createOnUse?(agent: string, operation: Operation): ConclaveError | undefined;
  /** The copy that the module makes of the state of an agent without an instance here. It gets the replicas' messages. */
  replicationOf?(agent: string): Replication | undefined;
  /** Messages to that node may be lost. */
  onDisconnected?(node: NodeId): void;
  /** Refuses a user's operation at the entry node, before anything is sent. */
  admit?(operation: Operation): ConclaveError | undefined;
  /** Refuses the changes that a requester asks for, both at the entry node and at the leader. */
  authorize?(requester: RequesterLine): ConclaveError | undefined;
}

type AnyHandler = (input: object, call?: Call<unknown> | CommandCall<unknown, Draft>) => unknown;

export const outcomeOf = <Output>(result: Output | ConclaveError) =>
  result instanceof ConclaveError ? refusal(result) : { ok: true as const, result };

/** The started modules of one node. */
export class RunningModules implements RpcModules {
  detour: Detour | undefined;
  #log!: ReplicatedLog;
  #hooks: readonly Hooks[] = [];
  #views: readonly ViewExtension[] = [];
  readonly #handlers: Record<string, AnyHandler> = {};
  readonly #targets: Record<string, (input: Operation, attempts: number) => NodeId | undefined> = {};
  readonly #events: Record<string, (event: EventOf<ModuleEventType>) => void> = {};
  readonly #messages: Record<string, (from: NodeId, body: Message['body']) => void> = {};

  /** Apart from the constructor, since modules use the parts of the node that call them. */
  start(kernel: Omit<Kernel, 'state'>): void {
    const { state } = kernel.log;
    this.#log = kernel.log;
    this.#hooks = state.modules.list.map(
      (module) => module.start({ ...kernel, state: state.slices[module.name] ?? state } as never) as Hooks,
    );
    this.#views = this.#hooks.flatMap(({ views }) => views ?? []);
    this.detour = this.#hooks.find(({ detour }) => detour)?.detour;
    for (const { handle, targets, events, messages } of this.#hooks) {
      Object.assign(this.#handlers, handle);
      Object.assign(this.#targets, targets);
      Object.assign(this.#events, events);
      Object.assign(this.#messages, messages);
    }
  }

  #run(operation: Operation, call?: Parameters<AnyHandler>[1]): unknown {
    const { type, ...input } = operation;
    return (this.#handlers[type] as AnyHandler)(input, call);
  }

  query(operation: Operation): Outcome {
    return outcomeOf(this.#run(operation)) as Outcome;
  }

  command(operation: Operation, by: Attributed, done: Done): void {
    const type = operation.type as Intercepted;
    if (this.#hooks.some(({ intercept }) => intercept?.[type]?.(operation as never, by, done))) return;
    const propose: CommandCall<unknown, Draft>['propose'] = (command, answer, ifRefused) =>
      this.#log.propose({ ...command, by }, (result) => {
        if (result.ok) return done(outcomeOf(answer(result.index)) as Outcome);
        const instead = ifRefused?.(result.error);
        done(instead === undefined ? result : (outcomeOf(instead) as Outcome));
      });
    const error = this.#run(operation, { by, done: done as Call<unknown>['done'], propose });
    if (error instanceof ConclaveError) refuseInLog(this.#log, error, by, done);
  }

  call(operation: Operation, { id, trace, requester }: Omit<Call<unknown>, 'done'>, done: Done): void {
    this.#run(operation, { id, trace, requester, done: done as Call<unknown>['done'] });
  }

  targetOf(type: string): ((operation: Operation, attempts: number) => NodeId | undefined) | undefined {
    return this.#targets[type];
  }

  readonly onEvent = (event: EventOf<ModuleEventType>): void => this.#events[event.type]?.(event);

  readonly views: Required<ViewExtension> = {
    status: () => Object.assign({}, ...this.#views.map((views) => views.status?.())),
    counts: () => Object.assign({}, ...this.#views.map((views) => views.counts?.())),
    agentFields: (agent) => Object.assign({}, ...this.#views.map((views) => views.agentFields?.(agent))),
    agent: (name) => this.#views.map((views) => views.agent?.(name)).find(Boolean),
    explain: (name) => this.#views.map((views) => views.explain?.(name)).find(Boolean),
  };

  readonly loadOfTarget = (id: string): TargetLoad | undefined =>
    this.#hooks
      .values()
      .map((hooks) => hooks.loadOfTarget?.(id))
      .find(Boolean);

  onMessage(from: NodeId, { type, body }: Message): void {
    this.#messages[type]?.(from, body);
  }

  onApplied(event: Extract<Applied, { ok: true }>): void {
    for (const hooks of this.#hooks) hooks.onApplied?.(event);
  }

  onSnapshotInstalled(): void {
    for (const hooks of this.#hooks) hooks.onSnapshotInstalled?.();
  }

  lead(): void {
    for (const hooks of this.#hooks) hooks.lead?.current.reconcile();
  }

  tick(): void {
    for (const hooks of this.#hooks) hooks.tick?.();
  }

  reconcile(): void {
    for (const hooks of this.#hooks) hooks.reconcile?.();
  }

  deadlineMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const hooks of this.#hooks) earliestMs = Math.min(earliestMs, hooks.deadlineMs?.() ?? earliestMs);
    return earliestMs;
  }

  onLeadershipChanged(): void {
    if (!this.#log.mayLead()) for (const hooks of this.#hooks) hooks.lead?.end();
    for (const hooks of this.#hooks) hooks.onLeadershipChanged?.();
  }

  onRemoved(removal: RemovedNode): void {
    for (const hooks of this.#hooks) hooks.onRemoved?.(removal);
  }

  onReport(report: Report): void {
    for (const hooks of this.#hooks) hooks.onReport?.(report);
  }

  createOnUse(agent: string, operation: Operation): ConclaveError | undefined {
    return this.#hooks
      .values()
      .map((hooks) => hooks.createOnUse?.(agent, operation))
      .find(Boolean);
  }

  replicationOf(agent: string): Replication | undefined {
    return this.#hooks
      .values()
      .map((hooks) => hooks.replicationOf?.(agent))
      .find(Boolean);
  }

  onDisconnected(node: NodeId): void {
    for (const hooks of this.#hooks) hooks.onDisconnected?.(node);
  }

  admit(operation: Operation): ConclaveError | undefined {
    for (const hooks of this.#hooks) {
      const error = hooks.admit?.(operation);
      if (error !== undefined) return error;
    }
    return undefined;
  }

  authorize(requester: RequesterLine): ConclaveError | undefined {
    for (const hooks of this.#hooks) {
      const error = hooks.authorize?.(requester);
      if (error !== undefined) return error;
    }
    return undefined;
  }
}
