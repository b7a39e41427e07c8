import { readInstanceName } from '../../node/agents/model/branch.ts';
import { readOutputs } from '../../node/agents/tasks/agent-outputs.ts';
import { dropsReportedMax } from '../../node/agents/tasks/delivery.ts';
import { isOver } from '../../node/agents/tasks/result-table.ts';
import { decodeFrame, type HomeFrame, homeFrames } from '../../node/features/sites/link/frames.ts';
import type { Effect, EffectOf } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { decodeOperation } from '../../node/kernel/rpc/codec.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import { resultsOfStep } from '../world/oracle/results-on-disk.ts';

/** Tolerance for times that are sent as whole ms. */
const slackMs = 2;

/**
 * No task begins on a host after its deadline, measured by that node's clock from the arrival of the task. A node that
 * sends a client's task to its host gives it only the time that the requests for it have left, by the sender's clock.
 */
export class TaskInTime implements Checker {
  readonly name = 'anytime-task-in-time';
  readonly #clockMs: (node: NodeId) => number;
  /** By node, agent and task: the latest deadline with which the task arrived. */
  readonly #deadlineMs = new Map<string, number>();
  /** The same for requests alone, without what other nodes ask of this one as the host. */
  readonly #requestDeadlineMs = new Map<string, number>();
  /** When each node last got a connection to each other one. */
  readonly #connectedMs = new Map<string, number>();
  /**
   * For each node, the agents that it has started since its own last start. Tasks that these agents give to other
   * agents on the same node do not appear in any frame.
   */
  readonly #hostedAgents = new Map<NodeId, Set<string>>();

  constructor(clockMs: (node: NodeId) => number) {
    this.#clockMs = clockMs;
  }

