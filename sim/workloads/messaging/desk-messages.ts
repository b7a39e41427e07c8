import type { Address } from '../../../node/agents/model/mailbox.ts';
import { kindOf } from '../../../node/agents/model/task.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { World } from '../../world/world.ts';
import type { DeskReply, DeskState, DeskTask, DeskTimer, MessageOptions } from './desk.ts';

interface Sent {
  /** The task in which an agent sends the message, and that agent. */
  by: string;
  from: string;
  to: Address;
  /** The sender requests the answer. */
  asks: boolean;
  ttlMs: number | undefined;
  /** Time when the message was requested, ms of the world, and the number of starts of its sender until then. */
  askedMs: number;
  starts: number | undefined;
}

interface Timer extends DeskTimer {
  id: string;
  by: string;
  agent: string;
  /** Time when the timer was requested, ms of the world. */
  askedMs: number;
}

/** The agents that exist, and the losses that operators accepted. */
export interface Desks {
  /** Agents by type, and by topic. */
  types: ReadonlyMap<string, readonly string[]>;
  topics: ReadonlyMap<string, readonly string[]>;
  hostOf(agent: string): NodeId | undefined;
  wasLost(agent: string): boolean;
  /**
   * Agents with the topic `extra` when the last message is published to it. Who has the topic before cannot be known
   * from outside.
   */
  lastOwners(): readonly string[];
}

/** Id of the message that is published when no client changes topics any more. */
export const lastId = 'published-last';
const changing = 'extra';

const name = 'eventually-delivered';
/**
 * Highest rate of a clock in these checks: a fault speeds a clock up by at most a fifth, on top of the clock's own
 * drift.
 */
const rateMax = 1.35;
/** A timer that is due by its host's clock must fire within this time, ms. */
const fireWithinMs = 3_000;

/**
 * Checks the messages that desks send by type, by key and by topic, and their timers, where the task that causes them
 * is part of the sender's history. One agent of a type does a task once, and always the same agent for a key. Each
 * agent with a topic does a published task once. A timer fires once, and a repeating timer goes on. A sender that
 * requests the answer is told the outcome once, and before that at most once that the task is dead-lettered, which
 * operators then retry. A message with a deadline may expire before that, but not early. Operators retry it too, and it runs once.
 *
 * Checks `anytime-timer-in-time`: a timer for a time of day does not fire early, measured by a clock that was never
 * set.
 */
export class DeskMessages {
  readonly #world: World;
  readonly #desks: Desks;
  readonly #sentMessages = new Map<string, Sent>();
  readonly #timers = new Map<string, Timer>();
  readonly #states = new Map<string, DeskState>();
  /** Occurrences of each repeating timer at the time of `beginToWatch`. */
  readonly #before = new Map<string, number>();
  /** Dead-lettered tasks, by agent. */
  readonly #deadLetters = new Map<string, Set<string>>();
  /**
   * Number of instance starts, by agent, and number of clock faults. Each of them may make one occurrence of a timer
   * come early.
   */
  readonly #starts = new Map<string, number>();
  #clockFaults = 0;
  readonly #steppedClocks = new Set<NodeId | 'world'>();

  constructor(world: World, desks: Desks) {
    this.#world = world;
    this.#desks = desks;
    world.watch({
      reported: (_node, { kind, details }) => {
        // An expired message excuses nothing: its retry has to deliver it.
        if (kind !== 'taskSetAside' || 'to' in details) return;
        const agent = String(details['agent']);
        this.#deadLetters.set(agent, (this.#deadLetters.get(agent) ?? new Set()).add(String(details['task'])));
      },
      did: (_node, effect) => {
        if (effect.type === 'startAgent') this.#starts.set(effect.agent, (this.#starts.get(effect.agent) ?? 0) + 1);
      },
      acted: ({ node, text }) => {
        if (!/clock|pause/.test(text)) return;
        this.#clockFaults += 1;
        this.#steppedClocks.add(node);
      },
      decided: (node, { task, payload }) => {
        // The timer of an inbox has `null` as its task.
        if (kindOf(task).type === 'timer')
          this.#judgeTime(node, (JSON.parse(fromBytes(payload)) ?? {}) as Partial<DeskTask>);
        if (kindOf(task).type === 'reply') this.#judgeExpiry(JSON.parse(fromBytes(payload)) as DeskReply);
      },
    });
  }

