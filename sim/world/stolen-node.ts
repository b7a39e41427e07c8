import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Event, EventOf } from '../../node/kernel/interface/event.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { toBytes } from '../../node/lib/text.ts';
import { type Instant, Node, type NodeInit } from '../../node/node.ts';

/** The id of the task that a stolen node sends. No client has it. */
export const forgedTask = 'forged';

const isNotice = (event: Event): event is EventOf<'message'> =>
  event.type === 'message' && event.message.type === 'removed';

/**
 * A node that behaves like any other until it is told that it is removed. It ignores that, goes on as a member, and
 * answers each notice with a task for an agent that runs on the sender.
 */
export class StolenNode extends Node {
  readonly #agentOn: (node: NodeId) => string | undefined;

  constructor(init: NodeInit, agentOn: (node: NodeId) => string | undefined) {
    super(init);
    this.#agentOn = agentOn;
  }

  override handleAll(events: readonly Event[], at: Instant): Effect[] {
    if (!events.some(isNotice)) return super.handleAll(events, at);
    const forged = events.filter(isNotice).flatMap(({ from, cluster }): Effect[] => {
      const agent = this.#agentOn(from);
      if (agent === undefined) return [];
      const task = { agent, task: forgedTask, payload: toBytes('{}'), ttlMs: 1_000 };
      const body = { ...task, priority: 5, key: '', retry: '', progress: false };
      return [{ type: 'send', to: from, message: { type: 'taskAsk', body }, urgent: true, cluster }];
    });
    const others = events.filter((event) => !isNotice(event));
    return [...super.handleAll(others, at), ...forged];
  }
}
