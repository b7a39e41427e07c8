import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { FullAgent, nodeJson } from '../../http/json/views.ts';
import { pathOf } from '../client/agent-path.ts';
import type { Client, ClientOptions } from '../client/client.ts';
import type { Fleet } from '../local-cluster/fleet.ts';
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

export type NodeJson = ReturnType<typeof nodeJson>;

export interface Verdict {
  result: 'ok' | 'warning' | 'failed' | 'skipped';
  /** What was found, or why the phase does not apply. */
  text: string;
  /** What to do about a warning or a failure. */
  advice?: string;
  /** Whether the later phases make no sense after this failure. */
  isFatal?: boolean;
  /** Whether this failure means that no node answers, or none knows a leader. */
  isUnreachable?: boolean;
}

/** What the phases of one run have found out and changed. */
export interface Trial {
  readonly options: ClientOptions & { withFailures: boolean };
  /** Time limit for each thing that a phase waits for. */
  readonly withinMs: number;
  readonly signal: AbortSignal;
  /** The nodes that `up` made; none for a cluster that was named by its addresses. */
  fleet?: Fleet;
  /** After the phase `addresses`, the client asks only nodes that answered. */
  client?: Client;
  /** Why nothing may be deployed, if that is so. */
  readOnly?: string;
  nodes: NodeJson[];
  /** Addresses of the members that this machine can talk to. */
  entries: string[];
  hasFailed: boolean;
  /** The agent of the run, from its deployment to its deletion. */
  probe?: Probe | undefined;
  /** The node that was killed and is not known to be back. */
  killed?: string | undefined;
}

export interface Phase {
  name: string;
  run(trial: Trial): Promise<Verdict>;
  /** What to do when `run` throws. */
  advice(trial: Trial): string;
  /** Whether the later phases make no sense when `run` throws. */
  isVital?: boolean;
}

export const ok = (text: string): Verdict => ({ result: 'ok', text });
export const skipped = (text: string): Verdict => ({ result: 'skipped', text });
export const warning = (text: string, advice: string): Verdict => ({ result: 'warning', text, advice });
export const failed = (text: string, advice: string): Verdict => ({ result: 'failed', text, advice });

export function clientOf({ client }: Trial): Client {
  if (client === undefined) throw new Error('no node was reached');
  return client;
}

/** Returns a command in quotes, with the name of the cluster where the user has to give it. */
export function commandOf({ options: { name }, fleet }: Trial, words: string): string {
  return `"conclave ${words}${fleet === undefined || name === 'conclave' ? '' : ` --name ${name}`}"`;
}

const itemsNamedMax = 5;

/** Joins the first items and counts the others, so that a verdict stays short in a large cluster. */
export function someOf(items: readonly string[], separator = ', '): string {
  const more = items.length - itemsNamedMax;
  return items.slice(0, itemsNamedMax).join(separator) + (more > 0 ? ` and ${more} more` : '');
}

const pollMs = 100;

/** Reads until `isDone` accepts the value or the time is over, and returns the last value. Throws when interrupted. */
export async function settled<T>(
  read: () => Promise<T>,
  isDone: (value: T) => boolean,
  { withinMs, signal }: { withinMs: number; signal?: AbortSignal },
): Promise<T> {
  const deadlineMs = performance.now() + withinMs;
  for (;;) {
    signal?.throwIfAborted();
    const startedMs = performance.now();
    const value = await read();
    if (isDone(value) || performance.now() >= deadlineMs) return value;
    // A reading that is slow, as in a large cluster, is repeated less often.
    await delay(Math.max(pollMs, performance.now() - startedMs), undefined, { signal });
  }
}
