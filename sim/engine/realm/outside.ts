/**
 * Functions and values that the world offers to the inside of a realm. They never reach an agent: the functions
 * installed inside keep them private and pass on only texts, numbers and copied bytes.
 */
export interface Outside {
  /** Wall clock of the machine, ms since 1970. */
  wallMs(): number;
  /** Wall clock at the start of the instance, ms since 1970. */
  startedMs: number;
  /** Random number of the instance's own generator, [0, 1). */
  random(): number;
  print(values: unknown[]): void;
  encoder: TextEncoder;
  TextDecoder: typeof TextDecoder;
  URL: typeof URL;
  URLSearchParams: typeof URLSearchParams;
  atob(text: string): string;
  btoa(text: string): string;
}

/** Helpers that the functions installed inside a realm share. */
export interface Tools {
  /** Defines a global of the realm or a property of `owner`; not enumerable by default, as with built-in properties. */
  define(name: PropertyKey, value: unknown, owner?: object, enumerable?: boolean): void;
  /** Calls a function of the world and turns its errors into errors of the realm. */
  ask<T>(question: () => T): T;
}

/**
 * A function whose source text runs inside a realm. It may use only its parameters and the language itself, and a
 * bundler must not add helpers to it, as bundlers do to keep names.
 */
export type Install = (outside: Outside, tools: Tools) => void;

export function makeTools(): Tools {
  const kinds = new Map<unknown, ErrorConstructor>([
    ['TypeError', TypeError],
    ['RangeError', RangeError],
    ['SyntaxError', SyntaxError],
  ]);
  return {
    define(name, value, owner = globalThis, enumerable = false) {
      Object.defineProperty(owner, name, { value, writable: true, configurable: true, enumerable });
      if (typeof value === 'function' && name !== 'constructor')
        Object.defineProperty(value, 'name', { value: String(name), configurable: true });
    },
    ask(question) {
      try {
        return question();
      } catch (error) {
        const { name, message, code } = error as Error & { code?: unknown };
        const own = new (kinds.get(name) ?? Error)(message);
        if (own.name !== name)
          Object.defineProperty(own, 'name', { value: String(name), configurable: true, writable: true });
        throw code === undefined ? own : Object.assign(own, { code });
      }
    },
  };
}
