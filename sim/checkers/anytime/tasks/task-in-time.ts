import { readInstanceName } from '../../../../node/agents/model/branch.ts';
import { decodeFrame, type HomeFrame, homeFrames } from '../../../../node/features/sites/link/frames.ts';
import type { Effect, EffectOf } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { decodeOperation } from '../../../../node/kernel/interface/operation-codec.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { modules } from '../../../../node/modules.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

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
