import type { Outside, Tools } from './outside.ts';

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
