import type { Outside, Tools } from './outside.ts';

/**
 * Defines the APIs that production has and the simulated world lacks. Their use throws an error that names an
 * alternative. Runs inside a realm.
 */
export function installAbsent(_outside: Outside, { define }: Tools): void {
  const refuse = (name: string, instead: string): never => {
    throw new Error(`The simulated world has no ${name}. ${instead}`);
  };

  /**
   * Returns an object whose type can be tested, as libraries do. A call, a construction or an access to its properties
   * throws.
   */
  function absent(name: string, instead: string, made: object = function () {}): unknown {
    return new Proxy(made, {
      apply: () => refuse(name, instead),
      construct: () => refuse(name, instead),
      get(_, key) {
        if (typeof key === 'symbol' || key in made) return made[key as keyof object];
        return refuse(`${name}.${key}`, instead);
      },
    });
  }

  const later = 'An agent acts when it has a task: let a task come at the time when it should act.';
  const inTask = 'Nothing outside of the cluster exists in it: let the task bring what the agent needs.';
  const bytes = 'Use Uint8Array, TextEncoder, TextDecoder, atob and btoa.';
  const language = 'An agent there has its task, its state, and what the language itself has.';
  const groups: Record<string, string[]> = {
    [later]: ['setTimeout', 'setInterval', 'setImmediate', 'AbortController', 'AbortSignal'],
    [inTask]: ['fetch', 'Headers', 'Request', 'Response', 'FormData', 'WebSocket', 'EventSource'],
    [bytes]: ['Buffer', 'Blob', 'File', 'TextEncoderStream', 'TextDecoderStream'],
    [language]: [
      'DOMException',
      'Event',
      'EventTarget',
      'CustomEvent',
      'MessageChannel',
      'MessagePort',
      'BroadcastChannel',
      'ReadableStream',
      'WritableStream',
      'TransformStream',
      'CompressionStream',
      'DecompressionStream',
      'CryptoKey',
      'SubtleCrypto',
      'Performance',
      'PerformanceObserver',
      'URLPattern',
    ],
  };
  for (const [instead, names] of Object.entries(groups)) {
    for (const name of names) define(name, absent(name, instead));
  }
  for (const name of ['clearTimeout', 'clearInterval', 'clearImmediate']) define(name, () => {});
  define('require', (name: unknown) => refuse(`module ${String(name)}`, language));
  // As in production, an agent sees neither the environment nor the arguments of the node.
  define('process', absent('process', language, { env: {}, argv: [], execArgv: [] }));
  define('navigator', absent('navigator', language, {}));
  for (const name of ['wait', 'waitAsync']) define(name, absent(`Atomics.${name}`, later), Atomics);

  const { then } = Promise.prototype;
  define('queueMicrotask', (run: unknown) => {
    if (typeof run !== 'function') throw new TypeError('queueMicrotask takes a function');
    void Reflect.apply(then, Promise.resolve(), [() => void run()]);
  });
}

/**
 * Defines `Math.random` and `crypto` with the instance's generator, and hides garbage collection. Runs inside a realm.
 */
