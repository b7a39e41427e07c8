import type { Federation } from '../agents/model/federation.ts';
import { type NodeCode, nodeCodeOf } from '../agents/model/node-code.ts';
import type { PlacementTargets } from '../agents/model/placement-target.ts';
import type { ClusterPause } from '../agents/model/restored-agent.ts';
import { reserveNamesOf, type SystemType } from '../agents/model/system-types.ts';
import type { Fields } from '../lib/json.ts';
import { type ConclaveError, type ErrorDescription, errors } from './model/errors.ts';
import { type EventCode, type EventLevel, type EventRow, eventCodes, eventLevels } from './model/event-codes.ts';
import type { AuditedChange } from './model/requester.ts';
import type { Quotas } from './model/settings.ts';
import type { Applied } from './state/applied.ts';

/** A module's part of the replicated state. A snapshot replaces its content, never the object. */
export interface Slice {
  /**
   * The slice's field in the JSON head of a snapshot; undefined leaves the field out. Bytes that are pushed to `blocks`
   * follow the head unencoded, and must not change later. Equal states give equal bytes. `omitsKeys`: the result goes into
   * a backup that is not encrypted.
   */
  encode(blocks: Uint8Array[], omitsKeys?: boolean): unknown;
  /** Replaces the content by what `encode` returned, or by nothing. `nextBlock` returns views of the snapshot. */
  load(stored: undefined, nextBlock: (length: number) => Uint8Array): void;
}

/** A slice that has JSON values by name, oldest first. */
export class Table<Value> extends Map<string, Value> implements Slice {
  encode(): [string, Value][] | undefined {
    return this.size > 0 ? [...this] : undefined;
  }

  load(stored: readonly [string, Value][] = []): void {
    this.clear();
    for (const [name, value] of stored) this.set(name, value);
  }
}

/** What the kernel has to know to deliver an operation. */
export interface OperationKind {
  /**
   * A `query` reads the replicated state. A `command` changes it, takes effect once however often it is sent, and
   * stands in the audit trail. A `call` is anything else, and has to be safe to run twice.
   */
  kind: 'query' | 'command' | 'call';
  /**
   * The node that runs a call, or a query without a consistency; `leader` when omitted. `host`: that of the input's
   * `agent`, and the handler runs only if the agent exists. `target`: see `Hooks.targets`.
   */
  runsOn?: 'leader' | 'self' | 'host' | 'target';
  /** A call on a host that does more than read, so its outcome is unknown if an attempt got no answer. */
  changesAgent?: true;
  /** A call that gets its requester, as a command does, and may be refused by `Hooks.authorize`. */
  isAudited?: true;
  /** The command logs what has happened elsewhere. It has an id of its own, and `Hooks.authorize` cannot refuse it. */
  isNotice?: true;
  /** The command stores users' data in the log, so it is refused while the disk of a voter is near its end. */
  isNewWork?: true;
  /** The call is not safe to run twice, so it fails instead of being sent again. */
  isSentOnce?: true;
  /** The answer promises nothing about this node's disk, so it need not wait for pending writes. */
  isUrgent?: true;
  /** Each attempt of a request gives the input other random bytes, so a retry is recognised by its URL and body. */
  isSalted?: true;
  /** Leaves out the fields that are `checked`, except in the rule between fields. It is compiled once for each such list. */
  check: (input: Fields, modules?: Registry, checked?: readonly string[]) => string | undefined;
}

/** The check of each kind of record. */
export type RecordChecks = ReadonlyMap<unknown, (record: Fields) => string | undefined>;

/** How a slice gets from a backup into another cluster. */
export interface BackupPart<State, Record> {
  /** The same state gives the same records in the same order. */
  save(state: State): Iterable<Record>;
  /** Deterministic, and may be repeated. What the cluster has under the same name stays. */
  restore(state: State, record: Record): ConclaveError | undefined;
  /** The user's word for one record; the first kind when omitted. */
  noun?: string;
  /**
   * The header of a backup counts the records, and a restore brings them before the kernel's later ones. Released backups
   * and interrupted restores rely on both, so a new module leaves this out.
   */
  isInHeader?: true;
  /** Without `merge`, a restore needs an empty slice, and an abandoned one empties it again. */
  merge?: {
    /** The names that an abandoned restore takes back if it has added them. */
    names(state: State): string[];
    remove(state: State, name: string): void;
    /** Whether the record lets somebody in, and so is restored only on request. */
    grantsAccess?(record: Record): boolean;
  };
}

