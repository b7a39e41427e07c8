/**
 * A promise that knows whether any code still waits for it. `await`, `then` and the combinators of `Promise` all read its
 * `constructor`. They get `Promise`, so they take as many turns as for any other: replays of kept journals need that order.
 */
class WatchedPromise<T = unknown> extends Promise<T> {
  static {
    Object.defineProperty(WatchedPromise.prototype, 'constructor', {
      get(this: WatchedPromise) {
        if (!isLinking) demands.get(this)?.await();
        return Promise;
      },
    });
  }

  // oxlint-disable-next-line no-thenable
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return derive(this, () => super.then(onValue, onError));
  }

  override finally(onSettled?: (() => void) | null): Promise<T> {
    return derive(this, () => super.finally(onSettled));
  }
}

/** What waits for one promise: code that awaits it, and the promises that `then` and races have made of it. */
export class Demand {
  /** Called whenever further code begins to wait for the promise, or for a lost one that was made of it. */
  onUsed: (() => void) | undefined;
  readonly #consumers: Demand[] = [];
  readonly #sources: Demand[] = [];
  #isAwaited = false;
  #isDecidedRace = false;

  /** Whether no code has ever waited for the promise. */
  get isUnused(): boolean {
    return !this.#isAwaited && this.#consumers.length === 0;
  }

  /** Whether the promise's value could reach nothing but races that are decided. */
  get isLost(): boolean {
    // A chain of `then` may be longer than the stack is deep.
    const reached = new Set<Demand>([this]);
    for (const demand of reached) {
      if (demand.#isDecidedRace) continue;
      if (demand.#isAwaited || demand.isUnused) return false;
      for (const consumer of demand.#consumers) reached.add(consumer);
    }
    return true;
  }

  await(): void {
    this.#use(() => (this.#isAwaited = true));
  }

  feed(consumer: Demand): void {
    consumer.#sources.push(this);
    this.#use(() => this.#consumers.push(consumer));
  }

  decide(): void {
    this.#isDecidedRace = true;
    this.#sources.length = 0;
  }

  #use(subscribe: () => void): void {
    const wasLost = this.isLost;
    subscribe();
    const reached = new Set<Demand>([this]);
    for (const demand of reached) {
      demand.onUsed?.();
      if (wasLost) for (const source of demand.#sources) reached.add(source);
    }
  }
}

/** The function of a run, as its races see it. */
export interface Racer {
  /**
   * A promise of the function's own code, such as that of an `async` helper, has entered a race. Nothing tells which
   * operations it waits for. Returns false inside a step, whose races are none of the run's business.
   */
  onHelper(demand: Demand): boolean;
  onHelperSettled(demand: Demand, hasValue: boolean): void;
}

/** The part of `AsyncLocalStorage` that tells whose function is running. */
export interface Racers {
  run<T>(racer: Racer, work: () => T): T;
  getStore(): Racer | undefined;
}

const demands = new WeakMap<object, Demand>();
/** Set while this module subscribes to a promise, which is no sign that users' code awaits it. */
let isLinking = false;
let racers: Racers | undefined;

function linking<T>(work: () => T): T {
  const wasLinking = isLinking;
  isLinking = true;
  try {
    return work();
  } finally {
    isLinking = wasLinking;
  }
}

function derive<T>(source: WatchedPromise, subscribe: () => Promise<T>): Promise<T> {
  if (isLinking) return subscribe();
  const derived = linking(subscribe);
  demands.get(source)?.feed(watch(derived));
  return derived;
}

/** Makes a plain promise a watched one. */
export function watch(promise: Promise<unknown>, demand = new Demand()): Demand {
  demands.set(Object.setPrototypeOf(promise, WatchedPromise.prototype), demand);
  return demand;
}

function helperDemandOf(entrant: unknown): Demand | undefined {
  const isPlain = entrant instanceof Promise && Object.getPrototypeOf(entrant) === Promise.prototype;
  const racer = racers?.getStore();
  const demand = new Demand();
  if (!isPlain || !Object.isExtensible(entrant) || !racer?.onHelper(demand)) return undefined;
  entrant.then(
    (value) => racer.onHelperSettled(demand, value !== undefined),
    () => racer.onHelperSettled(demand, false),
  );
  return watch(entrant, demand);
}

/** Lets `Promise.race` and `Promise.any` of this realm tell their entrants when they are decided. Their results stay the same. */
export function watchRaces(given: Racers): void {
  const isInstalled = racers !== undefined;
  racers = given;
  if (isInstalled) return;
  for (const name of ['race', 'any'] as const) {
    const native = Promise[name] as (entrants: Iterable<unknown>) => Promise<unknown>;
    const race = function (this: PromiseConstructor, iterable: Iterable<unknown>): Promise<unknown> {
      if (this !== Promise || racers?.getStore() === undefined) return native.call(this, iterable);
      let entrants: unknown[];
      try {
        entrants = [...iterable];
      } catch (error) {
        return Promise.reject(error);
      }
      const sources = entrants.flatMap((entrant) => demands.get(Object(entrant)) ?? helperDemandOf(entrant) ?? []);
      if (sources.length === 0) return native.call(this, entrants);
      const result = linking(() => native.call(this, entrants));
      const demand = new Demand();
      const decide = (): void => demand.decide();
      result.then(decide, decide);
      for (const source of sources) source.feed(demand);
      watch(result, demand);
      return result;
    };
    Object.defineProperty(Promise, name, { value: race });
  }
}
