import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { decodeOperation } from '../../../../node/kernel/interface/operation-codec.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { modules } from '../../../../node/modules.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/**
 * A node that sends a client's task again says how long ago it first sent it. Only by that age can a host refuse a task
 * whose result it may have forgotten. The checkers of states miss this, since they excuse all repeats of such tasks.
 */
export class RetryHasAge implements Checker {
  readonly name = 'anytime-retry-has-age';
  /** By node, agent and task: the requests that the node got, less the tries without an age that it sent. */
  readonly #firstTriesLeft = new Map<string, number>();
  /** Nodes that may also have got a task from home or a site, in frames that this checker does not read. */
  readonly #linked = new Set<NodeId>();

  happened(node: NodeId, event: Event): void {
    if (event.type === 'linkFrame') this.#linked.add(node);
    const operation = operationIn(event);
    // Agents send their messages without a request.
    if (operation?.type !== 'task' || operation.task.startsWith('~')) return;
    const key = `${node} ${operation.agent} ${operation.task}`;
    this.#firstTriesLeft.set(key, (this.#firstTriesLeft.get(key) ?? 0) + 1);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'taskAsk' || message.body.sentBeforeMs !== undefined || this.#linked.has(node)) return;
    const { agent, task } = message.body;
    const key = `${node} ${agent} ${task}`;
    const left = this.#firstTriesLeft.get(key);
    if (left === 0) throw new Violation(this.name, `${node} sent ${task} of ${agent} again, without its age`);
    if (left !== undefined) this.#firstTriesLeft.set(key, left - 1);
  }
}

/** The operation that a user or another node asks for with an event. */
export function operationIn(event: Event): Operation | undefined {
  if (event.type === 'request') return event.operation;
  if (event.type !== 'message' || event.message.type !== 'forward') return undefined;
  return decodeOperation(event.message.body.operation, modules);
}
