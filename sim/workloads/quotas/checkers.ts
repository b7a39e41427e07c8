import { instanceName } from '../../../node/agents/model/branch.ts';
import { type KvQuotas, kvLimits } from '../../../node/features/kv/module.ts';
import { archiveName } from '../../../node/features/observability/audit-archive.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Operation, OperationOf, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { retryIdOf } from '../../../node/kernel/model/requester.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { LoggedDetails } from '../../world/oracle/ledger.ts';

interface Write {
  put: OperationOf<'kvPut'>;
  wasFull: boolean;
  wasApplied: boolean;
}

/**
 * The key-value space never exceeds its limits, a write is refused only if it did not fit at some time before its answer,
 * and the space holds what the log has accepted. The checker keeps its own books, from the first node that applies each entry.
 */
export class KvQuota implements Checker {
  readonly name = 'anytime-kv-quota';
  readonly #quotas: KvQuotas;
  /** The size of each key's value. */
  readonly #sizes = new Map<string, number>();
  #bytes = 0;
  #index = 0;
  /** The unanswered writes, by request. */
  readonly #writes = new Map<string, Write>();
  /**
   * The writes that clients may retry, by retry id. Every attempt gets the answer of the first, so they share one
   * record.
   */
  readonly #retried = new Map<string, Write>();
  /** The unanswered linearizable lists since which nothing has changed. */
  readonly #lists = new Set<string>();

  constructor(quotas: Partial<KvQuotas>) {
    this.#quotas = { ...kvLimits, ...quotas };
  }

