import { expect, test } from 'vitest';
import { ReplicaStore } from '../../../node/agents/replication/replica-store.ts';
import { Replication } from '../../../node/agents/replication/replication.ts';
import { restore } from '../../../node/agents/replication/restored.ts';
import { StateBytes } from '../../../node/agents/replication/state-bytes.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { SendWindows } from '../../../node/kernel/wire/flow-control.ts';
import type { MessageOf } from '../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../node/lib/text.ts';
import { nodeContext } from '../../kernel/node-context.ts';

const statePartBytes = 8;
/** So many parts that the replica checks only one such offer in a turn. */
const largeBytes = 520 * statePartBytes;
const smallBytes = 20 * statePartBytes;
const bytesPerTick = 100 * statePartBytes;
const settings = {
  ...defaultSettings,
  statePartBytes,
  stateInlineBytes: 10,
  stateChunkBytes: 10 * statePartBytes,
  // The replica doubles this limit, since each answer takes a tick.
  stateFetchBytesMax: bytesPerTick / 2,
  // As in production, the capacity is that of two of the largest states.
  copyingBytesMax: 2 * largeBytes,
};

/** The agents of the host n1 copy their states to the replica n2, over a connection of limited bandwidth. */
class Crowd {
  readonly #host = nodeContext({ self: 'n1', settings });
  readonly #context = nodeContext({ self: 'n2', settings });
  readonly #replicaStore = new ReplicaStore(this.#context, restore(new Map()), () => false);
  readonly #replications = new Map<string, Replication>();
  readonly #fetches: MessageOf<'stateFetch'>[] = [];
  /** The most bytes that were on their way to the replica at one time. */
  copyingBytesMax = 0;
  /** While this is set, an agent with a small state has a whole new one as soon as its last one is stored. */
  isBusy = true;

  add(agent: string, bytes: number): void {
    const stepAt = (sequence: number) => {
      const parts = Array.from({ length: bytes / statePartBytes }, (_, at) => `${sequence}:${at}`.padEnd(8));
      return { sequence, state: StateBytes.of(toBytes(parts.join('')), statePartBytes) };
    };
    let newest = stepAt(1);
    const windows = { stepWindows: new SendWindows(this.#host), offerWindows: new SendWindows(this.#host) };
    const replication = new Replication({
      context: this.#host,
      replicaStore: { later: (_key, _parts, run) => run(), ...windows } as ReplicaStore,
      agent,
      epoch: 1,
      holders: ['n2'],
      source: { newest: () => newest, all: () => [], resultsFrom: () => 0, after: () => undefined },
      onProgress: () => {
        if (this.isBusy && bytes === smallBytes) newest = stepAt(newest.sequence + 1);
      },
      onDeposed: () => {},
    });
    this.#replications.set(agent, replication);
  }

  /** The agents of which the replica has acknowledged no state. */
  get uncopied(): string[] {
    return [...this.#replications].flatMap(([agent, each]) => (each.ackedBy('n2') < 0 ? agent : []));
  }

  runUntil(condition: () => boolean, ticksMax: number): void {
    for (let ticks = 0; ticks < ticksMax && !condition(); ticks++) this.#tick();
  }

  #tick(): void {
    this.#host.nowMs += settings.tickMs;
    this.#context.nowMs += settings.tickMs;
    for (const replication of this.#replications.values()) replication.pump();
    this.#replicaStore.tick();
    this.#deliver();
    const stored = [...this.#replicaStore.agents()].map(
      (agent) => this.#replicaStore.storedStep(agent)?.state.length ?? 0,
    );
    const copying = stored.reduce((rest, bytes) => rest - bytes, this.#replicaStore.keptBytes);
    this.copyingBytesMax = Math.max(this.copyingBytesMax, copying);
    for (const fetch of this.#fetches.splice(0)) {
      const pieces = this.#replications.get(fetch.agent)?.onFetch('n2', fetch);
      if (pieces !== undefined) this.#replicaStore.onPieces('n1', pieces);
    }
    this.#deliver();
  }

  /** Completes the writes and delivers the offers. Requests for parts wait for the next tick. */
  #deliver(): void {
    const { out } = this.#context;
    for (let effects = out.take(); effects.length > 0; effects = out.take()) {
      for (const effect of effects) {
        if (effect.type === 'persist') out.persisted(effect.id);
        if (effect.type === 'send' && effect.message.type === 'stateFetch') this.#fetches.push(effect.message.body);
      }
    }
    for (const effect of this.#host.out.take()) {
      if (effect.type !== 'send' || effect.message.type !== 'stateOffer') continue;
      const offer = effect.message.body;
      this.#replicaStore.offer('n1', offer, (answer) =>
        this.#replications.get(offer.agent)?.onReplicated('n2', answer),
      );
    }
  }
}

test('a node copies 150 large states within its capacity, and 150 busy agents with small ones cannot keep them out', () => {
  const crowd = new Crowd();
  const count = 150;
  for (let at = 0; at < count; at++) crowd.add(`small-${at}`, smallBytes);
  crowd.runUntil(() => crowd.uncopied.length === 0, (2 * count * smallBytes) / bytesPerTick);
  expect(crowd.uncopied).toEqual([]);

  crowd.add('large-0', largeBytes);
  const ticksOfLarge = largeBytes / bytesPerTick;
  // All copies share the bandwidth equally, and half of the capacity is left to small ones.
  const sharing = 1 + largeBytes / smallBytes;
  crowd.runUntil(() => !crowd.uncopied.includes('large-0'), 2 * sharing * ticksOfLarge);
  expect(crowd.uncopied).not.toContain('large-0');

  for (let at = 1; at < count; at++) crowd.add(`large-${at}`, largeBytes);
  crowd.runUntil(() => crowd.uncopied.length < count - 2, 4 * sharing * ticksOfLarge);
  expect(crowd.uncopied.length).toBeLessThan(count - 2);

  // The rest is copied without the load, which keeps the test short.
  crowd.isBusy = false;
  crowd.runUntil(() => crowd.uncopied.length === 0, 1.5 * count * ticksOfLarge);
  expect(crowd.uncopied).toEqual([]);
  expect(crowd.copyingBytesMax).toBeLessThanOrEqual(settings.copyingBytesMax);
});
