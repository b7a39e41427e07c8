import type { Effect, EffectOf } from '../../../../node/core/interface/effect.ts';
import type { Event } from '../../../../node/core/interface/event.ts';
import type { Operation } from '../../../../node/core/interface/operation.ts';
import { decodeOperation } from '../../../../node/core/interface/operation-codec.ts';
import { readInstanceName } from '../../../../node/core/model/branch.ts';
import { decodeFrame, type HomeFrame, homeFrames } from '../../../../node/core/sites/frames.ts';
import type { NodeId } from '../../../../node/core/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/** Tolerance for times that are sent as whole ms. */
const slackMs = 2;

/** No task begins on a host after its deadline, measured by that node's clock from the arrival of the task. */
export class TaskInTime implements Checker {
  readonly name = 'anytime-task-in-time';
  readonly #clockMs: (node: NodeId) => number;
  readonly #deadlineMs = new Map<string, number>();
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
    if (event.type === 'request') this.#asked(node, event.operation);
    const frame = event.type === 'linkFrame' && decodeFrame<HomeFrame>(event.bytes, homeFrames);
    if (typeof frame === 'object' && frame.type === 'call')
      this.#asked(node, { ...frame.call, type: frame.call.kind } as Operation);
    if (event.type !== 'message') return;
    const { message } = event;
    if (message.type === 'taskAsk') this.#asked(node, { type: 'task', ...message.body });
    if (message.type === 'forward') this.#asked(node, decodeOperation(message.body.operation));
  }

  #asked(node: NodeId, operation: Operation): void {
    if (operation.type !== 'task') return;
    const key = `${node} ${operation.agent} ${operation.task}`;
    const deadlineMs = this.#clockMs(node) + operation.ttlMs + slackMs;
    this.#deadlineMs.set(key, Math.max(deadlineMs, this.#deadlineMs.get(key) ?? 0));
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
