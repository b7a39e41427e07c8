import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { LoggedDetails } from '../../../oracle/ledger.ts';

const bringingTypes: ReadonlySet<Operation['type']> = new Set(['deploy', 'setGroup', 'restoreAgents']);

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
  readonly #withRoom = new Set<string>();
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
    if (this.#used.size >= this.#typesMax) this.#withRoom.clear();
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
    if (bringingTypes.has(operation.type) && this.#used.size < this.#typesMax) this.#withRoom.add(request);
  }

  answered(node: NodeId, request: string, { type }: Operation, outcome: Outcome): void {
    const max = this.#typesMax;
    if (this.#withRoom.delete(request) && !outcome.ok && outcome.error.message.includes('limit of agent types'))
      throw new Violation(
        this.name,
        `${node} has no room for the type of ${type}, with ${this.#used.size} of ${max} types in use`,
      );
    const used = this.#lists.get(request);
    this.#lists.delete(request);
    if (used === undefined || !outcome.ok) return;
    const listed = new Set((outcome.result as Results['agentTypes']).map((view) => view.type));
    if (listed.size > max) throw new Violation(this.name, `${node} lists ${listed.size} types, at most ${max}`);
    const lost = used.find((one) => !listed.has(one));
    if (lost !== undefined) throw new Violation(this.name, `${node} has forgotten the type ${lost}, which is in use`);
  }
}
