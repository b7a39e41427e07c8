import type { CodeRows } from '../../../../node/agents/model/code-rows.ts';
import { blobsType } from '../../../../node/features/blobs/protocol.ts';
import type { Shard } from '../../../../node/features/blobs/shard.ts';
import { hashesIn } from '../../../../node/features/blobs/shard.ts';
import type { Answers } from '../../../../node/features/flows/model/requests.ts';
import { fromBytes, noBytes, reasonBytes, toBytes } from '../../../../node/lib/text.ts';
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
  readonly state = noBytes;
  readonly endures = true;
  readonly rows: CodeRows;
  readonly #shard: Shard;

  constructor(shard: Shard, rows: CodeRows) {
    this.rows = rows;
    this.#shard = shard;
    shard.start();
  }

  handle(payload: Uint8Array, _cancelled?: boolean, task = ''): Answer {
    const { state } = this;
    const { refusal, result, rows } = this.#shard.run(task, payload);
    if (refusal !== undefined) return { ok: false, value: reasonBytes(refusal), state };
    return { ok: true, value: toBytes(JSON.stringify(result)), state, rows };
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    this.#shard.query(question, (bytes) => answer(new Uint8Array(bytes)));
  }

  stop(): void {
    this.#shard.stop();
  }
}

/** The code of shards and referrers in one world. */
export class BlobPrograms {
  /** Sweeps go on for as long as a shard has a blob, so the end of a run stops them. */
  areSweepsOver = false;
  readonly #world: World;
  /** The instance that was started last, by node and agent. */
  readonly #instances = new Map<string, ShardInstance>();

  constructor(world: World, realm: BlobRealm, { keptMs, sweepEveryMs }: Omit<BlobSettings, 'everyMsMax'>) {
    this.#world = world;
    world.install(referrerType, referrer);
    world.install(blobsType, {
      start: ({ agent, rows }, _state, _change, host) => {
        const { node, later } = host as ProgramHost;
        const process: ProgramHost = { node, later: (ms, run) => later(ms, () => this.areSweepsOver || run()) };
        const shard = realm.createShard(agent, rows as CodeRows, process, { keptMs, sweepEveryMs });
        const instance = new ShardInstance(shard, rows as CodeRows);
        this.#instances.set(`${node} ${agent}`, instance);
        return instance;
      },
    });
  }

  /** The blobs in the rows of a shard; undefined while it runs nowhere. */
  hashesOf(shard: string): string[] | undefined {
    const running = this.#world.instances().filter(({ agent }) => agent === shard);
    const instances = running.flatMap(({ node }) => this.#instances.get(`${node} ${shard}`) ?? []);
    return instances.length === 0 ? undefined : instances.flatMap((instance) => hashesIn(instance.rows).toArray());
  }
}
