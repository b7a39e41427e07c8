import { isRaftMessage } from '../../../consensus/message.ts';
import type { Store } from '../../../node/host/runner/ports.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import { readLog } from '../../../node/kernel/log/log-records.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { toBytes, toJson } from '../../../node/lib/text.ts';
import { modules } from '../../../node/modules.ts';
import { Node } from '../../../node/node.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { idOf, profileOf } from './full-state.ts';
import type { Turns } from './turns.ts';

const cluster = 'cluster';
const [leaderId, followerId] = [idOf(0), 'follower'];
const entriesAtOnce = 1_000;
const roundsMax = 1_000_000;
const ignored = {
  applied: () => {},
  snapshotInstalled: () => {},
  leadershipChanged: () => {},
  leaderReady: () => {},
  siteLinked: () => {},
};

/** A whole node that has met the cluster, with the records of its store. */
export function startFollower(records: Map<string, Uint8Array>): Node {
  records.set(keys.cluster, toBytes(toJson(cluster)));
  const process = { id: followerId, start: 'start', profile: profileOf(followerId), at: { nowMs: 0, wallMs: 0 } };
  return new Node({ ...process, modules, records, rows: new MemoryRows(), join: [], expect: 0, random: () => 0.5 });
}

/**
 * The log of a leader without a disk, and a whole node with a real store as its learner. Time is virtual, and messages
 * arrive without being encoded.
 */
export class Pair {
  readonly leader: ReplicatedLog;
  /** While false, the messages to the follower are lost. */
  isConnected = false;
  /** Number of snapshots that the follower has installed. */
  installs = 0;
  readonly #context: Context;
  readonly #follower = startFollower(new Map());
  readonly #store: Store;
  readonly #turns: Turns;
  #inbox: Event[] = [{ type: 'connected', node: leaderId }];
  #wakeAtMs = 0;
  #hasLastChunk = false;

  constructor(store: Store, turns: Turns) {
    this.#store = store;
    this.#turns = turns;
    const settings = { ...defaultSettings };
    const context = { self: leaderId, start: 's', settings, out: new Outbox(), random: () => 0.5, nowMs: 0, wallMs: 0 };
    this.#context = context as unknown as Context;
    this.leader = new ReplicatedLog(this.#context, readLog(new Map()), ignored, modules);
    this.leader.foundCluster(cluster, [leaderId], () => {});
  }

  async found(): Promise<void> {
    await this.runUntil(() => this.leader.isReady());
    this.leader.changeConfiguration({ voters: [leaderId], learners: [followerId] });
  }

  /** Commits entries that leave the agents as they are. */
  async append(count: number): Promise<void> {
    const { raft, state } = this.leader;
    for (let left = count; left > 0; left -= entriesAtOnce) {
      for (let n = Math.min(left, entriesAtOnce); n > 0; n--)
        this.leader.propose({ kind: 'kvPut', key: 'key', value: new Uint8Array(1) });
      await this.runUntil(() => state.raftIndex === raft.lastIndex && (!this.isConnected || this.isFollowerCurrent));
    }
  }

  get isFollowerCurrent(): boolean {
    const { raft } = this.leader;
    return raft.progress().get(followerId)?.matchIndex === raft.lastIndex;
  }

  async runUntil(isDone: () => boolean): Promise<void> {
    for (let round = 0; round < roundsMax; round++) {
      const isSending = this.leader.raft.progress().get(followerId)?.state === 'snapshot';
      const hasWritten = await this.#turns.run(isSending ? 'send' : 'make', () => this.#lead());
      if (this.#inbox.length > 0 || this.#wakeAtMs <= this.#context.nowMs) await this.#follow(isSending);
      else if (isDone() && !hasWritten) return;
      else if (!hasWritten) this.#context.nowMs = Math.min(this.#wakeAtMs, this.leader.deadlineMs());
    }
    throw new Error('The two nodes never reach the expected state.');
  }

  /** Returns whether the leader wrote a batch. */
  #lead(): boolean {
    const { out } = this.#context;
    this.leader.tick();
    this.leader.flush();
    const effects = out.take();
    for (const effect of effects) {
      if (effect.type === 'persist') out.persisted(effect.id);
      if (effect.type !== 'send' || !this.isConnected) continue;
      const { message } = effect;
      this.#inbox.push({ type: 'message', from: leaderId, cluster, message });
      if (message.type !== 'snapshotChunk') continue;
      this.#hasLastChunk ||= message.body.offset + message.body.data.byteLength === message.body.length;
    }
    return effects.some(({ type }) => type === 'persist');
  }

  async #follow(isSending: boolean): Promise<void> {
    const { nowMs } = this.#context;
    const events: Event[] = this.#wakeAtMs <= nowMs ? [...this.#inbox, { type: 'wake' }] : this.#inbox;
    this.#inbox = [];
    const phase = this.#hasLastChunk ? 'install' : isSending ? 'receive' : 'other';
    const effects = await this.#turns.run(phase, () => this.#follower.handleAll(events, { nowMs, wallMs: nowMs }));
    for (const effect of effects) await this.#carryOut(effect, phase === 'other' ? phase : 'store');
  }

  async #carryOut(effect: Effect, phase: string): Promise<void> {
    if (effect.type === 'wakeAt') this.#wakeAtMs = effect.atMs;
    if (effect.type === 'send' && effect.to === leaderId && isRaftMessage(effect.message))
      this.leader.raft.receive(followerId, effect.message, this.#context.nowMs);
    if (effect.type === 'report' && effect.report.kind === 'logPassedOver') {
      this.installs += 1;
      this.#hasLastChunk = false;
    }
    if (effect.type !== 'persist') return;
    await this.#turns.run(phase, () => this.#store.write(effect.writes));
    this.#inbox.push({ type: 'persisted', id: effect.id });
  }
}
