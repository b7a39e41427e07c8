import type { Results } from '../../node/core/interface/operation.ts';
import { fromBytes } from '../../node/core/primitives/text.ts';
import type { CounterState } from '../agents/counter.ts';
import type { Derived } from '../agents/sent-task.ts';
import { Delivered } from '../checkers/eventually-delivered.ts';
import { ttlMs } from '../clients/patient-client.ts';
import type { ClientLog } from '../clients/workload.ts';
import { Violation } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { AcknowledgedTasks } from '../oracle/acknowledged-tasks.ts';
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
}

/** Above the serials of the callers' tasks, and below those of a take-over. */
const firstSerial = 1_000_000;
const timerMsMax = 3_000;
const pollMs = 500;

/** Makes home's agents send messages to each other and set timers, which have to cross the lines and survive moves. */
export class Messages {
  readonly checker: Delivered;
  readonly #init: MessagesInit;
  readonly #random: Random;
  #serial = firstSerial;

  constructor(init: MessagesInit) {
    const { all, parting, agents, oracle } = init;
    this.#init = init;
    this.#random = all.home.world.random.fork('messages');
    this.checker = new Delivered({
      agents,
      hasParting: () => parting.site !== undefined,
      isRepeated: (agent, serial) => oracle.mayRepeat(agent, serial),
    });
    for (const { name, world } of all.clusters) world.watch(this.checker.at(name));
  }

  /** Draws what the task with this serial makes its agent do. */
  derive(agent: string, cause: number): Derived {
    const { all, agents, oracle, log, chance } = this.#init;
    const random = this.#random;
    const serialAt = (owner: string): number => {
      const serial = ++this.#serial;
      oracle.asked(owner, serial, { agent, serial: cause });
      log.unknown(log.called(owner, 'mail', { type: 'task', serial }, all.home.world.nowMs));
      return serial;
    };
    if (!random.chance(chance)) return {};
    if (random.chance(0.2)) return { timer: { afterMs: random.below(timerMsMax), serial: serialAt(agent) } };
    const to = random.pick(agents);
    const reply = random.chance(0.6) && { reply: serialAt(agent), countsError: true as const };
    return { send: { to, serial: serialAt(to), ...reply } };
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

  /** A string names a state that is refused: a line or an owner's allowance may not be back yet. */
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
