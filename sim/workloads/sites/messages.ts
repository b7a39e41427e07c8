import { dropsReportedMax } from '../../../node/agents/tasks/delivery.ts';
import type { Results } from '../../../node/kernel/interface/operation.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { ClientLog } from '../../invariants/linearizability/linearizable.ts';
import { ttlMs } from '../../world/clients.ts';
import type { CounterState, Derived } from '../../world/counter.ts';
import type { AcknowledgedTasks, Sender } from '../../world/oracle/acknowledged-tasks.ts';
import { type Cause, Delivered } from './checkers/delivered.ts';
import { envoyAt } from './operators.ts';
import type { Parting } from './parting.ts';
import type { SitesWorld } from './sites-world.ts';

export interface MessagesInit {
  all: SitesWorld;
  parting: Parting;
  agents: readonly string[];
  oracle: AcknowledgedTasks;
  log: ClientLog;
  /** Probability that a task makes its agent send a message or set a timer. */
  chance: number;
  /** Probability that a message names its receiver as `<site>:<agent>`. */
  siteNameChance: number;
  /** Probability that a message with a reply crashes its receiver until it is dead-lettered. */
  poisonChance: number;
}

/** What a task makes its agent do, and what the checker may expect of that. */
export type Outputs = Derived & Pick<Cause, 'expected'>;

/** Above the serials of the callers' tasks, and below those of a take-over. */
const firstSerial = 1_000_000;
/**
 * Most messages of one agent that ask for no reply. The checker needs a report for each one that is dropped, and hosts
 * limit these reports. The margin is for tasks that run twice.
 */
const unansweredMax = dropsReportedMax - 2;
const timerMsMax = 3_000;
const pollMs = 500;

/** Makes home's agents send messages to each other and set timers, which have to cross the WANs and survive moves. */
export class Messages {
  readonly checker: Delivered;
  readonly #init: MessagesInit;
  readonly #random: Random;
  readonly #nameRandom: Random;
  readonly #poisonRandom: Random;
  readonly #unansweredCounts = new Map<string, number>();
  #serial = firstSerial;

  constructor(init: MessagesInit) {
    const { all, parting, agents, oracle } = init;
    this.#init = init;
    this.#random = all.home.world.random.fork('messages');
    this.#nameRandom = all.home.world.random.fork('names of receivers');
    this.#poisonRandom = all.home.world.random.fork('poison messages');
    this.checker = new Delivered({
      agents,
      staysAt: (site, agent) => agent === envoyAt(site),
      wasAtPartingSite: (agent) => parting.wasAtSite(agent),
      hasParted: (agent) => parting.ownerOf(agent) !== all.home,
      isRepeated: (agent, serial) => oracle.mayRepeat(agent, serial),
    });
    for (const { name, world } of all.clusters) world.watch(this.checker.at(name));
  }

  /** Draws what the task with this serial makes its agent do. */
  draw(agent: string, cause: number): Outputs {
    const random = this.#random;
    if (!random.chance(this.#init.chance)) return {};
    const by = { agent, serial: cause };
    if (random.chance(0.2)) return { timer: { afterMs: random.below(timerMsMax), serial: this.#serialAt(agent, by) } };
    const to = random.pick(this.#init.agents);
    const unanswered = this.#unansweredCounts.get(agent) ?? 0;
    if (unanswered >= unansweredMax || random.chance(0.75)) {
      const poison = this.#poisonRandom.chance(this.#init.poisonChance) && { poison: 1 };
      return this.#messageWithReply(to, by, { ...this.#drawSite(to, true), ...poison });
    }
    this.#unansweredCounts.set(agent, unanswered + 1);
    return { send: { to, ...this.#drawSite(to, false), serial: this.#serialAt(to, by) } };
  }

  /**
   * Draws whether a message names the site that has its receiver now. A roamer may have left by the time of the message,
   * and only a reply tells the checker which message has failed for that reason.
   */
  #drawSite(to: string, hasReply: boolean): { site?: string } {
    const { all, siteNameChance } = this.#init;
    const site = all.sites.find(({ cluster }) => cluster.ledger.agents.has(to))?.cluster.name;
    if (site === undefined || !(hasReply || to === envoyAt(site))) return {};
    return this.#nameRandom.chance(siteNameChance) ? { site } : {};
  }

  /** Draws a message for healthy clusters in which no agent moves, where its outcome is known in advance. */
  drawProbe(agent: string, cause: number): Outputs {
    const { all, parting, agents } = this.#init;
    const to = this.#random.pick(agents);
    const [source, target] = [agent, to].map((one) => all.clusters.find(({ ledger }) => ledger.agents.has(one)));
    const isReached = source === target || (source === all.home && target !== parting.site);
    return { ...this.#messageWithReply(to, { agent, serial: cause }), expected: isReached ? 'ok' : 'agentUnknown' };
  }

  #messageWithReply(to: string, by: Sender, more: { site?: string; poison?: number } = {}): Derived {
    const serial = this.#serialAt(to, by);
    return { send: { to, ...more, serial, reply: this.#serialAt(by.agent, by), countsError: true } };
  }

  /** Returns a new serial, which `owner` may count because of the task `by`. */
  #serialAt(owner: string, by: Sender): number {
    const { all, oracle, log } = this.#init;
    const serial = ++this.#serial;
    oracle.asked(owner, serial, by);
    log.unknown(log.called(owner, 'mail', { type: 'task', serial }, all.home.world.nowMs));
    return serial;
  }

  /** Waits until all messages, replies and timers have arrived, and judges them. Every task must have its answer. */
  expectDelivered(withinMs: number): void {
    const { world } = this.#init.all.home;
    const { checker } = this;
    // A receiver may be read before it gets a message, and its sender after the reply. So the next round is judged.
    let isComplete = false;
    for (const endMs = world.nowMs + withinMs; ; world.runFor(isComplete ? 0 : pollMs)) {
      const states = this.#readStates();
      if (typeof states !== 'string' && isComplete) return checker.judge(states);
      const missing = typeof states === 'string' ? states : checker.whatIsMissing(states);
      isComplete = missing === undefined;
      const what = `missing after ${withinMs} ms: ${missing}`;
      if (!isComplete && world.nowMs > endMs) throw world.failure(what, new Violation(checker.name, what));
    }
  }

  /** Returns the reason instead if a read fails: a site may not have reconnected, or may not allow reads again yet. */
  #readStates(): Map<string, CounterState> | string {
    const { all, parting, agents } = this.#init;
    const states = new Map<string, CounterState>();
    for (const agent of agents) {
      const outcome = all.outcomeOf(parting.ownerOf(agent), { type: 'state', agent, ttlMs });
      if (!outcome.ok) return `the state of ${agent}: ${outcome.error.message}`;
      states.set(agent, JSON.parse(fromBytes((outcome.result as Results['state']).state)) as CounterState);
    }
    return states;
  }
}
