/** Work that has to wait for something returns a promise, which never rejects. */
export type Work = () => Promise<void> | void;

/** Does work at once, unless earlier work has not ended. */
export class InOrder {
  /** The first has begun. Limited by the tasks that the core gives an agent at a time. */
  #waiting: Work[] = [];

  add(work: Work): void {
    if (this.#waiting.push(work) === 1) this.#goOn();
  }

  /** Drops the work that has not begun. */
  clear(): void {
    this.#waiting.length = Math.min(this.#waiting.length, 1);
  }

  #goOn(): void {
    for (let [work] = this.#waiting; work !== undefined; [work] = this.#waiting) {
      const ended = work();
      if (ended instanceof Promise) {
        return void ended.then(() => {
          this.#waiting.shift();
          this.#goOn();
        });
      }
      this.#waiting.shift();
    }
  }
}