/** A binary form for commands, and for the operations of the same names and fields. */
export interface Codec<Command> {
  /** The first bytes of this form. JSON begins with a brace. */
  marks: readonly number[];
  encode(command: Command): Uint8Array;
  decode(bytes: Uint8Array): Command;
}

/** Keeps agents from running any code. Such an agent is placed and replicated, and its tasks, timers and messages wait. */
export interface Gate<Cluster, Agent> {
  /** Why the agent waits, and how to go on. Called for every task, so the usual answer must be cheap. */
  whyWaiting(cluster: Cluster, agent: Agent): string | undefined;
  /** The parts of the state that the answers depend on. When one is replaced, a host asks again for all its agents. */
  inputs(cluster: Cluster): readonly unknown[];
}

/** What names a module's slice. */
export interface SliceOwner<State extends Slice = Slice> {
  name: string;
  state(quotas: Quotas): State;
  /** The slice would let its reader into the cluster, so backups leave it out. */
  isSecret?: true;
}

/** A `Module` without its own types. */
export interface AnyModule extends Partial<SliceOwner> {
  name: string;
  isHighVolume?: true;
  errors?: Readonly<Record<string, ErrorDescription>>;
  events?: Readonly<Record<string, EventRow>>;
  operations?: Readonly<Record<string, OperationKind>>;
  records?: RecordChecks;
  bookkeeping?: readonly string[];
  unaudited?: readonly string[];
  gate?: Gate<never, never>;
  systemType?: SystemType<never>;
  nodeCode?: NodeCode;
  pause?(state: never): ClusterPause;
  placementTargets?(cluster: never): PlacementTargets;
  federation?(cluster: never): Federation;
  apply?: Readonly<Record<string, (state: never, command: never, index: number, cluster: never) => Applied>>;
  onLogEvent?(state: never, event: never, level: EventLevel): void;
  onAudited?(state: never, change: AuditedChange, cluster: never): void;
  afterApply?(cluster: never, command: never, event: Extract<Applied, { ok: true }>): void;
  backup?: BackupPart<Slice, { kind: string }>;
  codec?: Codec<{ kind: string; atMs: number }>;
  start(kernel: never): object;
}

export type BackedUpModule = SliceOwner & Required<Pick<AnyModule, 'records' | 'backup'>>;

/** Throws if two tables have the same name, since one entry would hide the other. */
function merged<T>(tables: readonly (Readonly<Record<string, T>> | undefined)[]): ReadonlyMap<string, T> {
  const all = new Map<string, T>();
  for (const [name, entry] of tables.flatMap((table) => Object.entries(table ?? {}))) {
    if (all.has(name)) throw new Error(`"${name}" is declared twice. Give one of the two another name.`);
    all.set(name, entry);
  }
  return all;
}

/** Each name of a module's table, with that module. */
const owned = (module: AnyModule, names: readonly (string | number)[]): Record<string, AnyModule> =>
  Object.fromEntries(names.map((name) => [name, module]));

/** The modules of a program, and what they declare by name. */
export class Registry {
  readonly list: readonly AnyModule[];
  /** By the name of the module, which is the slice's field in a snapshot. */
  readonly slices: ReadonlyMap<string, SliceOwner>;
  readonly backedUp: readonly BackedUpModule[];
  readonly gates: readonly Gate<never, never>[];
  readonly systemTypes: readonly SystemType<unknown>[];
  readonly operations: ReadonlyMap<string, OperationKind>;
  /** The module that applies each kind of command. */
  readonly commands: ReadonlyMap<string, AnyModule>;
  /** With those of the kernel. */
  readonly errors: ReadonlyMap<string, ErrorDescription>;
  readonly events: ReadonlyMap<string, EventRow>;
  readonly #byMark: ReadonlyMap<string, AnyModule>;
  readonly #frequentEvents: ReadonlySet<string>;