  /** Reports are read before they wait for the disk, where a crash would lose them. */
  queued(node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.kind !== 'kvChanged' || effect.report.index <= this.#index) return;
    const { key, bytes } = effect.report.details as { key: string; bytes?: number };
    this.#index = effect.report.index;
    if (bytes !== undefined && !this.#fits(key, bytes))
      throw new Violation(this.name, `${node} stores ${bytes} bytes under ${key} beside ${this.#usage}`);
    this.#bytes += this.#growth(key, bytes);
    if (bytes === undefined) this.#sizes.delete(key);
    else this.#sizes.set(key, bytes);
    this.#lists.clear();
    for (const write of [...this.#writes.values(), ...this.#retried.values()]) {
      const { key: own, value } = write.put;
      write.wasApplied ||= own === key && value.byteLength === bytes;
      write.wasFull ||= !this.#fits(own, value.byteLength);
    }
  }

  asked(_node: NodeId, request: string, operation: Operation, requester?: string): void {
    if (operation.type === 'kvList' && operation.consistency === 'linearizable') this.#lists.add(request);
    if (operation.type !== 'kvPut') return;
    const wasFull = !this.#fits(operation.key, operation.value.byteLength);
    const write = { put: operation, wasFull, wasApplied: false };
    const retryId = retryIdOf(requester);
    this.#writes.set(request, retryId === undefined ? write : this.#retried.getOrInsert(retryId, write));
  }

  answered(node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    if (this.#lists.delete(request) && outcome.ok && operation.type === 'kvList')
      this.#compare(node, operation.prefix, outcome.result as Results['kvList']);
    const write = this.#writes.get(request);
    if (write === undefined) return;
    this.#writes.delete(request);
    const what = `${write.put.value.byteLength} bytes under ${write.put.key}`;
    if (outcome.ok && !write.wasApplied)
      throw new Violation(this.name, `${node} confirms ${what}, which no node stored`);
    if (!outcome.ok && outcome.error.code === 'kvFull' && !write.wasFull)
      throw new Violation(this.name, `${node} has no room for ${what} beside ${this.#usage}`);
  }

  #compare(node: NodeId, prefix: string, { keys }: Results['kvList']): void {
    const listed = new Map(keys.map(({ key, bytes }) => [key, bytes]));
    const isWrong = (key: string): boolean => key.startsWith(prefix) && listed.get(key) !== this.#sizes.get(key);
    const wrong = [...listed.keys(), ...this.#sizes.keys()].find(isWrong);
    if (wrong !== undefined) throw new Violation(this.name, `${node} does not list ${wrong} as the log has left it`);
  }

  /** `bytes`: the size of the new value; undefined for a deletion. */
  #growth(key: string, bytes: number | undefined): number {
    const sizeOf = (value: number | undefined): number => (value === undefined ? 0 : key.length + value);
    return sizeOf(bytes) - sizeOf(this.#sizes.get(key));
  }

  #fits(key: string, bytes: number): boolean {
    const { kvKeysMax, kvBytesMax } = this.#quotas;
    return (
      (this.#sizes.has(key) || this.#sizes.size < kvKeysMax) && this.#bytes + this.#growth(key, bytes) <= kvBytesMax
    );
  }

  get #usage(): string {
    const { kvKeysMax, kvBytesMax } = this.#quotas;
    return `${this.#sizes.size} of ${kvKeysMax} keys and ${this.#bytes} of ${kvBytesMax} bytes`;
  }
}

const bringingTypes: ReadonlySet<Operation['type']> = new Set(['deploy', 'setGroup', 'restoreAgents']);

/** The archive of the audit trail takes no place in the table of types. */
const placesOf = (types: ReadonlySet<string>): number => types.size - Number(types.has(archiveName));

/**
 * The table of types stays within its limit and keeps every type that an agent, a group or a rollout uses. A deployment or
 * a restore is refused for the limit only if, at some time before its answer, all places were in use.
 */
export class TypeQuota implements Checker {
  readonly name = 'anytime-type-quota';
  readonly #typesMax: number;
  /** The type of each agent, group and rollout. */
  readonly #users = new Map<string, string>();
  #used = new Set<string>();
  #index = 0;
  /** The unanswered requests that may bring a type, since which a place has always been free or unused. */
  readonly #withCapacity = new Set<string>();
  /** The unanswered linearizable lists, each with the types that have been in use ever since. */
  readonly #lists = new Map<string, string[]>();

  constructor(typesMax: number) {
    this.#typesMax = typesMax;
  }

  /** Reports are read before they wait for the disk, where a crash would lose them. */
  queued(_node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#index) return;
    this.#index = effect.report.index;
    if (!this.#enter(effect.report.kind, effect.report.details as Partial<LoggedDetails>)) return;
    this.#used = new Set(this.#users.values());
    if (placesOf(this.#used) >= this.#typesMax) this.#withCapacity.clear();
    for (const [request, types] of this.#lists)
      this.#lists.set(
        request,
        types.filter((type) => this.#used.has(type)),
      );
  }

  /** Returns whether the report is about a user of a type. */
  #enter(kind: string, { type, agent, agents = [], group, since }: Partial<LoggedDetails>): boolean {
    const users = this.#users;
    if (kind === 'agentDeleted') return users.delete(`agent ${agent}`);
    if (kind === 'groupDeleted') return users.delete(`group ${group}`);
    if (kind === 'rolloutEnded') return users.delete(`rollout ${type}`);
    if (type === undefined) return false;
    if (kind === 'agentsCreated' || kind === 'agentsRestoring') for (const id of agents) users.set(`agent ${id}`, type);
    else if (kind === 'groupSet') users.set(`group ${group}`, type);
    else if (kind === 'rolloutBegun' && since !== undefined) users.set(`rollout ${type}`, type);
    else return false;
    return true;
  }

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (operation.type === 'agentTypes' && operation.consistency === 'linearizable')
      this.#lists.set(request, [...this.#used]);
    if (bringingTypes.has(operation.type) && placesOf(this.#used) < this.#typesMax) this.#withCapacity.add(request);
  }

  answered(node: NodeId, request: string, { type }: Operation, outcome: Outcome): void {
    const max = this.#typesMax;
    if (this.#withCapacity.delete(request) && !outcome.ok && outcome.error.message.includes('limit of agent types'))
      throw new Violation(
        this.name,
        `${node} has no room for the type of ${type}, with ${placesOf(this.#used)} of ${max} types in use`,
      );
    const used = this.#lists.get(request);
    this.#lists.delete(request);
    if (used === undefined || !outcome.ok) return;
    const listed = new Set((outcome.result as Results['agentTypes']).map((view) => view.type));
    if (placesOf(listed) > max)
      throw new Violation(this.name, `${node} lists ${placesOf(listed)} types, at most ${max}`);
    const lost = used.find((one) => !listed.has(one));
    if (lost !== undefined) throw new Violation(this.name, `${node} has forgotten the type ${lost}, which is in use`);
  }
}

/** The log never lists more open branches and forks of an agent than its limit. */
export class BranchQuota implements Checker {
  readonly name = 'anytime-branch-quota';
  readonly #branchesMax: number;
  readonly #listed = new Map<unknown, Set<string>>();
  #index = 0;

  constructor(branchesMax: number) {
    this.#branchesMax = branchesMax;
  }

  /** Reports are read before they wait for the disk, where a crash would lose them. */
  queued(node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#index) return;
    const { index, kind, details } = effect.report;
    const { agent, branch, number, outcome } = details;
    this.#index = index;
    const id = `${String(branch)}#${String(number)}`;
    if (kind === 'agentDeleted') this.#listed.delete(agent);
    if (kind === 'forkDeleted' || (kind === 'branchEnded' && outcome !== 'forked')) this.#listed.get(agent)?.delete(id);
    if (kind !== 'branchFound') return;
    const listed = (this.#listed.get(agent) ?? new Set<string>()).add(id);
    this.#listed.set(agent, listed);
    if (listed.size > this.#branchesMax)
      throw new Violation(
        this.name,
        `${node} lists ${listed.size} branches of ${String(agent)}, at most ${this.#branchesMax}`,
      );
  }
}

const prefix = keys.branch('');
/** Longest time between a report and a write of the same step, also on a slow machine, ms. */
const crossingMsMax = 1_000;

/**
 * A node keeps no more branches than its limit, and its reports list all of them: an acting manager cannot continue a
 * copy of which it does not know. Only the branches that the present process has written count.
 */
export class KeptBranchQuota implements Checker {
  readonly name = 'anytime-kept-branches';
  readonly #keptMax: number;
  readonly #nowMs: () => number;
  /** By node, its branches, each with the time since which the reports lack it. */
  readonly #kept = new Map<NodeId, Map<string, number | undefined>>();

  constructor(keptMax: number, nowMs: () => number) {
    this.#keptMax = keptMax;
    this.#nowMs = nowMs;
  }

  started(node: NodeId): void {
    this.#kept.set(node, new Map());
  }

  queued(node: NodeId, effect: Effect): void {
    const kept = this.#kept.get(node);
    if (effect.type !== 'persist' || kept === undefined) return;
    for (const { key, value } of effect.writes) {
      if (!key.startsWith(prefix)) continue;
      if (value === undefined) kept.delete(key.slice(prefix.length));
      else kept.set(key.slice(prefix.length), undefined);
      if (kept.size > this.#keptMax)
        throw new Violation(this.name, `${node} keeps ${kept.size} branches, at most ${this.#keptMax}`);
    }
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    const kept = this.#kept.get(node);
    if (type !== 'autonomy' || kept === undefined) return;
    const copies = body.branches.filter(({ runs }) => !runs);
    const listed = new Set(copies.map(instanceName));
    for (const [branch, sinceMs = this.#nowMs()] of kept) {
      kept.set(branch, listed.has(branch) ? undefined : sinceMs);
      // A report may have been built just before the write.
      if (!listed.has(branch) && this.#nowMs() - sinceMs > crossingMsMax)
        throw new Violation(this.name, `${node} keeps ${branch}, and its reports do not list that copy`);
    }
  }
}
