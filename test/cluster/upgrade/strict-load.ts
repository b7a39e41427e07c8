import { setTimeout as delay } from 'node:timers/promises';

const answerWithinMs = 60_000;
const roundsMax = 20;
const roundPauseMs = 100;

export interface Tally {
  acknowledged: number;
  /** Tasks that a node answered with anything but success, or that no node answered. */
  refused: string[];
  /** Acknowledged tasks that an agent's next answer did not count, or counted twice. */
  miscounted: string[];
  /** The longest time from sending a task to its answer. */
  longestMs: number;
}

/**
 * One client for each `trading` agent, which never repeats a task that a node has refused. Like a load balancer, it sends
 * to all nodes in turn, and gives a task to the next node under the same id only if the connection fails.
 */
export class StrictLoad {
  readonly #tally: Tally = { acknowledged: 0, refused: [], miscounted: [], longestMs: 0 };
  readonly #admins: readonly string[];
  readonly #token: string;
  readonly #clients: Promise<void>[];
  #isOver = false;

  constructor(admins: readonly string[], token: string, agents: readonly string[], perSecond: number) {
    this.#admins = admins;
    this.#token = token;
    const periodMs = (1_000 * agents.length) / perSecond;
    const symbol = `S${Date.now().toString(36).toUpperCase()}`;
    this.#clients = agents.map(async (agent, at) => {
      await delay((at * periodMs) / agents.length);
      await this.#client(agent, symbol, at, periodMs);
    });
  }

  /** Sends one more task to each agent, whose answer shows that the agent has all earlier ones. */
  async end(): Promise<Tally> {
    this.#isOver = true;
    await Promise.all(this.#clients);
    return this.#tally;
  }

  async #client(agent: string, symbol: string, first: number, periodMs: number): Promise<void> {
    const tally = this.#tally;
    let expected: number | undefined = 1;
    for (let turn = 0, isLast = false; !isLast; turn++) {
      isLast = this.#isOver;
      const id = `${symbol}-${turn}`;
      const sentMs = performance.now();
      const { status, text } = await this.#send(agent, { id, payload: { symbol, price: 39.81 } }, first + turn);
      const tookMs = performance.now() - sentMs;
      tally.longestMs = Math.max(tally.longestMs, tookMs);
      if (status === 200) {
        const { count } = (JSON.parse(text) as { result: { count: number } }).result;
        if (count !== (expected ?? count)) tally.miscounted.push(`${agent} ${id}: ${count}, not ${expected}`);
        tally.acknowledged += 1;
        expected = count + 1;
      } else {
        tally.refused.push(`${agent} ${id}: ${status} ${text}`);
        expected = undefined;
      }
      if (!isLast) await delay(Math.max(0, periodMs - tookMs));
    }
  }

  async #send(agent: string, task: object, first: number): Promise<{ status: number; text: string }> {
    const { length } = this.#admins;
    let text = '';
    for (let tries = 0; tries < roundsMax * length; tries++) {
      try {
        const answer = await fetch(`${this.#admins[(first + tries) % length]}/api/v1/cluster/agents/${agent}/tasks`, {
          method: 'POST',
          headers: { authorization: `Bearer ${this.#token}`, 'content-type': 'application/json' },
          body: JSON.stringify(task),
          signal: AbortSignal.timeout(answerWithinMs),
        });
        return { status: answer.status, text: await answer.text() };
      } catch (error) {
        text = String(error);
        if ((error as Error).name === 'TimeoutError') break;
        if (tries % length === length - 1) await delay(roundPauseMs);
      }
    }
    return { status: 0, text };
  }
}
