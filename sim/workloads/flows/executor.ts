import { Script } from 'node:vm';
import type {
  Executor,
  ExecutorEvents,
  ExecutorOrder,
  ExecutorReport,
} from '../../../node/features/flows/hosting/ports.ts';
import type { ProgramHost } from '../../engine/program.ts';
import type { Random } from '../../engine/random.ts';
import { Realm } from '../../engine/realm/realm.ts';
import { type Entry, entryName, type Reply, type Told, type Work } from './border.ts';

/** The realm in which all executors of a simulation run. They share nothing but their code. */
export class ExecutorRealm {
  readonly #realm: Realm;
  #entry: Entry | undefined;

  /** `code`: the bundle of `code.ts`. */
  constructor(code: string) {
    const unused = { wallMs: () => 0, startedMs: 0, random: () => 0, print: () => {} };
    this.#realm = new Realm(
      { ...unused, encoder: new TextEncoder(), TextDecoder, URL, URLSearchParams, atob, btoa },
      0,
    );
    this.run(() => {
      this.#entry = this.#realm.load(new Script(code, { filename: 'sim-flows.js' }), entryName) as Entry;
    });
  }

  get entry(): Entry {
    if (this.#entry === undefined) throw new Error('a plan with flows needs the bundle of sim/workloads/flows/code.ts');
    return this.#entry;
  }

  /** Runs a piece of work and all promise callbacks that follow from it. */
  run(piece: () => void): void {
    const trouble = this.#realm.do(piece);
    if (trouble !== undefined) throw new Error(`the code in a realm has failed: ${trouble}`);
  }
}

export interface SimExecutorInit {
  realm: ExecutorRealm;
  host: ProgramHost;
  random: Random;
  events: ExecutorEvents;
  nowMs(): number;
  /** Like `host.later`, for a time that faster hardware shortens. */
  afterWork: ProgramHost['later'];
  onOrder(order: ExecutorOrder): void;
  tell(told: Told): void;
  work(work: Work, done: (reply: Reply) => void): void;
}

/** Messages in one direction: they keep their order, and those of one moment arrive together. */
function pipeTo<T>(later: (run: () => void) => void, take: (message: T) => void): (message: T) => void {
  const waiting: string[] = [];
  return (message) => {
    if (waiting.push(JSON.stringify(message)) > 1) return;
    later(() => {
      for (const line of waiting.splice(0)) take(JSON.parse(line) as T);
    });
  };
}

/** A simulated process with the production executor. It stands still and ends with the process of its node. */
export class SimExecutor implements Executor {
  /** The ids of the runs that it has, by execution. */
  readonly runs = new Map<number, string>();
  readonly #init: SimExecutorInit;
  readonly #order: (order: ExecutorOrder) => void;
  /** Calls from the realm wait until it is left, so that no function of a flow can catch a violation. */
  readonly #calls: (() => void)[] = [];
  #isBooted = false;
  #isOver = false;

  constructor(init: SimExecutorInit) {
    this.#init = init;
    const { realm, host, random, events } = init;
    const onTheWay = (run: () => void): void => {
      init.afterWork(this.#isBooted ? random.pick([0.1, 1, 8]) : random.between(5, 150), run);
      this.#isBooted = true;
    };
    const report = pipeTo<ExecutorReport>(onTheWay, (message) => this.#isOver || events.report(message));
    const executor = realm.entry.createExecutor({
      nowMs: init.nowMs,
      send: (message) => report(message as ExecutorReport),
      soon: (run) => host.later(0, () => this.#enter(run)),
      later: (afterMs, run) => {
        let planned: typeof run | undefined = run;
        host.later(afterMs, () => planned && this.#enter(planned));
        return () => (planned = undefined);
      },
      tell: (told) => this.#calls.push(() => init.tell(told)),
      work: (work, done) => this.#calls.push(() => init.work(work, (reply) => this.#enter(() => done(reply)))),
    });
    this.#order = pipeTo(onTheWay, (order) => this.#enter(() => executor.take(order as never)));
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  send(order: ExecutorOrder): void {
    if (order.type === 'begin') this.runs.set(order.execution, order.run);
    if (order.type === 'drop') this.runs.delete(order.execution);
    this.#init.onOrder(order);
    this.#order(order);
  }

  close(): void {
    this.#isOver = true;
  }

  /** The reports that are on their way are lost. `onCrashed` gets the runs that the executor had. */
  crash(onCrashed: (runs: string[]) => void): void {
    this.#init.host.later(0, () => {
      if (this.#isOver) return;
      this.close();
      onCrashed([...this.runs.values()]);
      this.#init.events.broken('its process was ended by SIGKILL');
    });
  }

  #enter(piece: () => void): void {
    if (this.#isOver) return;
    this.#init.realm.run(piece);
    for (const call of this.#calls.splice(0)) call();
  }
}