  started(node: NodeId): void {
    this.#hostedAgents.delete(node);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type !== 'startAgent') return;
    const hosted = this.#hostedAgents.get(node) ?? new Set();
    this.#hostedAgents.set(node, hosted.add(effect.agent.replace('~', ':')));
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'request') this.#requested(node, event.operation);
    if (event.type === 'connected') this.#connectedMs.set(`${node} ${event.node}`, this.#clockMs(node));
    const frame = event.type === 'linkFrame' && decodeFrame<HomeFrame>(event.bytes, homeFrames);
    if (typeof frame === 'object' && frame.type === 'call')
      this.#requested(node, { ...frame.call, type: frame.call.kind } as Operation);
    if (event.type !== 'message') return;
    const { message } = event;
    if (message.type === 'taskAsk') this.#note(this.#deadlineMs, node, message.body);
    if (message.type === 'forward') this.#requested(node, decodeOperation(message.body.operation, modules));
  }

  #requested(node: NodeId, operation: Operation): void {
    if (operation.type !== 'task') return;
    this.#note(this.#deadlineMs, node, operation);
    // A node also sends such tasks without a request; `anytime-message-in-time` judges those.
    if (!operation.task.startsWith('~')) this.#note(this.#requestDeadlineMs, node, operation);
  }

  #note(deadlines: Map<string, number>, node: NodeId, asked: { agent: string; task: string; ttlMs: number }): void {
    const key = `${node} ${asked.agent} ${asked.task}`;
    deadlines.set(key, Math.max(this.#clockMs(node) + asked.ttlMs + slackMs, deadlines.get(key) ?? 0));
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message, to?: NodeId): void {
    if (type !== 'taskAsk') return;
    const { agent, task, ttlMs } = body;
    const deadlineMs = this.#requestDeadlineMs.get(`${node} ${agent} ${task}`) ?? Number.POSITIVE_INFINITY;
    const nowMs = this.#clockMs(node);
    const beyondMs = nowMs + ttlMs - deadlineMs;
    // A message that waited for its connection is as old as one that was slow in the network.
    if (beyondMs <= 0 || this.#connectedMs.get(`${node} ${to}`) === nowMs) return;
    const what = `${node} gave ${task} of ${agent} ${beyondMs.toFixed(0)} ms more than its requests have left`;
    throw new Violation(this.name, what);
  }

  /**
   * The simulated runner returns a late task, which hides the node's mistake from `began`. The runner of flows and blobs
   * does not look at the deadline, so the node itself has to.
   */
  decided(node: NodeId, { agent, task, deadlineMs }: EffectOf<'runTask'>): void {
    const lateMs = this.#clockMs(node) - deadlineMs;
    if (lateMs <= slackMs) return;
    const what = `${node} gave ${task} of ${agent} to its runner ${lateMs.toFixed(0)} ms after its deadline`;
    throw new Violation(this.name, what);
  }

  began(node: NodeId, agent: string, task: string): void {
    const deadlineMs = this.#deadlineMs.get(`${node} ${readInstanceName(agent).agent} ${task}`);
    const nowMs = this.#clockMs(node);
    // Tasks that agents give to each other or to themselves have no client, and so no deadline but the node's own.
    if (deadlineMs === undefined && task.startsWith('~')) return;
    if (deadlineMs === undefined) {
      throw new Violation(this.name, `${node} ran ${task} of ${agent}, which nobody asked of it`);
    }
    if (nowMs > deadlineMs) {
      const [, sender = ''] = /^~[a-z]:(.+):[\d.]+-/.exec(task) ?? [];
      // An agent also sends what a merged branch of it had not sent yet.
      const [main = ''] = sender.split(':');
      const hosted = this.#hostedAgents.get(node);
      if (hosted?.has(sender) || hosted?.has(main)) return;
      const late = (nowMs - deadlineMs).toFixed(0);
      throw new Violation(this.name, `${node} began ${task} of ${agent} ${late} ms after its deadline`);
    }
  }
}

interface Given {
  tasks: Set<string>;
  isRecalled: boolean;
}

/**
 * A host that recalls tasks from an agent's code waits for their return before it gives the code anything else,
 * unless the code is idle. Otherwise a new task would overtake the recalled ones, however urgent these are.
 */
export class RecalledFirst implements Checker {
  readonly name = 'anytime-recalled-first';
  /** For each node and agent, the tasks that the code was given and has not answered. */
  readonly #givenTasks = new Map<string, Given>();

  happened(node: NodeId, event: Event): void {
    if (event.type === 'agentFailed') this.#givenTasks.delete(keyOf(node, event.agent));
    else if (event.type === 'taskRan') this.#givenTasks.get(keyOf(node, event.agent))?.tasks.delete(event.task);
    else if (event.type === 'tasksReturned') {
      const given = this.#givenTasks.get(keyOf(node, event.agent));
      if (given === undefined) return;
      for (const task of event.tasks) given.tasks.delete(task);
      if (event.cause === 'recall') given.isRecalled = false;
    }
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'startAgent' || effect.type === 'stopAgent') this.#givenTasks.delete(keyOf(node, effect.agent));
    else if (effect.type === 'recallTasks') {
      const given = this.#givenTasks.get(keyOf(node, effect.agent));
      if (given !== undefined) given.isRecalled = true;
    } else if (effect.type === 'runTask') this.#give(node, effect.agent, effect.task);
  }

  ended(node: NodeId): void {
    for (const key of this.#givenTasks.keys()) if (key.startsWith(`${node} `)) this.#givenTasks.delete(key);
  }

  #give(node: NodeId, agent: string, task: string): void {
    const key = keyOf(node, agent);
    const given = this.#givenTasks.get(key) ?? { tasks: new Set(), isRecalled: false };
    if (given.isRecalled && given.tasks.size > 0) {
      const tasks = [...given.tasks].join(', ');
      throw new Violation(
        this.name,
        `${node} gives ${agent} ${task} while it waits for what it asked back of ${tasks}`,
      );
    }
    given.tasks.add(task);
    this.#givenTasks.set(key, given);
  }
}

const keyOf = (node: NodeId, agent: string): string => `${node} ${agent}`;

/** A host runs no task whose result its epoch has, however many steps came since. */
export class DoneOnce implements Checker {
  readonly name = 'anytime-done-once';
  /** The epoch in which a disk last had the final result of a task, by node, agent and task. */
  readonly #done = new Map<string, number>();

  replicaChanged(node: NodeId, { agent, step }: ReplicaChange): void {
    if (step === undefined) return;
    for (const result of resultsOfStep(step))
      if (isOver(result)) this.#done.set(`${node} ${agent} ${result.task}`, step.epoch);
  }

