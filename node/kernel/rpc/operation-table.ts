import type { Serial } from '../../../consensus/sessions.ts';
import type { Autonomy } from '../../agents/branches/autonomy.ts';
import type { Hosting } from '../../agents/hosting/hosting.ts';
import { kindOf as kindOfTask } from '../../agents/model/task.ts';
import { isPending } from '../../agents/registry/availability.ts';
import type { Views } from '../../agents/requests/views.ts';
import type { ModuleOperation } from '../../kernel/declared.ts';
import type { RunningModules } from '../../kernel/module.ts';
import { noModules, type OperationKind, type Registry } from '../../kernel/registry.ts';
import type { Fields } from '../../lib/json.ts';
import type { Context } from '../interface/context.ts';
import type {
  Consistency,
  Done,
  Operation,
  OperationOf,
  OperationType,
  Outcome,
  TaskOperation,
} from '../interface/operation.ts';
import { decodeOperation } from '../interface/operation-codec.ts';
import type { SpanNumber } from '../interface/span.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Peers } from '../membership/peers.ts';
import { errors, refusal } from '../model/errors.ts';
import { attributed, type RequesterLine } from '../model/requester.ts';
import type { NodeId, TraceContext } from '../wire/message.ts';

type QueryTypeOf<O extends Operation> = O extends Operation
  ? 'consistency' extends keyof O
    ? O['type']
    : never
  : never;
/** Operations that may ask for a consistency. */
type QueryType = QueryTypeOf<Operation>;

/** The parts of a node that carry out operations. */
export interface Parts {
  context: Context;
  decisions: Decisions;
  peers: Peers;
  autonomy: Autonomy;
  views: Views;
  hosting: Hosting;
  features: RunningModules;
  /** Answers for an agent that this node does not know. */
  refuseUnknown(agent: string, done: (outcome: Outcome<never>) => void): void;
}

/** What the node that carries out an operation knows of the request. */
export interface RequestInfo {
  /** Id of the request, unique in the cluster. */
  request: string;
  /** Serial number of a command, by which it takes effect once. */
  by: Serial | undefined;
  requester?: RequesterLine | undefined;
  /** For a traced request: the context that it came with, and the span of the operation on this node. */
  trace?: TraceContext | undefined;
  span?: SpanNumber;
}

/**
 * What an operation does, which decides whether it may run twice, and what it means when no answer came in time.
 * `readsState`: reads the replicated state of the cluster. `changesLog`: proposes a command, which takes effect once per
 * serial number. `readsAgent`, `changesAgent`: concerns one agent, and is carried out at its host or at a keeper of its
 * forks.
 */
export type Does = 'readsState' | 'changesLog' | 'readsAgent' | 'changesAgent' | 'other';

/** Finds the node that can carry out an operation, as far as this node knows; undefined if there is none now. */
type Target<T extends OperationType> = (operation: OperationOf<T>, at: Parts, tries: number) => NodeId | undefined;

type Check = (fields: Fields, modules: Registry) => string | undefined;

interface Kind<T extends OperationType> {
  check: Check;
  /** `leader`: only a leader that has applied its whole log can carry out the operation. */
  target: 'leader' | 'self' | Target<T>;
  does: Does;
  /**
   * Whether the answer need not wait for this node's disk: keys and values are committed, and the outcome of a task is on
   * a majority of disks or promises nothing.
   */
  isUrgent?: true;
  handle(operation: OperationOf<T>, at: Parts, info: RequestInfo, done: Done<T>): void;
}

const leaderOf = ({ context, decisions }: Parts): NodeId | undefined =>
  decisions.mayLead() ? context.self : decisions.leader || undefined;

/**
 * A query that is answered from the replicated state. `target` has the answer if the request asks for no consistency.
 */
function query<T extends QueryType>(
  fields: Check,
  target: Kind<T>['target'],
  read: (operation: OperationOf<T>, at: Parts) => Outcome<T>,
): Kind<T> {
  return {
    check: fields,
    target,
    does: 'readsState',
    handle: (operation, at, _info, done) =>
      done(withAge(read(operation, at), (operation as OperationOf<QueryType>).consistency, at)),
  };
}

