import type { Context } from '../core/interface/context.ts';
import type { Done, Operation, Outcome } from '../core/interface/operation.ts';
import type { Decisions } from '../core/log/decisions.ts';
import type { Attributed, RequesterLine } from '../core/model/access/requester.ts';
import { ConclaveError, type ErrorBody, type ErrorCode, refusal } from '../core/model/errors.ts';
import { refuseInLog } from '../core/requests/conclusion.ts';
import type { Applied } from '../core/state-machine/applied.ts';
import type { ClusterState } from '../core/state-machine/cluster-state.ts';
import type { Draft } from '../core/state-machine/command.ts';
import type { Typed, TypeIn } from './declared.ts';
import type { AnyModule, BackupPart, Codec, SliceOwner } from './registry.ts';

/**
 * What a module declares. It has no handlers, so the kernel's unions can be derived from its type while the handlers
 * use those unions.
 */
export interface Declared extends Pick<AnyModule, 'name' | 'state' | 'errors' | 'events' | 'operations' | 'record'> {
  /** The heading of the module's routes in OpenAPI and in docs/api.md. */
  title: string;
  /** Limits that the simulator may lower, with their defaults. `state` gets the lowered ones. */
  quotas?: Readonly<Record<string, number>>;
  /**
   * The module's commands may come in thousands a second, and no controller depends on them. Their events are neither
   * logged nor sent to the webhook, and they displace neither other events nor the results of other commands.
   */
  isHighVolume?: true;
}

type StateOf<D> = D extends { state: (quotas: never) => infer State } ? State : undefined;
type OperationsOf<D> = D extends { operations: infer Operations } ? Operations : Record<never, never>;

/** A feature's pure part. `D` is the type of what it declares, and `Command` the union of its log commands. */
export type Module<D extends Declared, Command extends { kind: string } = never> = D &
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
        command: C & { atMs: number },
        index: number,
        cluster: ClusterState,
      ) => Applied;
    };
    codec?: Codec<Command & { atMs: number }>;
    /** Called once, when the node starts. */
    start(kernel: Kernel<StateOf<D>>): Hooks<OperationsOf<D>, Command>;
  } & (D extends { record: infer R } ? { backup: BackupPart<StateOf<D>, TypeIn<R, 'record'>> } : unknown);

/** What a module gets of its node. */
export interface Kernel<State = undefined> {
  /** The module's slice. Only `apply` changes it. */
  state: State;
  /** The node's identity, the time, the settings and the outbox for effects. */
  context: Context;
  /** The replicated log, with the whole state. */
  log: Decisions;
  /** Performs an operation, on whichever node can. */
  ask(operation: Operation, done: Done): void;
}

/** An operation that has arrived at the node that runs it. */
export interface Call<Output> {
  /** Unique in the cluster, and the same for every attempt. */
  id: string;
  /** Answers the operation, now or later. */
  done(outcome: { ok: true; result: Output } | { ok: false; error: ErrorBody }): void;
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

/** The places at which the kernel calls a module, in the order of the list. */
export interface Hooks<Operations = Record<never, never>, Command = never> {
  handle: { [Name in keyof Operations]: Handler<Operations[Name], Command> };
  /** Refuses the changes that a requester asks for, both at the entry node and at the leader. */
  authorize?(requester: RequesterLine): ConclaveError | undefined;
}

type AnyHandler = (input: object, call?: Call<unknown> | CommandCall<unknown, Draft>) => unknown;

const outcomeOf = (result: unknown): Outcome =>
  result instanceof ConclaveError ? refusal(result) : ({ ok: true, result } as Outcome);

/** The started modules of one node. */
export class RunningModules {
  readonly #log: Decisions;
  readonly #hooks: readonly Hooks[];
  readonly #handlers: Record<string, AnyHandler>;

  constructor(kernel: Omit<Kernel, 'state'>) {
    const { state } = kernel.log;
    this.#log = kernel.log;
    this.#hooks = state.modules.list.map((module) => {
      const slice = module.state && state.of(module as SliceOwner);
      return module.start({ ...kernel, state: slice } as never) as Hooks;
    });
    this.#handlers = Object.assign({}, ...this.#hooks.map(({ handle }) => handle));
  }

  #run(operation: Operation, call?: Parameters<AnyHandler>[1]): unknown {
    const { type, ...input } = operation;
    return (this.#handlers[type] as AnyHandler)(input, call);
  }

  query(operation: Operation): Outcome {
    return outcomeOf(this.#run(operation));
  }

  command(operation: Operation, by: Attributed, done: Done): void {
    const propose: CommandCall<unknown, Draft>['propose'] = (command, answer, ifRefused) =>
      this.#log.propose({ ...command, by }, (result) => {
        if (result.ok) return done(outcomeOf(answer(result.index)));
        const instead = ifRefused?.(result.error);
        done(instead === undefined ? result : outcomeOf(instead));
      });
    const error = this.#run(operation, { by, done: done as Call<unknown>['done'], propose });
    if (error instanceof ConclaveError) refuseInLog(this.#log, error, by, done);
  }

  call(operation: Operation, id: string, done: Done): void {
    this.#run(operation, { id, done: done as Call<unknown>['done'] });
  }

  authorize(requester: RequesterLine): ConclaveError | undefined {
    for (const hooks of this.#hooks) {
      const error = hooks.authorize?.(requester);
      if (error !== undefined) return error;
    }
    return undefined;
  }
}
