import type { Report } from '../../../../node/kernel/interface/effect.ts';
import { fromBytes } from '../../../../node/lib/text.ts';
import { type Observer, Violation } from '../../../engine/checker.ts';
import type { CounterState, CounterTask, Derived } from '../../../world/counter.ts';
import { home } from './sites-checker.ts';

/** An acknowledged task that made its agent send a message or set a timer. */
export interface Cause extends Derived {
  agent: string;
  serial: number;
  /** The agent's total after the task, which orders its messages. */
  total: number;
  /** What the reply must say, if nothing disturbs the message. */
  expected?: 'ok' | 'agentUnknown';
}

interface Knowledge {
  /** The counters that send and receive. */
  agents: readonly string[];
  /** Whether the agent is at this site for good, so that `<site>:<agent>` always means it. */
  staysAt(site: string, agent: string): boolean;
  /** Whether a site that parts has the agent, or had a copy of it, so that home may not know the agent. */
  wasAtPartingSite(agent: string): boolean;
  /** Whether an agent has stayed at a site that has parted. */
  hasParted(agent: string): boolean;
  /** Whether a task has run again after an accepted loss, and so has sent a second message. */
  isRepeated(agent: string, serial: number): boolean;
}

type States = ReadonlyMap<string, CounterState>;

/** The errors which tell a sender that its message had no effect. */
const refusals: ReadonlySet<unknown> = new Set(['agentUnknown', 'siteRefuses']);

/**
 * The messages and timers of agents that move between home and its sites. Each timer fires and each reply comes. A
 * message arrives unless its sender or the operators are told otherwise, and never after a later one. A reply says what
 * really happened. An agent at home reaches every agent of home.
 */
export class Delivered {
  readonly name = 'eventually-delivered';
  readonly #knowledge: Knowledge;
  readonly #causes: Cause[] = [];
  /** Counts what has happened, in place of a clock. */
  #moment = 0;
  /** By serial, the moment at which a host first decided to run the task. */
  readonly #firstRuns = new Map<unknown, number>();
  /** By agent, the last moment at which it ran at a site. */
  readonly #lastAway = new Map<string, number>();
  /** By the serial of a reply, the receiver and the moment at which the asking task first ran, unless its address may lapse. */
  readonly #asked = new Map<number, { to: string; moment: number }>();
  /** By sender, the reports of dropped messages, with the receiver's name without a site. */
  readonly #drops = new Map<unknown, Report['details'][]>();
  /** By agent and task id, the serial that the task counts. */
  readonly #serials = new Map<string, unknown>();
  /** The serials of dead-lettered tasks. Nobody retries a message, a reply or a timer. */
  readonly #deadLettered = new Set<unknown>();

  constructor(knowledge: Knowledge) {
    this.#knowledge = knowledge;
  }

  acknowledged(cause: Cause): void {
    this.#causes.push(cause);
  }