/** Adds to an answer the log index of the state that it was read from, and for how long no leader was heard. */
function withAge<T extends QueryType>(
  outcome: Outcome<T>,
  consistency: Consistency | undefined,
  { context, decisions }: Parts,
): Outcome<T> {
  if (!outcome.ok) return outcome;
  const { raft, state } = decisions;
  // A round of heartbeats has confirmed the leader since the request came, so the answer is up to date.
  const ageMs = consistency === 'linearizable' ? 0 : raft.ageMs(context.nowMs);
  // A node that has never heard of a leader does not know the age.
  return { ...outcome, asOf: { index: state.index, ...(Number.isFinite(ageMs) && { ageMs: Math.ceil(ageMs) }) } };
}

/** A command, which the leader writes into the log. */
function command<T extends OperationType>(
  fields: Check,
  perform: (at: Parts, operation: OperationOf<T>, by: Serial, done: Done<T>) => void,
): Kind<T> {
  return {
    check: fields,
    target: 'leader',
    does: 'changesLog',
    handle(operation, at, { by, requester }, done) {
      if (by !== undefined) perform(at, operation, attributed(by, requester), done);
      else done(refusal(errors.bodyMalformed({ reason: `a ${operation.type} without a serial number` })));
    },
  };
}

/** The host of an agent; the leader if this node does not know the agent. */
export function hostOf({ agent: id }: { agent: string }, at: Parts): NodeId | undefined {
  const agent = at.decisions.state.agents.get(id);
  return at.autonomy.hostOf(id) ?? (agent === undefined ? leaderOf(at) : agent.placement?.host);
}

/** Whether the agent exists according to the log, or a branch of it answers. */
export const isThere = (agent: string, { decisions, autonomy }: Parts): boolean =>
  decisions.state.agents.has(agent) || autonomy.hostOf(agent) !== undefined;

/**
 * The host of the agent's branch, if this node hears no majority. Messages between agents, and timers, are only for the
 * history of the majority.
 */
export const branchHostOf = ({ agent, task }: TaskOperation, { autonomy }: Parts): NodeId | undefined =>
  kindOfTask(task).type === 'client' ? autonomy.hostOf(agent) : undefined;

/** The node that has to run a task; undefined while the agent has no node. */
export const taskHostOf = (operation: TaskOperation, at: Parts): NodeId | undefined =>
  branchHostOf(operation, at) ?? placedHostOf(operation.agent, at);

/** A task for a pending agent stays at its entry node, which then knows that the task has had no effect. */
function placedHostOf(id: string, { decisions: { state } }: Parts): NodeId | undefined {
  const agent = state.agents.get(id);
  return agent === undefined || isPending(state, agent) ? undefined : agent.placement?.host;
}

/** Carries out an operation on an agent, if this node knows that the agent exists. */
const ifThere =
  <T extends OperationType>(handle: Kind<T>['handle']): Kind<T>['handle'] =>
  (operation, at, info, done) => {
    const { agent } = operation as unknown as { agent: string };
    if (isThere(agent, at)) return handle(operation, at, info, done);
    const notYet = at.features.createOnUse(agent, operation);
    if (notYet !== undefined) done(refusal(notYet));
    else at.refuseUnknown(agent, done);
  };

/** Whether the log has an agent of that name, here or in another cluster. */
export const isKnown = (agent: string, { decisions: { state } }: Pick<Parts, 'decisions'>): boolean =>
  state.agents.has(agent) || state.federation.isAway(agent);

/** This node, if it can reach the agent's host or has to wait until there is one. */
export function taskTarget({ agent: id }: TaskOperation, at: Parts): NodeId | undefined {
  const agent = at.decisions.state.agents.get(id);
  const host = at.autonomy.hostOf(id) ?? placedHostOf(id, at);
  const isInReach = host === undefined || host === at.context.self || at.peers.canReach(host);
  return (agent !== undefined || host !== undefined) && isInReach ? at.context.self : leaderOf(at);
}

/** The operations that belong to no module: who carries them out, and how. */
const table: { readonly [T in Exclude<OperationType, ModuleOperation['type']>]: Kind<T> } = {};

type AnyKind = Kind<OperationType>;

