import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '../../../cli/client/client.ts';
import { callRoute } from '../../../cli/client/declared-routes.ts';
import { CallRefused, CommandRefused } from '../../../cli/output/command-error.ts';
import type { AnswerOf } from '../../../http/json/route-types.ts';
import type { AgentPiece, Step } from '../host/opened-backup.ts';
import type { Output } from '../operations.ts';
import type { RestoreTarget } from '../restore/restore.ts';
import type { BackupSchedule } from '../state.ts';

/** Agents that wait for their replicas at a time, so that they share the syncs of the disks. */
const inFlight = { countFirst: 4, countMax: 32, bytesMax: 32 * 1024 * 1024 };
/** Nodes send again what has no answer after about this time, ms. So more slow requests would only add to their load. */
const promptMs = 500;
/** A request whose outcome is unknown is repeated so often. Each attempt has the client's own time limit. */
const attemptsMax = 4;
/** An agent whose rows get no further for this long is given up, ms. */
const stalledMs = 300_000;
/** Each change of the leader may lose the pieces of a large agent. The file is read so often to send them again. */
const readingsMax = 8;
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

/** Reads pieces from the file, from its beginning. */
export type ReadPieces = (options?: { copiedFlows: string | undefined }) => AsyncIterable<AgentPiece>;

interface UploadJson {
  next: string;
  copied_bytes: number;
  stored: boolean;
}

/** The progress of `sendAll`: the bytes of a piece that the cluster has now. */
type OnSent = (bytes: number) => void;

const notStored = (agent: string | undefined): CommandRefused =>
  new CommandRefused(`The nodes have not stored the state of ${agent}. See "conclave nodes".`);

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

  /**
   * Sends a piece until the leader has it, and after an agent's last one waits for the replicas. The answer may ask for
   * another piece than the next: for an earlier one after a change of the leader, for a later one after an interruption.
   */
  async #send(id: string, { name, piece, from, to, isLast }: AgentPiece): Promise<UploadJson> {
    const path = `/restore/checkpoints/${encodeURIComponent(name)}?id=${id}`;
    let best = { bytes: 0, atMs: performance.now() };
    for (let body = piece; performance.now() - best.atMs < stalledMs;) {
      const answer = await repeated(() => this.#client.put<UploadJson>(path, body));
      const { next, stored, copied_bytes: bytes } = answer;
      if (stored || (next !== from && !(isLast && next === to))) return answer;
      if (bytes !== best.bytes) best = { bytes, atMs: performance.now() };
      body = next === from ? piece : new Uint8Array();
    }
    throw notStored(name);
  }

  /** Sends the rows of the awaited agents, and removes each agent from the set once it is stored. */
  async sendAll(id: string, read: ReadPieces, awaited: Set<string>, onSent: OnSent): Promise<void> {
    for (let readings = 0; awaited.size > 0; readings++) {
      if (readings === readingsMax) throw notStored(awaited.values().next().value);
      await this.#sendOnce(id, read(), awaited, onSent);
    }
  }

  async #sendOnce(id: string, all: AsyncIterable<AgentPiece>, awaited: Set<string>, onSent: OnSent): Promise<void> {
    const running = new Map<Promise<void>, number>();
    const failures: unknown[] = [];
    let window = inFlight.countFirst;
    const hasCapacity = (bytes: number): boolean =>
      running.size < window && running.values().reduce((sum, one) => sum + one, bytes) <= inFlight.bytesMax;
    const store = (last: AgentPiece): void => {
      const sentMs = performance.now();
      const sending: Promise<void> = this.#send(id, last)
        .then(({ stored }) => {
          const isPrompt = performance.now() - sentMs < promptMs;
          window = isPrompt ? Math.min(inFlight.countMax, window + 1) : Math.max(2, window - 1);
          if (stored) awaited.delete(last.name);
          onSent(last.piece.length);
        })
        .catch((error) => void failures.push(error))
        .finally(() => running.delete(sending));
      running.set(sending, last.piece.length);
    };
    let next = '';
    try {
      for await (const one of all) {
        const { name, piece, from, isLast } = one;
        if (from === '') next = '';
        if (!awaited.has(name) || (next !== from && !isLast)) continue;
        while (running.size > 0 && !hasCapacity(piece.length)) await Promise.race(running.keys());
        if (failures.length > 0) break;
        if (isLast) store(one);
        else {
          ({ next } = await this.#send(id, one));
          onSent(piece.length);
        }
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
