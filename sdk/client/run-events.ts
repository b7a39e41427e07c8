import { type Connection, pause } from './connection.ts';
import { ConclaveError, refusalOf } from './errors.ts';
import { backoffMs, isRetried, type Nodes } from './nodes.ts';
import type { RunEvent } from './wire.ts';

/** Positions count the events of a run from 1. */
export type PositionedEvent = RunEvent & { position: number };

interface ServerEvent {
  id: string;
  event: string;
  data: string;
}

/** A node that is cut off from the cluster still sends heartbeats. After so many silences of them, another is asked. */
const idleSilences = 4;
const eventLengthMax = 1024 * 1024;

/** Reads server-sent events (WHATWG HTML, section 9.2.6). A heartbeat gives an event without a name. */
async function* serverEvents(connection: Connection, silenceMs: number): AsyncGenerator<ServerEvent> {
  let rest = '';
  for (let text = await connection.read(silenceMs); text !== undefined; text = await connection.read(silenceMs)) {
    const blocks = (rest + text).split(/\r?\n\r?\n/);
    rest = blocks.pop() ?? '';
    if (rest.length > eventLengthMax) throw new Error(`${connection.node} sent an event without an end`);
    for (const block of blocks) {
      const lines = block.split(/\r?\n/);
      const field = (name: string): string =>
        lines.flatMap((line) => (line.startsWith(`${name}:`) ? [line.slice(name.length + 1).trim()] : [])).join('\n');
      yield { id: field('id'), event: field('event'), data: field('data') };
    }
  }
}

/** The events of a run behind a position, each once and in order, from whatever node answers. */
export async function* followRun(
  nodes: Nodes,
  path: string,
  after: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<PositionedEvent, void, undefined> {
  let position = after;
  let heardMs = performance.now();
  for (let failures = 0; ; failures++) {
    const connection = await nodes.stream({ method: 'GET', path: `${path}/events?after=${position}`, signal });
    let failure: unknown = new Error(`the stream of ${connection.node} ended early`);
    let newsMs = performance.now();
    let count = 0;
    try {
      for await (const { id, event, data } of serverEvents(connection, nodes.silenceMs)) {
        if (event === 'over') return;
        if (event === 'error') throw refusalOf(JSON.parse(data).status, data, connection.node);
        if (Number(id) > position + 1) throw new Error(`${connection.node} skipped the event ${position + 1}`);
        if (Number(id) === position + 1) {
          yield { ...(JSON.parse(data) as RunEvent), position: ++position };
          signal?.throwIfAborted();
          newsMs = performance.now();
        }
        // The greeting alone does not show that the stream works.
        if (id !== '' || ++count > 1) [heardMs, failures] = [performance.now(), 0];
        if (nodes.addresses.length > 1 && performance.now() - newsMs > idleSilences * nodes.silenceMs) break;
      }
    } catch (error) {
      // A token that has expired meanwhile is renewed by the next request, or refused there.
      if (error instanceof ConclaveError && !isRetried(error) && error.status !== 401) throw error;
      failure = error;
    } finally {
      connection.close();
    }
    signal?.throwIfAborted();
    if (failures > 0 && performance.now() - heardMs > nodes.timeoutMs)
      throw nodes.unreachable({ method: 'GET' }, failure);
    nodes.leave(connection.node);
    await pause(backoffMs(failures), signal);
  }
}
