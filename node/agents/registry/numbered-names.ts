const basesMax = 1_024;

/** Finds the first free names `base-1`, `base-2`, … without going through all taken ones each time. */
export class NumberedNames {
  readonly #isTaken: (name: string) => boolean;
  /** By base: all lower numbers are taken. Only a shortcut, so it is not in snapshots and may be forgotten. */
  readonly #firstFree = new Map<string, number>();

  constructor(isTaken: (name: string) => boolean) {
    this.#isTaken = isTaken;
  }

  /** The free names with the lowest numbers. */
  free(base: string, count: number): string[] {
    const names: string[] = [];
    let number = this.#firstFree.get(base) ?? 1;
    while (this.#isTaken(`${base}-${number}`)) number += 1;
    if (this.#firstFree.size >= basesMax) this.forget();
    this.#note(base, number);
    for (; names.length < count; number++) if (!this.#isTaken(`${base}-${number}`)) names.push(`${base}-${number}`);
    return names;
  }

  /** Must be called for every name that may have become free. */
  onReleased(name: string): void {
    const [, base = '', number] = /^(.*)-([1-9]\d*)$/s.exec(name) ?? [];
    const known = this.#firstFree.get(base);
    if (known !== undefined && Number(number) < known) this.#note(base, Number(number));
  }

  /** Nothing is kept of a base whose agents are all gone. */
  #note(base: string, firstFree: number): void {
    if (firstFree === 1) this.#firstFree.delete(base);
    else this.#firstFree.set(base, firstFree);
  }

  forget(): void {
    this.#firstFree.clear();
  }
}
