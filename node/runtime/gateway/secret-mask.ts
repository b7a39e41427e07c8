/** Shorter values, such as "true", would garble ordinary text, and are guessed anyway. */
const lengthMin = 8;
/** Running agents keep the former values of secrets. Beyond this many forms, the oldest are forgotten. */
const formsMax = 8_192;

/** Replaces the values of secrets in a text by their names. */
export class SecretMask {
  /** The name of the secret, by each form of its value, oldest first. */
  readonly #names = new Map<string, string>();
  /** Longest first, since one value may contain another. */
  #forms: [form: string, name: string][] | undefined;

  /** Output is passed on line by line, so each line of a value counts as well. */
  add(name: string, value: string): void {
    const parts = [value, ...value.split('\n')].map((part) => part.trim().toWellFormed());
    for (const part of parts.filter(({ length }) => length >= lengthMin)) {
      for (const form of [part, JSON.stringify(part).slice(1, -1), encodeURIComponent(part)]) {
        this.#names.delete(form);
        this.#names.set(form, name);
      }
    }
    for (const form of this.#names.keys().take(Math.max(0, this.#names.size - formsMax))) this.#names.delete(form);
    this.#forms = undefined;
  }

  apply(text: string): string {
    this.#forms ??= [...this.#names].sort(([a], [b]) => b.length - a.length);
    return this.#forms.reduce((masked, [form, name]) => masked.replaceAll(form, `[secret ${name}]`), text);
  }
}