  constructor(list: readonly AnyModule[]) {
    this.list = list;
    this.slices = merged(list.map((module) => module.state && { [module.name]: module as SliceOwner }));
    this.backedUp = list.filter((module): module is AnyModule & BackedUpModule => module.backup !== undefined);
    this.gates = list.flatMap((module) => module.gate ?? []);
    this.systemTypes = list.flatMap((module) => (module.systemType as SystemType<unknown> | undefined) ?? []);
    for (const type of this.systemTypes) reserveNamesOf(type);
    this.operations = merged(list.map((module) => module.operations));
    this.commands = merged(list.map((module) => owned(module, Object.keys(module.apply ?? {}))));
    this.errors = merged<ErrorDescription>([errors, ...list.map((module) => module.errors)]);
    this.events = merged<EventRow>([eventCodes, ...list.map((module) => module.events)]);
    this.#byMark = merged(list.map((module) => owned(module, module.codec?.marks ?? [])));
    this.#frequentEvents = new Set(list.flatMap((module) => Object.keys((module.isHighVolume && module.events) ?? {})));
  }

  /** Returns what is wrong with an operation, or undefined. A node calls this once for each operation that reaches it. */
  validate(operation: Fields & { type: string }, checked?: readonly string[]): string | undefined {
    const declared = this.operations.get(operation.type);
    if (declared === undefined) return `unknown operation "${String(operation.type)}"`;
    const field = declared.check(operation, this, checked);
    return field === undefined ? undefined : `${operation.type} has a wrong ${field}`;
  }

  /** Only for a valid operation. */
  declarationOf({ type }: { type: string }): OperationKind {
    return this.operations.get(type) as OperationKind;
  }

  /** The codec of bytes that are not JSON. */
  codecOf(bytes: Uint8Array): AnyModule['codec'] {
    return this.#byMark.get(String(bytes[0]))?.codec;
  }

  /** The system type of this name, or of the agent of this name. */
  systemTypeOf(name: string): SystemType<unknown> | undefined {
    for (const type of this.systemTypes) if (type.owns(name)) return type;
    return undefined;
  }

  /** The traits of the node code in a type's source; undefined for users' own code. */
  nodeCodeIn(source = ''): NodeCode | undefined {
    const code = nodeCodeOf(source);
    return code === undefined ? undefined : this.list.find(({ name }) => name === code)?.nodeCode;
  }

  ofRecord(kind: unknown): BackedUpModule | undefined {
    return this.backedUp.find(({ records }) => records.has(kind));
  }

  /** The HTTP status of an error: 0 if it never reaches HTTP, or is from a later version. */
  statusOf(code: string): number {
    return this.errors.get(code)?.status ?? 0;
  }

  /** The severity of an event: `warn` for one of a later version. */
  levelOf(code: string): EventLevel {
    return this.events.get(code)?.level ?? 'warn';
  }

  isAtLeast(code: string, level: EventLevel): boolean {
    return eventLevels.indexOf(this.levelOf(code)) >= eventLevels.indexOf(level);
  }

  /** Whether the node that sees the event reports it to all others. */
  isReported(code: string): code is EventCode {
    return this.events.get(code)?.scope === 'reported';
  }

  /** Whether a command belongs to a module that `isHighVolume`. */
  isFrequentCommand(kind: string): boolean {
    return this.commands.get(kind)?.isHighVolume === true;
  }

  /** Whether no decision of a controller depends on a module's command. */
  isBookkeeping(kind: string): boolean {
    return this.isFrequentCommand(kind) || this.commands.get(kind)?.bookkeeping?.includes(kind) === true;
  }

  isUnaudited(kind: string): boolean {
    return this.commands.get(kind)?.unaudited?.includes(kind) === true;
  }

  isFrequentEvent(code: string): boolean {
    return this.#frequentEvents.has(code);
  }
}

/** The kernel alone. */
export const noModules = new Registry([]);
