import { flushTaskPrefix as prefix } from '../../../agents/model/task.ts';
import type { Outcome } from '../../../kernel/interface/operation.ts';
import { fromBytes, toBytes } from '../../../lib/text.ts';
import type { FlowPorts } from './ports.ts';

const payload = toBytes('null');
/** While this many flushes wait for their replicas, further records gather for the next one. */
const underWayMax = 2;
const ttlMs = 30_000;
const retryMs = 100;
/** Records that nothing waits for are stored after this time, so that most of them share a step with others. */
const lazyMs = 25;

/**
 * Makes records durable. Only a task can take a step, so the agent sends itself an empty one, whose step has all records
 * that were written meanwhile (group commit). The records never leave this instance in any other way, so a host that was
 * replaced cannot add any: the fence of the epoch is the fence of its executors.
 */
export class Flushes {
  readonly #agent: string;
  readonly #ports: FlowPorts;
  /** Tells the answers of this instance from those of a later one, which may get a task of this one. */
  readonly #token: string;
  #asked = 0;
  #stepped = 0;
  #underWay = 0;
  /** The flush that has not taken its step yet. */
  #pending: string | undefined;
  #isWanted = false;
  #isStopped = false;
  #cancelTimer: (() => void) | undefined;
  /** In their order; `step`: the number of the flush whose answer they wait for. */
  #waiting: { step: number; done: () => void }[] = [];

  constructor(agent: string, ports: FlowPorts) {
    this.#agent = agent;
    this.#ports = ports;
    this.#token = ports.unique();
  }

  /** Calls `done` when all records so far are on a majority of the replicas. Calls keep their order. */
  whenDurable(done: () => void): void {
    this.#waiting.push({ step: this.#stepped + 1, done });
    this.request();
  }

  request(): void {
    this.#isWanted = true;
    this.#ask();
  }

  requestSoon(afterMs = lazyMs): void {
    if (this.#isWanted || this.#isStopped) return;
    this.#cancelTimer ??= this.#ports.later(afterMs, () => {
      this.#cancelTimer = undefined;
      this.request();
    });
  }

  /** A flush takes its step, with all records so far. Returns the task's result. */
  onStep(task: string): string {
    if (task === this.#pending) this.#pending = undefined;
    // No answer to a task of an earlier instance comes here.
    if (!task.startsWith(`${prefix}${this.#token}:`)) return '';
    this.#isWanted = false;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#stepped += 1;
    return `${this.#token}:${this.#stepped}`;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#waiting = [];
  }

  #ask(): void {
    if (!this.#isWanted || this.#isStopped || this.#pending !== undefined || this.#underWay >= underWayMax) return;
    const task = `${prefix}${this.#token}:${++this.#asked}`;
    this.#pending = task;
    this.#underWay += 1;
    this.#ports.ask({ type: 'task', agent: this.#agent, task, payload, ttlMs }, (outcome) =>
      this.#onAnswer(task, outcome),
    );
  }

  #onAnswer(task: string, outcome: Outcome<'task'>): void {
    this.#underWay -= 1;
    if (task === this.#pending) this.#pending = undefined;
    const [token, step] = outcome.ok ? String(JSON.parse(fromBytes(outcome.result.value))).split(':') : [];
    if (token !== this.#token) {
      this.#isWanted = false;
      return this.requestSoon(retryMs);
    }
    const later = this.#waiting.findIndex((waiting) => waiting.step > Number(step));
    for (const { done } of this.#waiting.splice(0, later === -1 ? this.#waiting.length : later)) done();
    this.#ask();
  }
}
