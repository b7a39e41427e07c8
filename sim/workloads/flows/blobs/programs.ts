import type { StateChange } from '../../../../node/agents/model/state-change.ts';
import { blobsType } from '../../../../node/features/blobs/protocol.ts';
import type { Shard } from '../../../../node/features/blobs/shard.ts';
import { ShardState } from '../../../../node/features/blobs/shard.ts';
import type { Answers } from '../../../../node/features/flows/model/requests.ts';
import { fromBytes, joined, noBytes, reasonBytes, toBytes } from '../../../../node/lib/text.ts';
import type { Answer, Program, ProgramHost, Running } from '../../../engine/program.ts';
import type { World } from '../../../world/world.ts';
import type { BlobSettings } from '../settings.ts';
import type { BlobRealm } from './blob-realm.ts';

export const referrerType = 'referrer';

export interface ReferrerTask {
  kind: 'refer' | 'release';
  blob: string;
}

/** Keeps references in its state, and lists them as a journal does. */
const referrer: Program = {
  start(_context, state = toBytes('[]')) {
    const blobs = new Set(JSON.parse(fromBytes(state)) as string[]);
    return {
      state,
      endures: true,
      handle(payload) {
        const { kind, blob } = JSON.parse(fromBytes(payload)) as ReferrerTask;
        if (kind === 'refer') blobs.add(blob);
        else blobs.delete(blob);
        return { ok: true, value: toBytes('null'), state: toBytes(JSON.stringify([...blobs])) };
      },
      query: (_question, answer) =>
        answer(toBytes(JSON.stringify({ blobs: [...blobs], isLast: true } satisfies Answers['blobs']))),
    };
  },
};

/** Does for one shard what `node-code-runner.ts` does in a live node. */
class ShardInstance implements Running {
  readonly state: Uint8Array;
  readonly endures = true;
  readonly #shard: Shard;
  /** The state before `#changes`, which are applied only when the checker needs them. */
  #stored: Uint8Array;
  readonly #changes: StateChange[] = [];

  /** `cut`: a live node restores a state in pieces, which end in the middle of a part. */
  constructor(shard: Shard, state: Uint8Array, cut: number) {
    this.state = state;
    this.#stored = state;
    this.#shard = shard;
    for (const piece of [state.subarray(0, cut), state.subarray(cut)]) shard.restore(piece);
    shard.start();
  }

  handle(payload: Uint8Array, _cancelled?: boolean, task = ''): Answer {
    const { state } = this;
    const step = this.#shard.run(task, payload);
    if (step.refusal !== undefined) return { ok: false, value: reasonBytes(step.refusal), state };
    const change = step.change && { ...step.change, inserted: new Uint8Array(step.change.inserted) };
    if (change) this.#changes.push(change);
    return { ok: true, value: toBytes(JSON.stringify(step.result)), state, change };
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    this.#shard.query(question, (bytes) => answer(new Uint8Array(bytes)));
  }

  stop(): void {
    this.#shard.stop();
  }

  /** The hashes in the replicated state, incomplete blobs included. They come from its changes, not from the shard's memory. */
  hashes(): string[] {
    for (const { offset, removed, inserted } of this.#changes.splice(0))
      this.#stored = joined([this.#stored.subarray(0, offset), inserted, this.#stored.subarray(offset + removed)]);
    const read = new ShardState();
    read.restore(this.#stored);
    read.endRestore();
    return [...read.blobs.keys()];
  }
}

/** The code of shards and referrers in one world. */
export class BlobPrograms {
  /** Sweeps go on for as long as a shard has a blob, so the end of a run stops them. */
  areSweepsOver = false;
  readonly #world: World;
  /** The instance that was started last, by node and agent. */
  readonly #instances = new Map<string, ShardInstance>();

  constructor(
    world: World,
    realm: BlobRealm,
    { keptMs, sweepEveryMs, blobsOfShardMax }: Omit<BlobSettings, 'everyMsMax'>,
  ) {
    this.#world = world;
    world.install(referrerType, referrer);
    world.install(blobsType, {
      start: ({ agent, random }, state = noBytes, _change, host) => {
        const { node, later } = host as ProgramHost;
        const process: ProgramHost = { node, later: (ms, run) => later(ms, () => this.areSweepsOver || run()) };
        const shard = realm.createShard(agent, process, { keptMs, sweepEveryMs, blobsOfShardMax });
        const instance = new ShardInstance(shard, state, Math.floor(random() * state.byteLength));
        this.#instances.set(`${node} ${agent}`, instance);
        return instance;
      },
    });
  }

  /** The blobs in the state of a shard; undefined while it runs nowhere. */
  hashesOf(shard: string): string[] | undefined {
    const running = this.#world.instances().filter(({ agent }) => agent === shard);
    const instances = running.flatMap(({ node }) => this.#instances.get(`${node} ${shard}`) ?? []);
    return instances.length === 0 ? undefined : instances.flatMap((instance) => instance.hashes());
  }
}
