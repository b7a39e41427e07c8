import type { Effect } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import { encodeOperation } from '../../node/kernel/interface/operation-codec.ts';
import { type Instant, Node } from '../../node/node.ts';
import { joinKeys } from './credentials.ts';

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
