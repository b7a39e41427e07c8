import { commandTaskId } from '../../../../node/agents/model/task.ts';
import {
  type BlobPlace,
  refOf,
  shardName,
  shardsMax,
  type WantedBlob,
} from '../../../../node/features/blobs/protocol.ts';
import type { ShardClient } from '../../../../node/features/blobs/shard-client.ts';
import { sourceOf } from '../../../../node/features/flows/model/manifest.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Violation } from '../../../engine/checker.ts';
import type { Random } from '../../../engine/random.ts';
import type { Participant } from '../../../harness/actor.ts';
import { deploymentOf, RetryingClient, retried, ttlMs } from '../../../world/clients.ts';
import { type Attempt, type Demand, demandOf, livingOutside, type Majority, noneWaits } from '../../../world/demand.ts';
import type { Ledger } from '../../../world/oracle/ledger.ts';
import type { World } from '../../../world/world.ts';
import type { BlobSettings } from '../settings.ts';
import { BlobRealm } from './blob-realm.ts';
import { KeptBlobs } from './checkers.ts';
import { BlobPrograms, type ReferrerTask, referrerType } from './programs.ts';

interface Content {
  /** A `ShardClient` takes the hash from its caller, so any name of that form serves. */
  hash: string;
  bytes: Uint8Array;
}

interface Surroundings {
  world: World;
  ledger: Ledger;
  /** Every sweep asks the agents of the run's flows, too. */
  flows: { agents: readonly string[] } | undefined;
}

type Done = (isDone: boolean) => void;

/** Large blobs cost time, so only two are pulled in fragments. */
const sizes = [300, 0, 1, 40, 41, 700, 2_000, 5_000, 70_000, 140_000];
const referrers = [`${referrerType}-1`, `${referrerType}-2`];
const shards = Array.from({ length: shardsMax }, (_, shard) => shardName(shard));
/** The log takes the version that referrers need only while no node is joining. */
const askedAgain = new Set([...retried, 'agentUnplaceable', 'commandInvalid'] as const);
const callsOfNodeMax = 4;
/** Factor by which the users wait longer once the faults are over. */
const thinkFactorAfterFaults = 3;
/** A write waits this long for each silent shard, ms. */
const silentMs = 30_000;
const lookEveryMs = 200;

function contentOf(size: number, number: number): Content {
  // The period is a prime, so that no two fragments are equal.
  const period = Uint8Array.from({ length: 251 }, (_, at) => at + number);
  return { hash: `b${number}`.padEnd(64, 'b'), bytes: new Uint8Array(Buffer.alloc(size, period)) };
}

/**
 * Users who write, hold and read blobs through any node, and refer to some of them for a while.
 *
 * Checks `eventually-blob-written`: the healed cluster takes a blob, also if shards are lost.
 *
 * Checks `eventually-blobs-collected`: in the end no shard has a blob that nothing refers to, unless an agent
 * with references is lost.
 */
export class BlobUsers implements Participant {
  readonly agents = [...shards, ...referrers];
  /** What the verdict shows. */
  readonly counts = { blobsWritten: 0, blobsRead: 0, blobsGone: 0 };
  entryNodes: readonly NodeId[] | undefined;
  readonly #world: World;
  readonly #ledger: Ledger;
  readonly #settings: BlobSettings;
  readonly #journals: readonly string[];
  readonly #random: Random;
  readonly #realm: BlobRealm;
  readonly #programs: BlobPrograms;
  readonly #client: RetryingClient;
  readonly #kept: KeptBlobs;
  readonly #contents = sizes.map(contentOf);
  /** The shard that acknowledged each hash last. */
  readonly #shards = new Map<string, number>();
  /** The hashes that no further referrer may refer to. */
  readonly #referring = new Set<string>();
  #areReferrersDeployed = false;
  #isStopped = false;
  /** The nodes of the calls that are under way. */
  readonly #calls: NodeId[] = [];
  /** The number of requests for referrers that are under way. */
  #requests = 0;
  #tasks = 0;
  #lastError = 'none';
  #isLost: (agent: string) => boolean = () => false;