export function installChance({ random }: Outside, { define }: Tools): void {
  const bytesMax = 65_536;
  const fill = (bytes: Uint8Array): Uint8Array => {
    for (let at = 0; at < bytes.length; at++) bytes[at] = Math.floor(random() * 256);
    return bytes;
  };
  const cryptography = {
    getRandomValues<T>(view: T): T {
      if (!ArrayBuffer.isView(view) || view instanceof DataView || /Float/.test(view.constructor.name)) {
        throw new TypeError('getRandomValues takes an array of whole numbers');
      }
      if (view.byteLength > bytesMax) throw new RangeError(`getRandomValues fills at most ${bytesMax} bytes`);
      fill(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
      return view;
    },
    /** RFC 9562, version 4. */
    randomUUID(): string {
      const bytes = fill(new Uint8Array(16));
      bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
      bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
      const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
      return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
    },
    get subtle(): never {
      throw new Error(
        'The simulated world has no crypto.subtle. What it would answer comes from outside; use code of your own.',
      );
    },
  };
  define('random', () => random(), Math);
  define('crypto', cryptography);

  // No seed controls garbage collection, so weak references never expire here as far as an agent can see.
  class LastingRef<T extends WeakKey> {
    readonly #target: T;
    constructor(target: T) {
      this.#target = target;
    }
    deref(): T {
      return this.#target;
    }
  }
  class NoFinalizationRegistry {
    register(): void {}
    unregister(): boolean {
      return false;
    }
  }
  define('WeakRef', LastingRef);
  define('FinalizationRegistry', NoFinalizationRegistry);
}

/** Defines `Date`, `Temporal.Now`, `performance` and `Intl` with the clock of the simulated machine. Runs inside a realm. */
export function installClock({ wallMs, startedMs }: Outside, { define }: Tools): void {
  const RealDate = Date;
  const now = (): number => Math.floor(wallMs());
  const VirtualDate = new Proxy(RealDate, {
    construct: (real, args, made) => Reflect.construct(real, args.length === 0 ? [now()] : args, made) as object,
    apply: () => new RealDate(now()).toString(),
  });
  define('now', () => now(), RealDate);
  define('constructor', VirtualDate, RealDate.prototype);
  define('Date', VirtualDate);

  let passedMs = 0;
  // The wall clock can be set back; `performance.now` must never go back.
  const passed = (): number => {
    passedMs = Math.max(passedMs, wallMs() - startedMs);
    return passedMs;
  };
  define('performance', Object.freeze({ timeOrigin: startedMs, now: passed }));

  const { prototype } = Intl.DateTimeFormat;
  const { formatToParts } = prototype;
  const format = Object.getOwnPropertyDescriptor(prototype, 'format')?.get;
  Object.defineProperty(prototype, 'format', {
    configurable: true,
    get(this: Intl.DateTimeFormat) {
      const real = format?.call(this) as Intl.DateTimeFormat['format'];
      return (date?: Date | number) => real(date ?? now());
    },
  });
  define(
    'formatToParts',
    function (this: Intl.DateTimeFormat, date?: Date | number) {
      return formatToParts.call(this, date ?? now());
    },
    prototype,
  );

  const { Now, Instant } = Temporal;
  const { timeZoneId } = Now;
  const instant = (): Temporal.Instant => Instant.fromEpochMilliseconds(now());
  const zoned = (zone: Temporal.TimeZoneLike = timeZoneId()): Temporal.ZonedDateTime =>
    instant().toZonedDateTimeISO(zone);
  define('instant', instant, Now);
  define('zonedDateTimeISO', zoned, Now);
  define('plainDateTimeISO', (zone?: Temporal.TimeZoneLike) => zoned(zone).toPlainDateTime(), Now);
  define('plainDateISO', (zone?: Temporal.TimeZoneLike) => zoned(zone).toPlainDate(), Now);
  define('plainTimeISO', (zone?: Temporal.TimeZoneLike) => zoned(zone).toPlainTime(), Now);
}

/** Defines text encoding, base64 and the console. Runs inside a realm. */
export function installEncoding(outside: Outside, { define, ask }: Tools): void {
  class RealmTextEncoder {
    get encoding(): string {
      return 'utf-8';
    }
    encode(text: unknown = ''): Uint8Array {
      return new Uint8Array(outside.encoder.encode(String(text)));
    }
    encodeInto(text: unknown, target: Uint8Array): { read: number; written: number } {
      const { read, written } = ask(() => outside.encoder.encodeInto(String(text), target));
      return { read, written };
    }
  }

  class RealmTextDecoder {
    readonly #decoder: TextDecoder;
    constructor(label: unknown = 'utf-8', options: { fatal?: unknown; ignoreBOM?: unknown } = {}) {
      const { fatal, ignoreBOM } = options;
      this.#decoder = ask(
        () => new outside.TextDecoder(String(label), { fatal: Boolean(fatal), ignoreBOM: Boolean(ignoreBOM) }),
      );
    }
    get encoding(): string {
      return this.#decoder.encoding;
    }
    get fatal(): boolean {
      return this.#decoder.fatal;
    }
    get ignoreBOM(): boolean {
      return this.#decoder.ignoreBOM;
    }
    decode(bytes?: ArrayBuffer, options?: { stream?: unknown }): string {
      return ask(() => this.#decoder.decode(bytes, { stream: Boolean(options?.stream) }));
    }
  }

  define('TextEncoder', RealmTextEncoder);
  define('TextDecoder', RealmTextDecoder);
  define('atob', (text: unknown) => ask(() => outside.atob(String(text))));
  define('btoa', (text: unknown) => ask(() => outside.btoa(String(text))));

  const printing = ['log', 'info', 'debug', 'warn', 'error', 'trace', 'dir', 'table'];
  const silent = ['assert', 'clear', 'count', 'countReset', 'group', 'groupCollapsed', 'groupEnd'];
  const board: Record<string, (...values: unknown[]) => void> = {};
  for (const name of printing) board[name] = (...values) => ask(() => outside.print(values));
  for (const name of [...silent, 'time', 'timeEnd', 'timeLog', 'timeStamp']) board[name] = () => {};
  define('console', board);
}