/** The entry for an operation of a module. */
function entryFor({ kind, check: fields, runsOn = 'leader', isUrgent, changesAgent }: OperationKind): AnyKind {
  const target = runsOn === 'host' ? (hostOf as AnyKind['target']) : runsOn === 'target' ? () => undefined : runsOn;
  const entries = {
    query(): AnyKind {
      const read = query(
        fields,
        'self',
        (operation, at) => at.features.query(operation) as Outcome<QueryType>,
      ) as AnyKind;
      if (runsOn !== 'host') return { ...read, target };
      const handle: AnyKind['handle'] = (operation, at, info, done) => {
        const { agent, consistency } = operation as OperationOf<'agent'>;
        if (consistency === undefined && !isKnown(agent, at)) at.refuseUnknown(agent, done);
        else read.handle(operation, at, info, done);
      };
      return { ...read, target, handle };
    },
    command: () => command(fields, (at, operation, by, done) => at.features.command(operation, by, done)),
    call(): AnyKind {
      const handle: AnyKind['handle'] = (operation, at, { request, trace, requester }, done) =>
        at.features.call(operation, { id: request, trace, requester }, done);
      if (runsOn !== 'host') return { check: fields, target, does: 'other', handle };
      return { check: fields, target, does: changesAgent ? 'changesAgent' : 'readsAgent', handle: ifThere(handle) };
    },
  };
  return { ...entries[kind](), ...(isUrgent && { isUrgent }) };
}

/** All operations of a program: those of the table above, and those of its modules. */
export class Operations {
  readonly #modules: Registry;
  readonly #entries = new Map(Object.entries(table) as [string, AnyKind][]);

  constructor(modules = noModules) {
    this.#modules = modules;
    for (const [type, declared] of modules.operations) {
      if (this.#entries.has(type)) throw new Error(`The kernel has an operation "${type}". Choose another name.`);
      this.#entries.set(type, entryFor(declared));
    }
  }

  #entryOf({ type }: Operation): AnyKind {
    return this.#entries.get(type) as AnyKind;
  }

  /** The consistency that a query asks for. */
  #consistencyOf(operation: Operation): Consistency | undefined {
    return this.whatDoes(operation) === 'readsState' ? (operation as OperationOf<QueryType>).consistency : undefined;
  }

  /** What an operation does; undefined for an unknown one. */
  whatDoes({ type }: Operation): Does | undefined {
    return this.#entries.get(type)?.does;
  }

  /** Whether an operation changes the cluster, so that the audit trail wants to know who asked. */
  isAudited(operation: Operation): boolean {
    return (
      this.whatDoes(operation) === 'changesLog' || this.#modules.operations.get(operation.type)?.isAudited === true
    );
  }

  /** Whether the answer to an operation need not wait for this node's disk. */
  isUrgent(operation: Operation): boolean {
    return this.#entryOf(operation).isUrgent === true;
  }

  /** The node that can carry out the operation, as far as this one knows; undefined if there is none at the moment. */
  targetOf(operation: Operation, at: Parts, tries: number): NodeId | undefined {
    const consistency = this.#consistencyOf(operation);
    if (consistency !== undefined) return consistency === 'stale' ? at.context.self : leaderOf(at);
    if (operation.type === 'task') return taskTarget(operation, at);
    const own = at.features.targetOf(operation.type);
    if (own !== undefined) return own(operation, tries);
    const { target } = this.#entryOf(operation);
    if (target === 'leader') return leaderOf(at);
    return target === 'self' ? at.context.self : target(operation, at, tries);
  }

  /** Whether only a leader that has applied its whole log may carry out the operation. */
  needsLeader(operation: Operation): boolean {
    const { does, target } = this.#entryOf(operation);
    if (does !== 'readsState') return target === 'leader';
    const consistency = this.#consistencyOf(operation);
    return consistency === 'leader' || consistency === 'linearizable';
  }

  /** Carries out an operation on this node, or answers why that is not possible. */
  handle(operation: Operation, at: Parts, info: RequestInfo, done: Done): void {
    this.#entryOf(operation).handle(operation, at, info, done);
  }

  /** Returns what is wrong with an operation, or undefined. A node calls this once for each operation that reaches it. */
  validate(operation: Operation): string | undefined {
    const entry = this.#entries.get(operation.type);
    if (entry === undefined) return `unknown operation "${String(operation.type)}"`;
    const field = entry.check(operation as unknown as Fields, this.#modules);
    return field === undefined ? undefined : `${operation.type} has a wrong ${field}`;
  }

  /** Decodes and validates an operation that another node forwarded. */
  decode(bytes: Uint8Array): { ok: true; operation: Operation } | { ok: false; reason: string } {
    let operation: Operation;
    try {
      operation = decodeOperation(bytes, this.#modules);
    } catch (error) {
      return { ok: false, reason: String(error) };
    }
    if (typeof operation !== 'object' || operation === null) return { ok: false, reason: 'it is not an operation' };
    const reason = this.validate(operation);
    return reason === undefined ? { ok: true, operation } : { ok: false, reason };
  }
}
