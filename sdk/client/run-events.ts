import type { Failover } from './failover.ts';
import type { RunEvent } from './wire.ts';

/** Positions count the events of a run from 1. */
export type PositionedEvent = RunEvent & { position: number };

/** A node that is cut off from the cluster still sends heartbeats. After so many silences of them, another is asked. */
const idleSilences = 4;

/** The events of a run behind a position, each once and in order, from whatever node answers. */
export function followRun(
  nodes: Failover,
  path: string,
  after: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<PositionedEvent, void, undefined> {
  let position = after;
  /** Since when the connection has brought nothing new. */
  let idleSinceMs: number | undefined;
  return nodes.events(
    () => {
      idleSinceMs = undefined;
      return { method: 'GET', path: `${path}/events?after=${position}`, signal };
    },
    ({ id, data }, node) => {
      if (Number(id) > position + 1) throw new Error(`${node} skipped the event ${position + 1}`);
      if (Number(id) === position + 1) {
        idleSinceMs = undefined;
        return { ...(JSON.parse(data) as RunEvent), position: ++position };
      }
      idleSinceMs ??= performance.now();
      const isIdle = performance.now() - idleSinceMs > idleSilences * nodes.silenceMs;
      if (isIdle && nodes.addresses.length > 1) throw new Error(`${node} has had no event for long`);
      return undefined;
    },
  );
}
