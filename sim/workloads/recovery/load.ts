import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, noBytes } from '../../../node/lib/text.ts';
import type { Random } from '../../engine/random.ts';
import { type Attempt, type Demand, type Demanding, demandOf, type Majority } from '../../world/demand.ts';
import type { World } from '../../world/world.ts';

/** Above the serials of the run's other clients. */
export const firstSerial = 1_000_000_000;
const everyMsMax = 120;
const askAgainMs = 300;
const keyChance = 0.15;
const sendChance = 0.3;
const encoder = new TextEncoder();

export interface CountedTask {
  agent: string;
  serial: number;
  /** The message that the task sends to another counter. */
  send?: { to: string; serial: number };
}

export interface LoadEvents {
  counted(task: CountedTask): void;
  written(key: string, index: number): void;
}

/** The serial of the message that a task of these clients sends; undefined for any other task. */
export function messageSentBy({ task, payload }: EffectOf<'runTask'>): number | undefined {
  const isOfLoad = Number(/^task-(\d+)$/.exec(task)?.[1]) > firstSerial;
  return isOfLoad ? (JSON.parse(fromBytes(payload)) as CountedTask).send?.serial : undefined;
}

/** Clients that send tasks to counters and write keys. They send each request once, and report those that succeed. */
export class Load {
  readonly #world: World;
  readonly #random: Random;
  readonly #counters: readonly string[];
  #serial = firstSerial;

  constructor(world: World, counters: readonly string[]) {
    this.#world = world;
    this.#random = world.random.fork('disaster load');
    this.#counters = counters;
  }

  /** Sends requests through the running nodes until `untilMs`. */
  run(untilMs: number, events: LoadEvents): void {
    const { running, nowMs, timeline } = this.#world;
    const random = this.#random;
    if (nowMs >= untilMs) return;
    timeline.after(random.between(0, everyMsMax), () => this.run(untilMs, events));
    if (running.length === 0) return;
    const node = random.pick(running);
    if (this.#counters.length > 0 && !random.chance(keyChance))
      return this.#count(node, random.pick(this.#counters), events);
    const key = `disaster-${++this.#serial}`;
    this.#ask(node, { type: 'kvPut', key, value: noBytes }, (result) =>
      events.written(key, (result as Results['kvPut']).index),
    );
  }

  /** Each of the agents must acknowledge a new task, if it can run. */
  demanding(agents: readonly string[], events?: LoadEvents): Required<Demanding> {
    const demands = ({ nodes, canRun }: Majority): Demand[] =>
      agents.map((agent) => {
        let isCounted = false;
        const counted = (task: CountedTask): void => {
          isCounted = true;
          events?.counted(task);
        };
        const attempt: Attempt = (done) => {
          this.#count(this.#random.pick(nodes), agent, { counted });
          this.#world.timeline.after(askAgainMs, () => done(isCounted));
        };
        return demandOf(`${agent} acknowledges a task`, attempt, () => canRun(agent));
      });
    return { demands };
  }

  #count(node: NodeId, agent: string, events: Pick<LoadEvents, 'counted'>): void {
    const serial = ++this.#serial;
    const to = this.#random.pick(this.#counters);
    const sent = this.#random.chance(sendChance) && { send: { to, serial: ++this.#serial } };
    const payload = encoder.encode(JSON.stringify({ serial, ...sent }));
    const task: Operation = { type: 'task', agent, task: `task-${serial}`, payload, ttlMs: 3_000 };
    this.#ask(node, task, () => events.counted({ agent, serial, ...sent }));
  }

  #ask(node: NodeId, operation: Operation, done: (result: (Outcome & { ok: true })['result']) => void): void {
    this.#world.request(node, operation, ({ outcome }) => {
      if (outcome?.ok) done(outcome.result);
    });
  }
}