  at(cluster: string): Observer {
    return {
      did: (_node, effect) => {
        if (effect.type === 'startAgent' && cluster !== home) this.#lastAway.set(effect.agent, ++this.#moment);
      },
      decided: (_node, { agent, task, payload }) => {
        if (!this.#knowledge.agents.includes(agent)) return;
        const content = JSON.parse(fromBytes(payload)) as CounterTask;
        this.#serials.set(`${agent} ${task}`, content.reply?.serial ?? content.serial);
        this.#onRun(cluster, agent, content);
      },
      reported: (_node, { kind, text, details }) => {
        const { agent, task, code } = details;
        if (kind === 'taskSetAside') this.#deadLettered.add(this.#serials.get(`${agent} ${task}`));
        if (kind !== 'letterDropped' || !this.#knowledge.agents.includes(String(agent))) return;
        const to = String(details.to).replace(/^.*:/, '');
        this.#drops.set(agent, [...(this.#drops.get(agent) ?? []), { ...details, to }]);
        if (cluster === home && code === 'agentUnknown' && !this.#knowledge.wasAtPartingSite(to))
          throw new Violation(this.name, `at home, ${text}`);
      },
    };
  }

  #onRun(cluster: string, agent: string, { serial, send, reply, error }: CounterTask): void {
    const moment = ++this.#moment;
    if (typeof serial === 'number' && !this.#firstRuns.has(serial)) this.#firstRuns.set(serial, moment);
    const mayLapse = send?.site !== undefined && !this.#knowledge.staysAt(send.site, send.to);
    if (send?.reply !== undefined && !mayLapse && !this.#asked.has(send.reply))
      this.#asked.set(send.reply, { to: send.to, moment });
    if (cluster !== home) this.#lastAway.set(agent, moment);
    if (reply === undefined || error?.code !== 'agentUnknown') return;
    const asked = this.#asked.get(reply.serial);
    if (asked === undefined || this.#knowledge.wasAtPartingSite(asked.to)) return;
    if ((this.#lastAway.get(agent) ?? 0) < asked.moment)
      throw new Violation(
        this.name,
        `${agent} has stayed at home, and gets the reply ${reply.serial}: ${error.message}`,
      );
  }

  /** Names a message, reply or timer that has yet to arrive in these states; undefined if there is none. */
  whatIsMissing(states: States): string | undefined {
    const lacks = (agent: string, serial: number | undefined): boolean =>
      serial !== undefined && states.get(agent)?.counts[serial] === undefined && !this.#deadLettered.has(serial);
    const missing = new Map<string, number[]>();
    for (const { agent, send, timer } of this.#causes) {
      if (lacks(agent, timer?.serial)) return `the timer ${timer?.serial} of ${agent}`;
      if (lacks(agent, send?.reply)) return `the reply ${send?.reply} to the message of ${agent} to ${send?.to}`;
      if (send === undefined || send.reply !== undefined || !lacks(send.to, send.serial)) continue;
      // A report does not have the serial of its message, so only the numbers are compared.
      const serials = [...(missing.get(`${agent} ${send.to}`) ?? []), send.serial];
      missing.set(`${agent} ${send.to}`, serials);
      const drops = this.#drops.get(agent) ?? [];
      const reported = new Set(drops.flatMap(({ to, task }, at) => (to === send.to ? [task ?? at] : []))).size;
      if (serials.length > reported)
        return `the messages ${serials.join(', ')} of ${agent} to ${send.to}, of which ${reported} are reported as dropped`;
    }
    return undefined;
  }

  /** Checks the replies and the order of the messages, in states from which nothing is missing. */
  judge(states: States): void {
    /** By sender and receiver, the last message that has arrived. */
    const newest = new Map<string, number>();
    for (const { agent, serial, send, expected } of this.#causes.toSorted((one, other) => one.total - other.total)) {
      if (send === undefined || this.#knowledge.isRepeated(agent, serial)) continue;
      const what = `message ${send.serial} of ${agent} to ${send.to}`;
      const hasArrived = states.get(send.to)?.counts[send.serial] !== undefined;
      const { counts = {}, errors = {} } = states.get(agent) ?? {};
      const { reply = -1 } = send;
      if (counts[reply] !== undefined && errors[reply] === undefined && !hasArrived)
        throw new Violation(this.name, `${what} was answered, and has had no effect`);
      const outcome = errors[reply] ?? 'ok';
      if (expected !== undefined && outcome !== expected)
        throw new Violation(this.name, `${what} ended with ${outcome} in healthy clusters, and not with ${expected}`);
      // After a parting, the agents of the other side are like deleted ones.
      const isGone = errors[reply] === 'agentUnknown' && [agent, send.to].some(this.#knowledge.hasParted);
      if (refusals.has(errors[reply]) && hasArrived && !isGone)
        throw new Violation(this.name, `${what} was refused with ${errors[reply]}, and has taken effect`);
      // A message with an unknown outcome may still arrive after later ones.
      if (!hasArrived || errors[reply] !== undefined || this.#mayBeGivenUp(agent, send.to)) continue;
      const before = newest.get(`${agent} ${send.to}`);
      if ((this.#firstRuns.get(before) ?? 0) > (this.#firstRuns.get(send.serial) ?? 0))
        throw new Violation(this.name, `${what} ran before the earlier message ${before}`);
      newest.set(`${agent} ${send.to}`, send.serial);
    }
  }

  #mayBeGivenUp(sender: string, receiver: string): boolean {
    const drops = this.#drops.get(sender) ?? [];
    return drops.some(({ to, code }) => to === receiver && !refusals.has(code));
  }
}
