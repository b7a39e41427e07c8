import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '../../../cli/client/client.ts';
import { callRoute } from '../../../cli/client/declared-routes.ts';
import { CallRefused, CommandRefused } from '../../../cli/output/command-error.ts';
import type { AnswerOf } from '../../../http/json/route-types.ts';
import type { AgentCheckpoint, Step } from '../host/opened-backup.ts';
import type { Output } from '../operations.ts';
import type { RestoreTarget } from '../restore/restore.ts';
import type { BackupSchedule } from '../state.ts';

const partBytes = 512 * 1024;
/** Checkpoints on their way at a time, so that they share the syncs of the disks. A larger one goes alone. */
const inFlight = { countFirst: 4, countMax: 32, bytesMax: 32 * 1024 * 1024 };
/** Nodes send again what has no answer after about this time, ms. So more slow requests would only add to their load. */
const promptMs = 500;
/** A request whose outcome is unknown is repeated so often. Each attempt has the client's own time limit. */
const attemptsMax = 4;
/** A checkpoint that no majority of replicas takes within this time is given up, ms. */
const storedWithinMs = 300_000;
/** The wait for the agents ends when none has started for this long, ms. */
const startsWithinMs = 10_000;
/** The same for the deletion of an abandoned restore's agents, ms. */
const deletesWithinMs = 60_000;
const lookEveryMs = 200;

export type RestoreJson = AnswerOf<'GET /api/v1/cluster/restore'>;

/** An agent that does not answer, with the reason. */
export interface Waiting {
  id: string;
  reason: string | null;
}

type Inactive = Waiting & { status: string };

/** The requests of a restore. Each may be repeated, so any node can take over from another. */
export class RestoreClient {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  status(agent?: string): Promise<RestoreJson> {
    return callRoute(this.#client, 'GET /api/v1/cluster/restore', { query: { agent } });
  }

  /** Resolves with the agents whose checkpoints are due. */
  async step(step: Step & Partial<RestoreTarget>): Promise<readonly string[]> {
    return (await repeated(() => this.#client.post<Output<'restoreAgents'>>('/restore/steps', step))).awaited;
  }

  /** The cluster first tries the store, as for any new schedule. */
  async schedule({ when, encrypt, ...rest }: BackupSchedule): Promise<void> {
    const times = 'cron' in when ? { cron: when.cron, time_zone: when.timeZone } : { every_ms: when.everyMs };
    await repeated(() => this.#client.put('/backups/schedule', { ...rest, ...times, unsafe_unencrypted: !encrypt }));
  }

  async send(id: string, agent: string, checkpoint: Uint8Array): Promise<void> {
    const path = `/restore/checkpoints/${encodeURIComponent(agent)}?id=${id}&total=${checkpoint.byteLength}`;
    const deadlineMs = performance.now() + storedWithinMs;
    for (let offset = 0; performance.now() < deadlineMs;) {
      const part = checkpoint.subarray(offset, offset + partBytes);
      const { next, stored } = await repeated(() =>
        this.#client.put<{ next: number; stored: boolean }>(`${path}&offset=${offset}`, part),
      );
      if (stored) return;
      offset = next;
    }
    throw new CommandRefused(`The nodes have not stored the state of ${agent}. See "conclave nodes".`);
  }

  /** Sends the awaited checkpoints, several at a time, and removes each from the set once it is stored. */
  async sendAll(id: string, all: AsyncIterable<AgentCheckpoint>, awaited: Set<string>, onStored: () => void) {
    const running = new Map<Promise<void>, number>();
    const failures: unknown[] = [];
    let window = inFlight.countFirst;
    const hasCapacity = (bytes: number): boolean =>
      running.size < window && running.values().reduce((sum, one) => sum + one, bytes) <= inFlight.bytesMax;
    try {
      for await (const { name, encoded } of all) {
        if (!awaited.has(name)) continue;
        const checkpoint = encoded();
        while (running.size > 0 && !hasCapacity(checkpoint.byteLength)) await Promise.race(running.keys());
        if (failures.length > 0) break;
        const sentMs = performance.now();
        const sending: Promise<void> = this.send(id, name, checkpoint)
          .then(() => {
            const isPrompt = performance.now() - sentMs < promptMs;
            window = isPrompt ? Math.min(inFlight.countMax, window + 1) : Math.max(2, window - 1);
            awaited.delete(name);
            onStored();
          })
          .catch((error) => void failures.push(error))
          .finally(() => running.delete(sending));
        running.set(sending, checkpoint.byteLength);
      }
    } finally {
      await Promise.all(running.keys());
    }
    if (failures.length > 0) throw failures[0];
  }

  /**
   * Waits while the agents, by default all, get their hosts. Resolves with those that do not run, such as agents that no node
   * can take. With `staysPaused`, a paused agent is as it should be.
   */
  async awaitStarts(
    agents: readonly string[] | undefined,
    { staysPaused = false, onLook }: { staysPaused?: boolean; onLook?: (left: number) => void } = {},
  ): Promise<Waiting[]> {
    const wanted = agents && new Set(agents);
    const query = agents?.length === 1 ? `ids=${encodeURIComponent(agents[0] ?? '')}` : 'limit=1000';
    let best = { left: Number.POSITIVE_INFINITY, atMs: 0 };
    for (;;) {
      const inactive = (await this.#inactive(query)).filter(({ id }) => wanted?.has(id) !== false);
      const coming = inactive.filter(({ status }) => status !== 'paused');
      if (coming.length < best.left) best = { left: coming.length, atMs: performance.now() };
      if (coming.length === 0 || performance.now() - best.atMs >= startsWithinMs)
        return (staysPaused ? coming : inactive).map(({ id, reason }) => ({ id, reason }));
      onLook?.(coming.length);
      await delay(lookEveryMs);
    }
  }

  /** Waits while the leader deletes the agents of an abandoned restore. */
  async awaitEmpty(): Promise<void> {
    let last = { contents: '', atMs: 0 };
    for (let { contents } = await this.status(); contents !== null; { contents } = await this.status()) {
      if (contents !== last.contents) last = { contents, atMs: performance.now() };
      if (performance.now() - last.atMs >= deletesWithinMs)
        throw new CommandRefused(
          `The restore is abandoned, but the cluster still has ${contents}. See "conclave nodes".`,
        );
      await delay(lookEveryMs);
    }
  }

  async #inactive(query: string): Promise<Inactive[]> {
    const inactive: Inactive[] = [];
    for (let after = ''; ;) {
      const page = await this.#client.get<{ agents: Inactive[]; next: string | null }>(
        `/agent-summaries?${query}&consistency=leader${after}`,
      );
      inactive.push(...page.agents.filter(({ status }) => status !== 'active'));
      if (page.next === null) return inactive;
      after = `&after=${encodeURIComponent(page.next)}`;
    }
  }
}

async function repeated<T>(request: () => Promise<T>): Promise<T> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof CallRefused && error.status === 504) || attempts === attemptsMax) throw error;
    }
  }
}
