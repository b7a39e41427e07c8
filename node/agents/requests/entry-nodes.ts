import type { Context } from '../../kernel/interface/context.ts';
import type { OperationOf, Outcome, Results, TaskOperation } from '../../kernel/interface/operation.ts';
import type { AgentTasksView } from '../../kernel/interface/views.ts';
import type { Peers } from '../../kernel/membership/peers.ts';
import { limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { encodeOperation } from '../../kernel/rpc/codec.ts';
import { type Hops, routedMessage } from '../../kernel/rpc/route.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';

type Question = OperationOf<'doorTasks'>;
type WaitingTasks = Results['doorTasks'];

/** The answers of entry nodes that came in time. */
export interface EntryNodeAnswers {
  tasks: { node: NodeId; waiting: number; first: WaitingTasks['first'] }[];
  /** Number of nodes that should have answered and did not, or could not be asked. */
  silent: number;
}

interface Round {
  question: Question;
  waits: Set<NodeId>;
  tasks: EntryNodeAnswers['tasks'];
  answered: Set<NodeId>;
  /** The nodes that have to answer; all living nodes if undefined. */
  among: readonly NodeId[] | undefined;
  untilMs: number;
  done(answers: EntryNodeAnswers): void;
}

interface EntryNodesInit {
  peers: Pick<Peers, 'reachable' | 'isConnected'>;
  hops: Pick<Hops, 'to'>;
  /** The living nodes, at which tasks may wait. */
  alive(): NodeId[];
  /** The tasks that wait at this node. */
  here(question: Question): WaitingTasks;
}

/** Time limit for the answers, in ms; longer than an answer takes, unless the node that is to give it has a problem. */
const answerWithinMs = 500;
/**
 * Maximum number of rounds under way. Beyond it, only the tasks of this node are listed, and all other nodes count as
 * silent.
 */
const roundsMax = 64;

/**
 * Finds tasks that wait at entry nodes. A task with a key stays at its entry node until the one before it is answered,
 * so the agent's host does not know of it. The entry nodes are asked only when a user lists or cancels tasks.
 */
export class EntryNodes {
  readonly #context: Context;
  readonly #init: EntryNodesInit;
  readonly #rounds = new Map<string, Round>();
  #count = 0;

  constructor(context: Context, init: EntryNodesInit) {
    this.#context = context;
    this.#init = init;
  }

  /**
   * Finds the tasks that wait for an agent at this node and at all that it can reach. With a task id, finds only that
   * task.
   */
  ask(agent: string, task: string, done: (answers: EntryNodeAnswers) => void): void {
    this.#begin({ type: 'doorTasks', agent, task, cancelled: false }, undefined, done);
  }

  /**
   * Tells entry nodes that a task is cancelled: these nodes, or all in reach if `entryNodes` is undefined. They answer
   * the requests that wait for the task. A silent node may still have it. `branch`: the branch that cancelled it.
   */
  end(
    agent: string,
    task: string,
    entryNodes: readonly NodeId[] | undefined,
    done: (answers: EntryNodeAnswers) => void,
    branch?: string,
  ): void {
    this.#begin(
      { type: 'doorTasks', agent, task, cancelled: true, ...(branch !== undefined && { branch }) },
      entryNodes,
      done,
    );
  }

  #begin(question: Question, among: readonly NodeId[] | undefined, done: (answers: EntryNodeAnswers) => void): void {
    const { self, out, start, nowMs, settings } = this.#context;
    const { peers, alive, here } = this.#init;
    const hops = new Map<NodeId, NodeId>();
    for (const node of among ?? [...peers.reachable(), ...alive()]) {
      const hop = this.#init.hops.to(node);
      if (node !== self && hop !== undefined) hops.set(node, hop);
    }
    const waits = new Set(this.#rounds.size < roundsMax ? hops.keys() : []);
    const { waiting, first } = here(question);
    const own = waiting > 0 ? [{ node: self, waiting, first }] : [];
    // Connections to some of the nodes may have to be opened first.
    const connectingMs = hops.values().every((hop) => peers.isConnected(hop)) ? 0 : settings.connectWithinMs;
    const untilMs = nowMs + answerWithinMs + connectingMs;
    const round: Round = { question, waits, tasks: own, answered: new Set([self]), among, untilMs, done };
    this.#count += 1;
    // The boot number is not used, since it can repeat.
    const request = `door/${start}-${this.#count}`;
    if (waits.size === 0) return this.#end(request, round);
    this.#rounds.set(request, round);
    const body = { request, operation: encodeOperation(question), session: '', serial: 0, lowest: 0 };
    for (const [node, hop] of hops) out.sendUrgent(hop, routedMessage({ type: 'forward', body }, node, hop));
  }

  onAnswer(from: NodeId, request: string, outcome: Outcome | undefined): void {
    const round = this.#rounds.get(request);
    if (round === undefined || !round.waits.delete(from)) return;
    const answer = outcome?.ok === true ? readAnswer(outcome.result, round.question.agent) : undefined;
    if (answer !== undefined) {
      round.answered.add(from);
      if (answer.waiting > 0) round.tasks.push({ node: from, waiting: answer.waiting, first: answer.first });
    }
    if (round.waits.size === 0) this.#end(request, round);
  }

  onDisconnected(node: NodeId): void {
    for (const [request, round] of this.#rounds) {
      if (round.waits.delete(node) && round.waits.size === 0) this.#end(request, round);
    }
  }

  tick(): void {
    for (const [request, round] of this.#rounds) {
      if (this.#context.nowMs >= round.untilMs) this.#end(request, round);
    }
  }

  #end(request: string, { tasks, answered, among, done }: Round): void {
    this.#rounds.delete(request);
    const silent = (among ?? this.#init.alive()).filter((node) => !answered.has(node));
    done({ tasks, silent: silent.length });
  }
}

/** Checks the answer of an entry node; undefined if it is malformed. */
function readAnswer(value: unknown, agent: string): WaitingTasks | undefined {
  const fields = value as Partial<WaitingTasks> | undefined;
  const waiting = fields?.waiting;
  if (fields?.agent !== agent || !Number.isSafeInteger(waiting) || Number(waiting) < 0) return undefined;
  if (!Array.isArray(fields.first)) return undefined;
  const first = (fields.first as unknown[]).slice(0, limits.tasksListedMax).flatMap(listedIn);
  return { agent, waiting: Number(waiting), first };
}

function listedIn(value: unknown): WaitingTasks['first'] {
  const { task, priority, key } = (value ?? {}) as Partial<WaitingTasks['first'][number]>;
  const isListed = typeof task === 'string' && Number.isSafeInteger(priority) && typeof key === 'string';
  return isListed ? [{ task, priority: Number(priority), key }] : [];
}

/** The number of waiting tasks, and the first of them. */
export function waitingTasksOf(
  agent: string,
  waiting: readonly Pick<TaskOperation, 'task' | 'priority' | 'key'>[],
): WaitingTasks {
  const first = waiting
    .slice(0, limits.tasksListedMax)
    .map(({ task, priority = taskPriorityDefault, key = '' }) => ({ task, priority, key }));
  return { agent, waiting: waiting.length, first };
}

/** The tasks that wait at the host, followed by those that wait at entry nodes. */
export function withEntryNodes(
  state: ClusterState,
  view: AgentTasksView,
  { tasks, silent }: EntryNodeAnswers,
): AgentTasksView {
  const here = new Set([...view.first.map(({ task }) => task), view.running?.task]);
  const behind = tasks.flatMap(({ node, first }) => {
    const at = { door: node, doorName: nameOf(state, node) };
    return first.flatMap(({ task, priority, key }) => (here.has(task) ? [] : [{ task, priority, key, ...at }]));
  });
  const twice = tasks.flatMap(({ first }) => first).filter(({ task }) => here.has(task)).length;
  return {
    ...view,
    waiting: view.waiting - twice + tasks.reduce((sum, { waiting }) => sum + waiting, 0),
    first: [...view.first, ...behind].slice(0, limits.tasksListedMax),
    silent: (view.silent ?? 0) + silent,
  };
}
