/** A control loop of the leader. It lives for one term, so it never has to forget what an earlier leadership saw. */
export interface Controller {
  /** Compares what is wanted with what is there, and proposes what is missing. Called only while this node leads. */
  reconcile(): void;
  /** Undoes what the controller has registered with parts that outlive it. */
  end?(): void;
}

/** PerTerm holds the controller of the present term, and creates it at its first use. */
export class PerTerm<C extends Controller> {
  readonly #create: () => C;
  #controller: C | undefined;

  constructor(create: () => C) {
    this.#create = create;
  }

  get current(): C {
    this.#controller ??= this.#create();
    return this.#controller;
  }

  /** Drops the controller. The node calls this at each change of the leadership after which it does not lead. */
  end(): void {
    this.#controller?.end?.();
    this.#controller = undefined;
  }
}
