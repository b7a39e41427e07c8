import { randomBytes } from 'node:crypto';
import type { FullAgent } from '../../http/json/views.ts';
import { pathOf } from '../client/agent-path.ts';
import type { Client } from '../client/client.ts';
import { CallRefused } from '../output/command-error.ts';

/** A type of its own, so that a run never changes the code of a user's type. */
const probeType = 'conclave-verify';
const source = 'export default { init: () => 0, handle: (count) => ({ state: count + 1, result: count + 1 }) };\n';

/** Thrown when the probe's count shows that a task was lost or took effect twice. */
export class WrongCount extends Error {}

/** The agent of one run. It answers each task with the number of its tasks so far. */
export class Probe {
  /** Random, so that two runs at the same time do not meet, and no agent of a user is deleted. */
  readonly name = `verify-${randomBytes(4).toString('hex')}`;
  readonly #client: Client;
  #count = 0;
  /** Whether a task has no answer. It may yet take effect, so it is sent again before any other. */
  #isOpen = false;

  constructor(client: Client) {
    this.#client = client;
  }

  async deploy(): Promise<void> {
    await this.#client.post('/agents/deploy', { agent_type: probeType, name: this.name, count: 1, source });
  }

  read(): Promise<FullAgent> {
    return this.#client.getFromLeader<FullAgent>(pathOf(this.name));
  }

  /** Sends the next task through `client`. Throws `WrongCount`, and the errors of `Client`. */
  async count(client: Client, withinMs: number): Promise<void> {
    if (!this.#isOpen) this.#count += 1;
    this.#isOpen = true;
    await this.repeat(client, withinMs);
    this.#isOpen = false;
  }

  /** Sends the last task again, which must get the same answer. */
  async repeat(client: Client, withinMs: number): Promise<void> {
    const task = { id: `count-${this.#count}`, payload: null, ttl_ms: Math.min(withinMs, 60_000) };
    const { result } = await client.post<{ result: unknown }>(pathOf(this.name, '/tasks'), task);
    if (result === this.#count) return;
    throw new WrongCount(`${this.name} has counted ${JSON.stringify(result)} tasks, and it was sent ${this.#count}`);
  }

  async move(node: string): Promise<void> {
    await this.#client.post(pathOf(this.name, '/migrate'), { target: node, wait: false });
  }

  /** Deletes the agent. Returns false if there was none. */
  async remove(): Promise<boolean> {
    try {
      await this.#client.delete(pathOf(this.name));
      return true;
    } catch (error) {
      if (error instanceof CallRefused && error.body.code === 'agentUnknown') return false;
      throw error;
    }
  }
}