  /** `code`: the bundle of `../code.ts`. */
  constructor({ world, ledger, flows }: Surroundings, settings: BlobSettings, code: string) {
    this.#journals = flows?.agents ?? [];
    this.#world = world;
    this.#ledger = ledger;
    this.#settings = settings;
    this.#random = world.random.fork('blobs');
    this.#realm = new BlobRealm(world, code);
    this.#realm.sweepTtlMs = settings.sweepTtlMs;
    this.#programs = new BlobPrograms(world, this.#realm, settings);
    this.#client = new RetryingClient({ world, random: this.#random, askedAgain, entryNodes: () => this.entryNodes });
    this.#kept = new KeptBlobs(settings.keptMs, () => world.nowMs);
  }

  /** The first content is the code of the referrers, so their type refers to it for good. */
  begin(untilMs: number): void {
    const { hash } = this.#contents[0] as Content;
    const source = sourceOf({ code: { blob: hash, runtime: 'node' }, flows: [{ name: 'kept' }] });
    this.#referring.add(hash);
    this.#ask({ ...deploymentOf(referrerType, referrers.length, 3), source }, () => {
      this.#areReferrersDeployed = true;
      this.#kept.referred(hash);
    });
    this.#next(untilMs);
  }

  /** Goes on until everything heals, since a bare majority may have lost shards and referrers. */
  #next(faultsEndMs: number): void {
    const world = this.#world;
    const random = this.#random;
    if (this.#isStopped) return;
    const pauseMsMax = this.#settings.everyMsMax * (world.nowMs < faultsEndMs ? 1 : thinkFactorAfterFaults);
    world.timeline.after(random.between(0, pauseMsMax), () => this.#next(faultsEndMs));
    const node = this.#anyNode();
    if (this.#calls.filter((busy) => busy === node).length >= callsOfNodeMax) return;
    const content = random.pick(this.#contents);
    const { hash } = content;
    const shard = this.#shards.get(hash);
    if (shard === undefined || random.chance(0.25)) this.#write(node, content);
    else if (random.chance(0.2)) this.#hold(node, random.chance(0.5) ? { hash } : { hash, shard });
    else this.#read(node, { hash, shard });
  }

  #anyNode(): NodeId {
    return this.#random.pick(this.entryNodes ?? this.#world.nodes);
  }

  #write(node: NodeId, { hash, bytes }: Content, done?: Done): void {
    const askedMs = this.#world.nowMs;
    const onWritten = (shard: number): void => {
      this.counts.blobsWritten += 1;
      this.#onTouched({ shard, hash }, askedMs);
    };
    this.#call(node, (client) => client.write(hash, bytes), onWritten, done);
  }

  #hold(node: NodeId, wanted: WantedBlob): void {
    const askedMs = this.#world.nowMs;
    const onMissing = this.#kept.sought(wanted);
    this.#call(
      node,
      (client) => client.hold(wanted),
      (shard) => (shard === undefined ? onMissing(node) : this.#onTouched({ ...wanted, shard }, askedMs)),
    );
  }

  #read(node: NodeId, { shard, hash }: BlobPlace, done?: Done): void {
    const place = { shard, hash };
    const written = this.#contents.find((content) => content.hash === hash) as Content;
    const onMissing = this.#kept.sought(place);
    const onRead = (bytes: Uint8Array | undefined): void => {
      this.counts[bytes === undefined ? 'blobsGone' : 'blobsRead'] += 1;
      if (bytes === undefined) onMissing(node);
      else this.#kept.read(node, place, bytes, written.bytes);
    };
    this.#call(node, (client) => client.read(place), onRead, done);
  }

  #call<T>(node: NodeId, method: (client: ShardClient) => Promise<T>, onValue: (value: T) => void, done?: Done): void {
    this.#calls.push(node);
    this.#realm.call(node, method, (settled) => {
      this.#calls.splice(this.#calls.indexOf(node), 1);
      if (settled.ok) onValue(settled.value);
      else this.#lastError = settled.message;
      done?.(settled.ok);
    });
  }

  // ---- references ----

  #onTouched(place: BlobPlace, askedMs: number): void {
    this.#kept.touched(place, askedMs);
    this.#shards.set(place.hash, place.shard);
    const mayRefer = this.#areReferrersDeployed && !this.#referring.has(place.hash);
    if (mayRefer && !this.#isStopped && this.#random.chance(0.3)) this.#refer(place);
  }

  /**
   * A referrer refers to the blob for a while, and may pass the reference on to the other. That happens only once: sweeps
   * follow each other so fast here that two in a row could miss a reference that keeps moving.
   */
  #refer(place: BlobPlace): void {
    const random = this.#random;
    const { hash } = place;
    const [first = '', second = ''] = random.shuffle([...referrers]);
    const tell = (agent: string, kind: ReferrerTask['kind'], then: () => void): void => {
      const payload = toBytes(JSON.stringify({ kind, blob: refOf(place) } satisfies ReferrerTask));
      this.#ask({ type: 'task', agent, task: commandTaskId(`keep${++this.#tasks}`), payload, ttlMs }, then);
    };
    // The references that are left when the users stop stay for the last reads.
    const later = (run: () => void): void => {
      const afterMs = random.between(0, 4 * this.#settings.keptMs);
      this.#world.timeline.after(afterMs, () => this.#isStopped || run());
    };
    const release = (agent: string) => (): void => {
      this.#kept.released(hash);
      tell(agent, 'release', () => this.#referring.delete(hash));
    };
    const passOn = (): void => tell(second, 'refer', () => tell(first, 'release', () => later(release(second))));
    this.#referring.add(hash);
    tell(first, 'refer', () => {
      this.#kept.referred(hash);
      later(random.chance(0.5) ? passOn : release(first));
    });
  }

  #ask(operation: Operation, then: () => void): void {
    this.#requests += 1;
    this.#client.askWhile(
      () => !this.#programs.areSweepsOver,
      operation,
      (outcome) => {
        if (!outcome.ok) throw new Violation('flows', `a ${operation.type} was refused: ${outcome.error.message}`);
        this.#requests -= 1;
        then();
      },
    );
  }

  // ---- end of the run ----

  /** A bare majority takes a blob also without its shards, if it can place a new one and has the time to try them. */
  lastDemands({ nodes, canRun }: Majority): Demand[] {
    const isOwed = (): boolean =>
      livingOutside(this.#ledger, nodes).length === 0 &&
      canRun(shardName(shardsMax - 1)) &&
      this.#existingShards().filter((shard) => !canRun(shard)).length <= 3;
    return [this.#demandOfWrite(isOwed)];
  }

  finish(withinMs: number, isLost: (agent: string) => boolean): void {
    this.#isStopped = true;
    this.#isLost = isLost;
    // On a slow network no sweep might ever get all answers in the short time.
    this.#realm.sweepTtlMs = undefined;
    const writeMs = withinMs + 2 * silentMs * this.#existingShards().filter(isLost).length;
    this.#await(this.#demandOfWrite(), writeMs, 'eventually-blob-written');
    // A sweep removes nothing while an agent with references is silent.
    const canSweep = (): boolean => ![...referrers, ...this.#journals].some(isLost);
    const garbage = (): string | undefined => (canSweep() ? this.#garbage() : undefined);
    this.#await(noneWaits(garbage), writeMs + withinMs, 'eventually-blobs-collected');
    this.#programs.areSweepsOver = true;
  }

  /** The blobs that are still referred to must be readable. */
  judge(withinMs: number): void {
    for (const place of this.#kept.owed) {
      const isOwed = (): boolean => !this.#isLost(shardName(place.shard));
      const attempt: Attempt = (done) => this.#read(this.#anyNode(), place, done);
      this.#await(demandOf(`the blob ${refOf(place)} is read`, attempt, isOwed), withinMs, this.#kept.name);
    }
  }

  #demandOfWrite(isOwed?: () => boolean): Demand {
    const attempt: Attempt = (done) => this.#write(this.#anyNode(), this.#random.pick(this.#contents), done);
    return demandOf('a blob is written', attempt, isOwed);
  }

  #garbage(): string | undefined {
    if (this.#calls.length + this.#requests > 0) return 'a request for a blob or a reference is open';
    for (const shard of this.#existingShards().filter((each) => !this.#isLost(each))) {
      const hashes = this.#programs.hashesOf(shard);
      const what = hashes === undefined ? `${shard} does not run` : this.#kept.garbageIn(shard, hashes);
      if (what !== undefined) return what;
    }
    return undefined;
  }

  #existingShards(): string[] {
    return shards.filter((shard) => this.#ledger.agents.has(shard));
  }

  #await(demand: Demand, withinMs: number, checker: string): void {
    const world = this.#world;
    const endMs = world.nowMs + withinMs;
    while (!demand.isMet()) {
      if (world.nowMs >= endMs) {
        const text = `still open after ${withinMs} ms: ${demand.what}; the last error of a client: ${this.#lastError}`;
        throw world.failure(text, new Violation(checker, text));
      }
      world.runFor(lookEveryMs);
    }
  }
}
