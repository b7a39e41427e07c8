import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Event, EventOf } from '../../../node/kernel/interface/event.ts';
import { encodeOperation } from '../../../node/kernel/rpc/codec.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { type Instant, Node, type NodeInit } from '../../../node/node.ts';
import { joinKeys } from '../../world/credentials.ts';

const operation = encodeOperation({ type: 'rotateKey', kind: 'join', publicKey: joinKeys.wrong });

/** A node that acts as a member although it is denied: it answers each denial with a request to change the join key. */
export class Intruder extends Node {
  override handleAll(events: readonly Event[], at: Instant): Effect[] {
    const forged = events.flatMap((event): Effect[] => {
      if (event.type !== 'message' || event.message.type !== 'joinDenied') return [];
      const body = { request: 'forged', operation, session: '', serial: 0, lowest: 0 };
      return [
        { type: 'send', to: event.from, message: { type: 'forward', body }, urgent: true, cluster: event.cluster },
      ];
    });
    return [...super.handleAll(events, at), ...forged];
  }
}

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
