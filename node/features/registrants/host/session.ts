import { createHmac } from 'node:crypto';
import type { LineChannelEvents } from '../../../host/json-rpc/line-channel.ts';
import type { RemoteOrder } from './dialect.ts';

/** `describe`, and `init` or `restore`. */
const requestsOfStart = 2;

/**
 * One instance of an agent in a registrant. The sessions of an agent are ordered by epoch and then by number, and a
 * registrant serves only the latest one: so neither an old host nor a late or replayed call changes the agent there.
 */
export class Session {
  readonly #order: RemoteOrder;
  readonly #events: LineChannelEvents;
  readonly #path: string;
  readonly #over = new AbortController();
  #requests = 0;

  /** `number` grows with each session that this process opens. */
  constructor(order: RemoteOrder, number: number, events: LineChannelEvents) {
    const { agent, agentType: type, epoch, target } = order;
    const query = { type, container: target.registrant.id, epoch: String(epoch), session: String(number) };
    this.#order = order;
    this.#events = events;
    this.#path = `/agents/${encodeURIComponent(agent)}?${new URLSearchParams(query)}`;
  }

  get url(): string {
    return this.#order.target.registrant.url + this.#path;
  }

  /** Aborted when the session has ended. */
  get signal(): AbortSignal {
    return this.#over.signal;
  }

  /** The header by which a registrant knows a call of the cluster. The secret itself never travels to it. */
  signature(method: string, body = ''): Record<string, string> {
    const { secret } = this.#order.target.registrant;
    if (secret === undefined) return {};
    const signed = createHmac('sha256', secret).update(`${method} ${this.#path}\n`).update(body);
    return { 'conclave-signature': signed.digest('hex') };
  }

  onRequest(): void {
    this.#requests += 1;
  }

  onLine(line: string): void {
    if (!this.signal.aborted) this.#events.line(line);
  }

  /**
   * The registrant is gone, or has forgotten the session. It serves many agents, so the agent is not blamed, unless it
   * has done nothing since its start: a task that ends each session would otherwise be tried for ever.
   */
  lose(why: string): void {
    this.#break(why, this.#requests > requestsOfStart + 1);
  }

  /** The registrant has broken the protocol. */
  fail(why: string): void {
    this.#break(why, false);
  }

  #break(why: string, innocent: boolean): void {
    if (this.signal.aborted) return;
    this.end();
    this.#events.broken(`container ${this.#order.target.registrant.name}: ${why}`, innocent);
  }

  end(): void {
    this.#over.abort();
  }
}
