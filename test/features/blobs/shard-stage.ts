import { randomUUID } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { AgentHistory } from '../../../node/agents/hosting/agent-history.ts';
import { DraftRows } from '../../../node/agents/hosting/draft-rows.ts';
import { agentErrors } from '../../../node/agents/model/errors.ts';
import { blobLimits, blobsType } from '../../../node/features/blobs/protocol.ts';
import { Shard } from '../../../node/features/blobs/shard.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../node/kernel/model/errors.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import type { KeyRange } from '../../../node/lib/rows/rows.ts';
import { joined, noBytes, toBytes } from '../../../node/lib/text.ts';

/** Shards without a cluster. Their rows and states are what their steps make, and time moves by hand. */
export class ShardStage {
  readonly states = new Map<string, Uint8Array>();
  readonly rows = new Map<string, Overlay>();
  readonly shards = new Map<string, Shard>();
  readonly asked: Operation[] = [];
  /** Returns the outcome of an operation that is not to reach its shard. */
  intercept: (operation: Operation) => Promise<Outcome | undefined> | Outcome | undefined = () => undefined;
  references = async (): Promise<string[]> => [];
  readonly #drafts = new Map<string, DraftRows>();
  #nowMs = 0;
  readonly #timers = new Set<() => void>();

  readonly ask = async (operation: Operation): Promise<Outcome> => {
    this.asked.push(operation);
    return (await this.intercept(operation)) ?? (this.#perform(operation) as Outcome);
  };

  #perform(operation: Operation) {
    if (operation.type === 'query') {
      let outcome: unknown = refusal(agentErrors.agentUnknown(operation));
      this.shards.get(operation.agent)?.query(operation.question, (result) => (outcome = { ok: true, result }));
      return outcome;
    }
    if (operation.type !== 'task') {
      return { ok: true, result: [{ type: blobsType, agents: [...this.shards.keys()].map((id) => ({ id })) }] };
    }
    const { agent, task, payload } = operation;
    const { result, change, rows } = (this.shards.get(agent) ?? this.restart(agent)).run(task, payload);
    if (rows !== undefined) {
      applyBatch(rows, this.rows.get(agent) as Overlay);
      this.#drafts.get(agent)?.onRecorded();
    }
    if (change !== undefined) {
      const state = this.states.get(agent) ?? noBytes;
      if (change.previousLength !== state.byteLength) throw new RangeError('a change of another state');
      const [before, after] = [state.subarray(0, change.offset), state.subarray(change.offset + change.removed)];
      this.states.set(agent, joined([before, change.inserted, after]));
    }
    return { ok: true, result: { value: toBytes(JSON.stringify(result)) } };
  }

  /** Starts a shard from its state, in pieces that end within headers and within parts. */
  restart(agent: string): Shard {
    this.shards.get(agent)?.stop();
    const ports = {
      monotonicMs: () => this.#nowMs,
      later: (_: number, run: () => void) => {
        this.#timers.add(run);
        return () => void this.#timers.delete(run);
      },
      unique: randomUUID,
      ask: this.ask,
      references: () => this.references(),
    };
    const own = this.rows.getOrInsert(agent, new Overlay());
    // The draft reads below the byte of the space, which the rows here lack.
    const rows = {
      get: (key: string) => own.get(key.slice(1)),
      scan: ({ from, to }: KeyRange) =>
        own.scan({ from: from.slice(1), to: to.slice(1) }).map(({ key, value }) => ({ key: from[0] + key, value })),
    };
    const draft = new DraftRows({ rows, isLost: false } as AgentHistory);
    this.#drafts.set(agent, draft);
    const shard = new Shard(agent, draft, ports);
    const state = this.states.get(agent) ?? noBytes;
    for (let at = 0, size = 7; at < state.byteLength; at += size, size = (size * 31) % 9_973) {
      shard.restore(state.subarray(at, at + size));
    }
    shard.start();
    this.shards.set(agent, shard);
    return shard;
  }

  /** Runs the calls that shards have planned. Those that they plan in turn are left. */
  async runTimers(): Promise<void> {
    for (const run of [...this.#timers]) if (this.#timers.delete(run)) run();
    await nextTurn();
  }

  async sweep(times = 1): Promise<void> {
    for (let done = 0; done < times; done++) {
      this.#nowMs += blobLimits.sweepEveryMs;
      const due = [...this.#timers];
      this.#timers.clear();
      for (const run of due) run();
      while (this.#timers.size < due.length) await nextTurn();
    }
  }
}
