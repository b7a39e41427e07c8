import { isBranch, readInstanceName } from '../../../node/agents/model/branch.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { BranchRecord } from '../../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { Losses } from '../../oracle/losses.ts';
import { ResultsOnDisk } from '../../oracle/results-on-disk.ts';
import { termOf } from '../../oracle/written.ts';

const branchPrefix = keys.branch('');
/**
 * A node that heard the leader this recently cannot have become autonomous: nodes wait far longer for the next
 * heartbeat.
 */
const heardMs = 500;

interface Numbered {
  host: NodeId;
  keepers: readonly NodeId[];
}

/**
 * A task that a branch acknowledges is on the disks of all keepers of the branch. A number of a branch has one host
 * and one set of keepers, whichever node records it. A node that just heard the leader of the newest term
 * acknowledges nothing provisionally.
 */
export class BranchAcknowledged implements Checker {
  readonly name = 'anytime-branch';
  readonly #clockMs: (node: NodeId) => number;
  readonly #losses: Losses;
  /** Host and keepers, by the branch's key and number. */
  readonly #numbers = new Map<string, Numbered>();
  /** All nodes that ever kept a branch, by the branch's key. */
  readonly #keepers = new Map<string, Set<NodeId>>();
  /**
   * Finished tasks in a node's copy of a branch, each with the numbers of the copy since then, by node and branch
   * key.
   */
  readonly #disks = new Map<string, Map<string, Set<number>>>();
  readonly #results = new ResultsOnDisk(({ task }) => task);
  readonly #heardMs = new Map<NodeId, { term: number; atMs: number }>();
  /** The term on each node's disk. */
  readonly #terms = new Map<NodeId, number>();
  #term = 0;

  constructor(clockMs: (node: NodeId) => number, losses: Losses) {
    this.#clockMs = clockMs;
    this.#losses = losses;
  }

  /** Whether a disk that kept the branch is lost. */
  mayBeLost(agent: string, branch: string): boolean {
    return [...(this.#keepers.get(`${agent}~${branch}`) ?? [])].some((node) => this.#losses.isLost(node));
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message' || event.message.type !== 'appendRequest') return;
    const { term, leader } = event.message.body;
    if (leader !== '') return;
    this.#term = Math.max(this.#term, term);
    if (term < (this.#heardMs.get(node)?.term ?? 0)) return;
    this.#heardMs.set(node, { term, atMs: this.#clockMs(node) });
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { key, value } of writes) {
      if (key === keys.hardState && value !== undefined) this.#terms.set(node, termOf(value));
      else if (key.startsWith(branchPrefix)) this.#learn(key.slice(branchPrefix.length), value);
    }
    this.#results.durable(node, writes, (key, number, tasks) => {
      if (isBranch(key)) this.#keep(`${node} ${key}`, tasks, number);
    });
  }

  #learn(key: string, value: Uint8Array | undefined): void {
    if (value === undefined) return;
    const { number, host, keepers } = BranchRecord.decode(value);
    const known = this.#numbers.get(`${key} ${number}`);
    if (known === undefined) this.#numbers.set(`${key} ${number}`, { host, keepers });
    else if (known.host !== host || known.keepers.join() !== keepers.join()) {
      const both = `${known.host} with ${known.keepers.join(' ')} and ${host} with ${keepers.join(' ')}`;
      throw new Violation(this.name, `${key} has number ${number} twice: ${both}`);
    }
    const all = this.#keepers.get(key) ?? new Set();
    for (const keeper of keepers) all.add(keeper);
    this.#keepers.set(key, all);
  }

  #keep(place: string, tasks: Iterable<string>, number: number): void {
    const kept = this.#disks.get(place) ?? new Map<string, Set<number>>();
    this.#disks.set(place, kept);
    for (const task of tasks) if (!kept.has(task)) kept.set(task, new Set());
    // A step with another number includes the tasks that were there before.
    for (const numbers of kept.values()) numbers.add(number);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAnswer' || message.body.branch === undefined || message.body.refusal !== '') return;
    const { agent, task, branch, number = 0 } = message.body;
    const heard = this.#heardMs.get(node);
    // A node in a newer term rejects the request, whether others just elected that leader or the node was cut off for
    // long. That term may have reached its disk only after the request.
    const newestTerm = Math.max(this.#term, this.#terms.get(node) ?? 0);
    const sinceMs = heard?.term === newestTerm ? this.#clockMs(node) - heard.atMs : Number.POSITIVE_INFINITY;
    // A request from the leader may be in the same batch as the answered task, but behind it.
    if (sinceMs > 0 && sinceMs < heardMs) {
      throw new Violation(this.name, `${node} answered ${task} of ${agent} provisionally, and hears a leader`);
    }
    const numbered = this.#numbers.get(`${agent}~${branch} ${number}`);
    if (numbered?.host !== node)
      throw new Violation(this.name, `${node} answered ${task} of ${agent} under number ${number}, which is not its`);
    for (const keeper of numbered.keepers) {
      if (this.#disks.get(`${keeper} ${agent}~${branch}`)?.get(task)?.has(number)) continue;
      throw new Violation(this.name, `${node} answered ${task} of ${agent}~${branch}, which ${keeper} does not have`);
    }
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    // A host that has forgotten a task has nothing on disk for it.
    if (operation.type !== 'task' || (!outcome.ok && outcome.error.code === 'outcomeUnknown')) return;
    const { branch } = (outcome.ok ? outcome.result : outcome.error.details) as Pick<Results['task'], 'branch'>;
    if (branch === undefined) return;
    const key = `${readInstanceName(operation.agent).agent}~${branch}`;
    const having = [...(this.#keepers.get(key) ?? [])].filter((keeper) =>
      this.#disks.get(`${keeper} ${key}`)?.has(operation.task),
    );
    if (having.length === 0)
      throw new Violation(this.name, `${node} told that ${key} did ${operation.task}, which nobody has`);
  }
}
