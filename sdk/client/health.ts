import { Connection, type Fetch, pause } from './connection.ts';

const intervalMs = 1_000;

/** Tells a frozen node from a slow task, since both send nothing. */
export class HealthChecks {
  readonly #fetch: Fetch;
  /** By node: the calls that wait there share one check. */
  readonly #running = new Map<string, Promise<boolean>>();

  constructor(fetch: Fetch) {
    this.#fetch = fetch;
  }

  /** Gives the connection up when its node does not answer a check in time. Ends when the connection is closed. */
  async watch(connection: Connection, withinMs: number): Promise<void> {
    const { node, closed } = connection;
    try {
      do await pause(intervalMs, closed);
      while (!(await this.#isFrozen(node, withinMs)));
      connection.giveUp(`${node} did not answer a health check`);
    } catch {
      // The connection was closed during a pause.
    }
  }

  #isFrozen(node: string, withinMs: number): Promise<boolean> {
    const check = this.#running.get(node) ?? this.#check(node, withinMs).finally(() => this.#running.delete(node));
    this.#running.set(node, check);
    return check;
  }

  /** Only silence counts: a proxy may refuse the path, and a node that stops still answers the requests that it has. */
  async #check(node: string, withinMs: number): Promise<boolean> {
    const check = new Connection(node, undefined);
    await check
      .open(this.#fetch, '/health/live', { method: 'GET', headers: {} }, withinMs)
      .then(() => check.readAll(withinMs))
      .catch(() => {});
    check.close();
    return check.isSilent;
  }
}