  decided(node: NodeId, { agent, task, epoch }: EffectOf<'runTask'>): void {
    if (this.#done.get(`${node} ${agent} ${task}`) === epoch)
      throw new Violation(this.name, `${node} runs ${task} of ${agent} again in epoch ${epoch}, which has its result`);
  }
}

/** Id of a message between agents: its sender, the sender's step, and the place of the message in that step. */
const messagePattern = /^~m:(.+)-(\d+)-(\d+)-\d+$/;
/** More than the messages of one step. */
const placesMax = 1_000;

/**
 * An agent gets the messages of another one in the order in which they were sent, whatever was refused or sent again on
 * the way. Only messages with different keys may overtake each other. A message may be given again later, after a crash
 * or when an operator retries it. A message that its sender may have given up has no place in the order.
 */
export class MessagesInOrder implements Checker {
  readonly name = 'anytime-messages-in-order';
  /** Keys that agents chose, by the content of the message; undefined for content with several keys, or a deadline. */
  readonly #keys = new Map<string, string | undefined>();
  /** The latest message that a receiver's code was given, by sender, receiver and key. */
  readonly #newest = new Map<string, { task: string; place: number }>();
  /** The messages that were given under a name, also to an agent that has been deleted since. */
  readonly #given = new Set<string>();
  /** Messages that ended without an outcome, as when their receiver was deleted. */
  readonly #dropped = new Set<unknown>();
  /** Number of reported drops, by host and sending agent. */
  readonly #dropCounts = new Map<string, number>();
  /** Senders that have reached the limit of reports on a host, so that further drops may go unreported. */
  readonly #unreported = new Set<unknown>();
  readonly #ledger: Pick<Ledger, 'agents'>;

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  reported(node: NodeId, { kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'letterDropped') return;
    const { agent, code, task } = details;
    const count = (this.#dropCounts.get(`${node} ${agent}`) ?? 0) + 1;
    this.#dropCounts.set(`${node} ${agent}`, count);
    if (count >= dropsReportedMax) this.#unreported.add(agent);
    if (code === 'outcomeUnknown') this.#dropped.add(task);
  }

  happened(_node: NodeId, event: Event): void {
    if (event.type !== 'taskRan' || event.outputs === undefined) return;
    const outputs = readOutputs(event.outputs);
    if (typeof outputs === 'string') return;
    for (const { task, key = '', ttlMs } of outputs.send) {
      const content = JSON.stringify(task);
      const isOther = this.#keys.has(content) && this.#keys.get(content) !== key;
      this.#keys.set(content, isOther || ttlMs !== undefined ? undefined : key);
    }
  }

  decided(node: NodeId, { agent, epoch, task, payload }: EffectOf<'runTask'>): void {
    if (!task.startsWith('~m:') || this.#dropped.has(task)) return;
    // A host that has missed the deletion of its agent is no longer the receiver.
    const { createdAt = 0 } = this.#ledger.agents.get(agent) ?? {};
    if (epoch < createdAt) return;
    const [, sender, step, place] = messagePattern.exec(task) ?? [];
    if (sender === undefined || this.#unreported.has(sender.slice(0, sender.lastIndexOf(':')))) return;
    const key = this.#keys.get(fromBytes(payload));
    if (key === undefined) return;
    const isRepeat = this.#given.has(`${agent} ${task}`);
    this.#given.add(`${agent} ${task}`);
    // An agent with the name of a deleted one is another receiver.
    const lane = `${sender} ${agent}@${createdAt} ${key}`;
    const given = { task, place: Number(step) * placesMax + Number(place) };
    const newest = this.#newest.get(lane) ?? given;
    if (given.place >= newest.place) this.#newest.set(lane, given);
    else if (!isRepeat) throw new Violation(this.name, `${node} gave ${agent} ${task} only after ${newest.task}`);
  }
}

/** A counter's task has a serial; its progress values have that serial and their own number. */
const read = (bytes: Uint8Array) => JSON.parse(fromBytes(bytes)) as { serial?: number; number?: number };

/**
 * A client that follows a task gets only the progress of that task, each value under its number, and nothing after the
 * answer. Values may be lost or repeated, and a task that runs again reports them again.
 */
export class OwnProgress implements Checker {
  readonly name = 'anytime-own-progress';
  /** The serial of each followed task that has no answer yet, by request. */
  readonly #serials = new Map<string, number | undefined>();

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (operation.type === 'task' && operation.progress) this.#serials.set(request, read(operation.payload).serial);
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'reply') this.#serials.delete(effect.request);
    if (effect.type !== 'progress') return;
    const { serial, number } = read(effect.value);
    const followed = this.#serials.get(effect.request);
    if (serial === followed && number === effect.number) return;
    const what = `value ${number} of task ${serial} as value ${effect.number}`;
    throw new Violation(this.name, `${node} gave ${what} to ${effect.request}, which follows ${followed ?? 'no task'}`);
  }
}
