import { isBranch, readInstanceName } from '../../../node/agents/model/branch.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { BranchRecord } from '../../../node/kernel/wire/messages.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import type { ReplicaChange } from '../../engine/replica-logs.ts';
import type { Losses } from '../../world/oracle/losses.ts';
import { ResultsOnDisk } from '../../world/oracle/results-on-disk.ts';
import { termOf } from '../../world/oracle/written.ts';
import type { World } from '../../world/world.ts';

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
  /** All nodes that ever stored a branch, by the branch's key. */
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

  /** Whether a disk that stored the branch is lost. */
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
  }

  replicaChanged(node: NodeId, change: ReplicaChange): void {
    this.#results.replicaChanged(node, change, (key, number, tasks) => {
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

/** The clients of the autonomous agents. */
export interface AutonomousClients {
  readonly agents: readonly string[];
  entryNodes: readonly NodeId[] | undefined;
  /** Sends a task that needs no capacity in the mailbox, and calls `done` once it is answered. */
  probe(agent: string, entryNode: NodeId, done: () => void): void;
}

interface CutOptions {
  /** A lowered `branchesKeptMax`: a node that is full owes no further branch. */
  keptMax?: number | undefined;
  /** The agent whose replica is cut off. The majority gets a task for it as well, so that the histories diverge. */
  diverging?: string;
}

/** Time that the majority gets for its task. It may lack the agent's state, so nothing is demanded of it, ms. */
const divergeMsMax = 8_000;

/**
 * Cuts a replica of an autonomous agent off from a healthy cluster until a branch answers there. The other checkers
 * judge what branches do, and would all be content if none ever ran.
 */
export function expectAutonomy(
  world: World,
  losses: Losses,
  clients: AutonomousClients,
  withinMs: number,
  { keptMax, diverging }: CutOptions = {},
): void {
  const random = world.random.fork('autonomy');
  const agent = diverging ?? random.pick(clients.agents);
  const holders = losses.ledger.agents.get(agent)?.active?.holders ?? [];
  const isMinority = (node: NodeId): boolean => world.running.includes(node) && !losses.isQuorum(new Set([node]));
  const takesAnyAgent = (node: NodeId): boolean => {
    const { taints = [], dedicated = [] } = world.host(node).profile.offer ?? {};
    return taints.length + dedicated.length === 0;
  };
  const [node] = random.shuffle(holders.filter(isMinority).filter(takesAnyAgent));
  if (node === undefined) return;
  world.act('phase', 'world', `${node} is cut off, and has to go on with ${agent} alone`);
  const cut = world.partition([[node]]);
  const isExcused = keptMax === undefined ? () => false : watchCapacity(world, node, keptMax, clients.agents.length);
  clients.entryNodes = [node];
  let isOver = false;
  // The answer to any client counts, since a flood can keep the probe out of a short queue.
  world.watch({
    answered: (entryNode, _request, { type }, outcome) => {
      if (entryNode !== node || type !== 'task' || !outcome.ok) return;
      const result = outcome.result as Results['task'];
      isOver ||= result.agent === agent && result.branch !== undefined;
    },
  });
  const ask = (): void =>
    clients.probe(agent, node, () => {
      if (!isOver) ask();
    });
  ask();
  const what = `that a branch of ${agent} answers on ${node}`;
  world.runUntil(() => (isOver ||= isExcused()), withinMs, what, 'eventually-autonomous');
  if (diverging !== undefined) diverge(world, clients, agent, node);
  world.mend(cut);
  clients.entryNodes = undefined;
}

/** Returns whether a node is so full that some agent gets no branch there. */
function watchCapacity(world: World, node: NodeId, keptMax: number, agents: number): () => boolean {
  let hasRefused = false;
  world.watch({
    reported: (reporter, { kind, details }) => {
      hasRefused ||= reporter === node && kind === 'branchStopped' && details['keptMax'] === keptMax;
    },
  });
  // A node reports the states of no more agents than its limit, so the others get no order that it could refuse.
  return () => (hasRefused || agents > keptMax) && world.host(node).disk.keys(keys.branch('')).length >= keptMax;
}

function diverge(world: World, clients: AutonomousClients, agent: string, cutOff: NodeId): void {
  const others = world.running.filter((node) => node !== cutOff);
  let isDone = false;
  clients.entryNodes = others;
  clients.probe(agent, others[0] ?? cutOff, () => (isDone = true));
  const endMs = world.nowMs + divergeMsMax;
  world.runUntil(() => isDone || world.nowMs >= endMs, 2 * divergeMsMax, `a task of ${agent} in the majority`);
}