  send(
    id: string,
    by: string,
    from: string,
    to: Address,
    asks = false,
    options: MessageOptions = {},
  ): NonNullable<DeskTask['send']> {
    const starts = this.#starts.get(from);
    this.#sentMessages.set(id, { by, from, to, asks, ttlMs: options.ttlMs, askedMs: this.#world.nowMs, starts });
    return { to, id, ...(asks && { asks }), ...options };
  }

  /** Records that a dead-lettered task was retried by an operator and has ended. */
  retried(agent: string, task: string): void {
    this.#deadLetters.get(agent)?.delete(task);
  }

  set(by: string, agent: string, timer: DeskTimer): DeskTimer {
    const { id } = timer;
    if (id !== undefined) this.#timers.set(id, { ...timer, id, by, agent, askedMs: this.#world.nowMs });
    return timer;
  }

  learn(agent: string, state: DeskState): void {
    this.#states.set(agent, state);
  }

  /** From now on every repeating timer has to fire once more. */
  beginToWatch(): void {
    for (const { id, agent } of this.#timers.values()) this.#before.set(id, this.#occasions(agent, id)?.count ?? 0);
  }

  /** Describes a message or timer that has not arrived yet; undefined when nothing is missing. */
  missing(): string | undefined {
    for (const [id, sent] of this.#sentMessages) {
      const { by, from, to } = sent;
      const owners = this.#surelyOf(id, to);
      if (!this.#did(from, by) || [from, ...owners].some((agent) => this.#isExcused(agent))) continue;
      const got = owners.filter((agent) => this.#did(agent, id));
      const heard = this.#states.get(from)?.heard[id];
      if (got.length < (isTopic(to) ? owners.length : 1))
        return `${id} of ${from} has come to ${got.join(', ') || 'nobody'}`;
      if (sent.asks && !heard?.outcomes) return `${from} got no outcome of ${id}`;
    }
    for (const timer of this.#timers.values())
      if (this.#isOwed(timer)) return `${timer.id} of ${timer.agent} does not fire`;
    return undefined;
  }

  /** Throws a `Violation` for a message or timer that arrived wrongly or too often. */
  check(): void {
    const keys = new Map<string, string>();
    for (const [agent, { counts, occasions, heard }] of this.#states) {
      if (this.#isExcused(agent)) continue;
      for (const [id, { deadLettered, outcomes, isReversed, expiries = 0 }] of Object.entries(heard)) {
        if (expiries > 1) throw new Violation(name, `${agent} was told ${expiries} times that ${id} had expired`);
        if (outcomes <= 1 && deadLettered <= 1 && !isReversed) continue;
        const what = `${outcomes} outcomes of ${id} and ${deadLettered} reports that it was dead-lettered`;
        throw new Violation(name, `${agent} got ${what}${isReversed ? ', the last one after an outcome' : ''}`);
      }
      for (const [id, count] of Object.entries(counts)) {
        if (count !== 1) throw new Violation(name, `${agent} counted ${id} ${count} times`);
        const sent = this.#sentMessages.get(id);
        if (sent !== undefined && !this.#desks.wasLost(sent.from)) this.#checkOwner(agent, id, sent, keys);
      }
      for (const [id, { count, doubled }] of Object.entries(occasions)) {
        if (doubled) throw new Violation(name, `${id} of ${agent} fired twice for one occasion`);
        this.#checkOften(id, count);
      }
    }
  }

  #checkOwner(agent: string, id: string, { by, from, to }: Sent, keys: Map<string, string>): void {
    const owners = this.#targetsOf(to);
    const isRight = id === lastId ? this.#desks.lastOwners().includes(agent) : owners.includes(agent);
    if (!isRight) throw new Violation(name, `${agent} counted ${id}, which is not for it`);
    if (this.#states.has(from) && !this.#did(from, by)) {
      throw new Violation(name, `${agent} counted ${id}, and ${from} never did ${by} that sends it`);
    }
    if (isTopic(to)) return;
    const all = owners.filter((each) => this.#did(each, id));
    if (all.length > 1) throw new Violation(name, `${all.join(' and ')} counted ${id}, which is for one of them`);
    if (typeof to === 'string' || !('key' in to) || to.key === undefined) return;
    const key = `${to.type} ${to.key}`;
    const other = keys.get(key) ?? agent;
    if (other !== agent) throw new Violation(name, `${other} and ${agent} got what was sent by the key ${key}`);
    keys.set(key, agent);
  }

  /**
   * Checks how often a repeating timer fired: once per interval, and early at most once for each start of its agent and
   * each clock fault.
   */
  #checkOften(id: string, count: number): void {
    const timer = this.#timers.get(id);
    if (timer?.everyMs === undefined) throw new Violation(name, `${id} fired, which nobody set`);
    const { agent, askedMs, everyMs } = timer;
    const inTime = ((this.#world.nowMs - askedMs) * rateMax) / everyMs;
    const most = Math.ceil(inTime) + 2 + (this.#starts.get(agent) ?? 0) + this.#clockFaults;
    if (count > most) throw new Violation(name, `${id} of ${agent}, every ${everyMs} ms, fired ${count} times`);
  }

  /** Checks that no timer for a time of day fires early, by clocks that were never set. */
  #judgeTime(node: NodeId, { id = '' }: Partial<DeskTask>): void {
    const { atMs } = this.#timers.get(id) ?? {};
    const isKnown = this.#states.size === 0 && !this.#steppedClocks.has(node);
    if (atMs === undefined || !isKnown || this.#wallMs(node) >= atMs) return;
    throw new Violation(
      'anytime-timer-in-time',
      `${id} began at ${node} ${atMs - this.#wallMs(node)} ms before its time`,
    );
  }

  /** Checks that a message expires only after its deadline. A new host of the sender goes by its own wall clock. */
  #judgeExpiry({ reply: id, error }: DeskReply): void {
    const sent = this.#sentMessages.get(id);
    if (sent === undefined || error?.code !== 'deadlineExceeded') return;
    const { from, ttlMs, askedMs, starts } = sent;
    if (ttlMs === undefined) throw new Violation(name, `${id} of ${from} expired, and has no deadline`);
    const afterMs = this.#world.nowMs - askedMs;
    // Deadlines are rounded to whole ms.
    if ((afterMs + 1) * rateMax >= ttlMs || this.#clockFaults > 0 || this.#starts.get(from) !== starts) return;
    throw new Violation(name, `${id} of ${from} expired after ${Math.round(afterMs)} of ${ttlMs} ms`);
  }

  #isOwed({ id, name: named, by, agent, atMs, everyMs }: Timer): boolean {
    const state = this.#states.get(agent);
    if (state === undefined || !this.#did(agent, by) || this.#isExcused(agent) || state.timers[named] !== id)
      return false;
    if (everyMs !== undefined) return (this.#occasions(agent, id)?.count ?? 0) <= (this.#before.get(id) ?? 0);
    const host = this.#desks.hostOf(agent);
    if (host === undefined || state.counts[id] !== undefined) return false;
    return atMs === undefined || this.#wallMs(host) >= atMs + fireWithinMs;
  }

  #wallMs(node: NodeId): number {
    return this.#world.host(node).clock.wallMs(this.#world.nowMs);
  }

  /** Returns the agents that must receive a message; for a type, one of them must. */
  #surelyOf(id: string, to: Address): readonly string[] {
    if (id === lastId) return this.#desks.lastOwners();
    return isTopic(to) && to.topic === changing ? [] : this.#targetsOf(to);
  }

  #targetsOf(to: Address): readonly string[] {
    if (typeof to === 'string') return [to];
    if ('topic' in to) return this.#desks.topics.get(to.topic) ?? [];
    return ('type' in to ? this.#desks.types.get(to.type) : undefined) ?? [];
  }

  #did(agent: string, id: string): boolean {
    return this.#states.get(agent)?.counts[id] !== undefined;
  }

  #occasions(agent: string, id: string): { count: number } | undefined {
    return this.#states.get(agent)?.occasions[id];
  }

  /**
   * An agent with dead-lettered tasks is not checked, since faults can prevent these tasks from taking effect; nor is
   * an agent with an accepted loss.
   */
  #isExcused(agent: string): boolean {
    return (this.#deadLetters.get(agent)?.size ?? 0) > 0 || this.#desks.wasLost(agent);
  }
}

const isTopic = (to: Address): to is { topic: string } => typeof to !== 'string' && 'topic' in to;
